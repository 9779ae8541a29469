package cutover_test

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
)

// newTinyRigOnServer is a Goal of four commits that was migrated from a journal to PostgreSQL.
func newTinyRigOnServer(t *testing.T) *rig {
	t.Helper()
	r := newTinyRig(t)
	r.addServer()
	r.migrateToServer()
	return r
}

func promoteWithoutRehearsal() cutover.Request {
	return cutover.Request{Command: cutover.CommandPromote, Accept: acceptMissingRehearsal()}
}

// migrationFile returns the path of a file in the Goal's migration folder.
func (r *rig) migrationFile(name string) string {
	return filepath.Join(r.flow.Folder.Dir(), name)
}

// peekAtStatus is runStatus without remembering the head.
func (r *rig) peekAtStatus() cutover.Status {
	r.Helper()
	status, err := r.flow.Status(r.Context())
	require.NoError(r.T, err)
	return status
}

// requireUnattendedStep returns the first printed command that needs no action by a person.
func (r *rig) requireUnattendedStep(status cutover.Status) cutover.Request {
	r.Helper()
	i := slices.IndexFunc(status.Next, func(step cutover.Way) bool { return step.Need == "" })
	require.NotEqual(r.T, -1, i, "every step needs a person: %s: %s",
		status.Position.Means(), formatNextSteps(status.Next))
	return status.Next[i].Do
}

// newTinyRigThatLeftServer is a Goal that moved from PostgreSQL to SQLite, and took two commits there.
func newTinyRigThatLeftServer(t *testing.T) *rig {
	t.Helper()
	r := newTinyRigOnServer(t)
	r.cutoverAndRequireSQLite()
	r.appendCommits(authority.KindSQLite, "later", 2)
	return r
}
