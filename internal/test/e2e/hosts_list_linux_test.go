package e2e

import "testing"

func TestRollbackNotesThatItCannotListTheHosts(t *testing.T) {
	g := newCopiedGoal(t)
	g.DB.Exec(t, "REVOKE ALL ON loopx_control_plane.loopx_migrate_hosts FROM "+g.role)

	g.RunCLI("rollback").Want(t, 0, "run pg install again to see whether other hosts use the Goal")
	g.RunCLI("rollback --yes").OK(t)
}
