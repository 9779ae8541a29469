package cutover_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// newTinyRigAfterCutover returns a Goal that has moved from a journal of four commits to SQLite.
func newTinyRigAfterCutover(t *testing.T) *rig {
	t.Helper()
	r := newTinyRig(t)
	r.cutoverAndRequireSQLite()
	return r
}

// newRigAfterCutover returns a Goal that has moved from one of LoopX's journals to SQLite.
func newRigAfterCutover(t *testing.T, fixtureName string) *rig {
	t.Helper()
	r := newRig(t, fixtureName)
	r.cutoverAndRequireSQLite()
	return r
}

// cutoverAndRequireSQLite is a cheaper set-up than the four commands of migrateToSQLite.
func (r *rig) cutoverAndRequireSQLite() {
	r.Helper()
	r.run(cutoverTo(authority.KindSQLite))
	r.requireAuthority(authority.KindSQLite)
}

// holdLoopXLocks takes the locks as a writer would. Until they are released, commands time out at once.
func (r *rig) holdLoopXLocks() (release func()) {
	r.Helper()
	request := fence.LockRequest{Wait: time.Second, Operation: "a writer of LoopX"}
	locks, err := fence.Lock(r.Context(), r.flow.Place, request)
	require.NoError(r.T, err)
	wait := r.flow.LockWait
	r.flow.LockWait = time.Nanosecond
	return func() {
		require.NoError(r.T, locks.Release())
		r.flow.LockWait = wait
	}
}

// commitBeforeExport commits to SQLite after a rollback has verified it, and before the export is written.
// These commits are the tail, without which the rollback does not read its export behind the fence.
func (r *rig) commitBeforeExport(name string, n int) (stop func()) {
	return r.beforeExportOpen(exportUse{writing: true}, 0, func(string) error {
		r.appendCommits(authority.KindSQLite, name, n)
		return nil
	})
}

// requireSoleIncident returns the manifest's incident, of which there must be exactly one.
func (r *rig) requireSoleIncident() manifest.Incident {
	r.Helper()
	incidents := r.readManifest().Incidents
	require.Len(r.T, incidents, 1, "wrong number of incidents")
	return incidents[0]
}

// assertUndoneCommands checks the manifest's list of undone commands. Each is described by the command and the
// reason, followed by "frozen" if it had frozen the Goal.
func (r *rig) assertUndoneCommands(want ...string) {
	r.Helper()
	var got []string
	for _, undone := range r.readManifest().Undone {
		text := undone.Command + " " + undone.Why
		assert.False(r.T, undone.At.IsZero(), "%s: the undo has no time", text)
		assert.False(r.T, undone.FrozenAt.After(undone.At), "%s: the freeze is dated after the undo", text)
		if !undone.FrozenAt.IsZero() {
			text += " frozen"
		}
		got = append(got, text)
	}
	assert.Equal(r.T, want, got, "wrong commands are recorded as undone")
}

func assertExportedCount(t *testing.T, want int, rollback cutover.Result) {
	t.Helper()
	assert.Equal(t, strconv.Itoa(want), rollback.Facts["exported_transactions"], "wrong number of exported commits")
}

func assertErrorReason(t *testing.T, err error, reason string) {
	t.Helper()
	assert.Equal(t, reason, hold.AsRefusal(err).Reason, "wrong reason for the error: %v", err)
}

func assertErrorKind(t *testing.T, err error, kind hold.Kind) {
	t.Helper()
	assert.Equal(t, kind, hold.AsRefusal(err).Kind, "wrong kind of error: %v", err)
}

// migrateStepwiseTo runs freeze, import, compare and promote. For PostgreSQL it first adds a server.
func (r *rig) migrateStepwiseTo(kind authority.Kind) {
	r.Helper()
	switch kind {
	case authority.KindFile:
		r.migrateToJournal()
	case authority.KindSQLite:
		r.migrateToSQLite()
	case authority.KindPostgreSQL:
		r.addServer()
		r.migrateToServer()
	default:
		r.Fatalf("%s cannot be a target", kind)
	}
}
