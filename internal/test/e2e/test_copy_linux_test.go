package e2e

import (
	"testing"
)

// detach replaces the runtime root by a detached copy of it.
func (g copiedGoal) detach() {
	g.Sh("mv " + g.Root + " ~/original && cp -a ~/original " + g.Root)
	g.Run(append(g.Ask("adopt --detach").NextAccepted(g.t), "--yes")...).OK(g.t)
}

func TestTestCopyMayHaveItsDumpLoadedAgain(t *testing.T) {
	g := newCopiedGoal(t)
	g.detach()
	dump := g.agent.Dump(t)
	g.agent.CommitTo(t, "tried")
	g.Sh("loopx-migrate status")

	g.failOverTo(dump)

	g.RunCLI("status").Want(t, 0).WantAbsent(t, "missing")
	g.RunCLI("export --to backup:tried.tar.gz --yes").OK(t)
}

func TestDetachedRootReportsALossInADatabaseThatItHasAdopted(t *testing.T) {
	g := newCopiedGoal(t)
	g.detach()
	g.Sh("loopx-migrate pg rotate-identity --yes")
	g.Run(append(g.Ask("adopt").NextAccepted(t), "--yes")...).OK(t)
	dump := g.agent.Dump(t)
	g.agent.CommitTo(t, "lost")
	g.Sh("loopx-migrate status")

	g.failOverTo(dump)

	g.RunCLI("status").Want(t, 6, "at least 1 is missing")
}
