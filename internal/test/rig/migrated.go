package rig

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// NewTinyAfterCutover returns a Goal that has moved from a journal of four commits to SQLite.
func NewTinyAfterCutover(t *testing.T) *Rig {
	t.Helper()
	r := NewTiny(t)
	r.CutoverAndRequireSQLite()
	return r
}

// NewAfterCutover returns a Goal that has moved from one of LoopX's journals to SQLite.
func NewAfterCutover(t *testing.T, fixtureName string) *Rig {
	t.Helper()
	r := New(t, fixtureName)
	r.CutoverAndRequireSQLite()
	return r
}

// CutoverAndRequireSQLite is a cheaper set-up than the four commands of MigrateToSQLite.
func (r *Rig) CutoverAndRequireSQLite() {
	r.Helper()
	r.Run(CutoverTo(authority.KindSQLite))
	r.RequireAuthority(authority.KindSQLite)
}

// HoldLoopXLocks takes the locks as a writer would. Until they are released, commands time out at once.
func (r *Rig) HoldLoopXLocks() (release func()) {
	r.Helper()
	request := fence.LockRequest{Wait: time.Second, Operation: "a writer of LoopX"}
	locks, err := fence.Lock(r.Context(), r.Flow.Place, request)
	require.NoError(r.T, err)
	wait := r.Flow.LockWait
	r.Flow.LockWait = time.Nanosecond
	return func() {
		require.NoError(r.T, locks.Release())
		r.Flow.LockWait = wait
	}
}

// CommitBeforeExport commits to SQLite after a rollback has verified it, and before the export is written.
// These commits are the tail, without which the rollback does not read its export behind the fence.
func (r *Rig) CommitBeforeExport(name string, n int) (stop func()) {
	return r.BeforeExportOpen(ExportUse{Writing: true}, 0, func(string) error {
		r.AppendCommits(authority.KindSQLite, name, n)
		return nil
	})
}

// RequireSoleIncident returns the manifest's incident, of which there must be exactly one.
func (r *Rig) RequireSoleIncident() manifest.Incident {
	r.Helper()
	incidents := r.ReadManifest().Incidents
	require.Len(r.T, incidents, 1, "wrong number of incidents")
	return incidents[0]
}

// AssertUndoneCommands checks the manifest's list of undone commands. Each is described by the command and the
// reason, followed by "frozen" if it had frozen the Goal.
func (r *Rig) AssertUndoneCommands(want ...string) {
	r.Helper()
	var got []string
	for _, undone := range r.ReadManifest().Undone {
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

// AssertExportedCount checks how many commits a rollback has copied back.
func AssertExportedCount(t *testing.T, want int, rollback cutover.Result) {
	t.Helper()
	assert.Equal(t, strconv.Itoa(want), rollback.Facts["exported_transactions"], "wrong number of exported commits")
}

// AssertErrorReason checks an error's reason code.
func AssertErrorReason(t *testing.T, err error, reason string) {
	t.Helper()
	assert.Equal(t, reason, failure.AsRefusal(err).Reason, "wrong reason for the error: %v", err)
}

// AssertErrorKind checks an error's exit status.
func AssertErrorKind(t *testing.T, err error, kind failure.Kind) {
	t.Helper()
	assert.Equal(t, kind, failure.AsRefusal(err).Kind, "wrong kind of error: %v", err)
}

// MigrateStepwiseTo runs freeze, import, compare and promote. For PostgreSQL it first adds a server.
func (r *Rig) MigrateStepwiseTo(kind authority.Kind) {
	r.Helper()
	switch kind {
	case authority.KindFile:
		r.MigrateToJournal()
	case authority.KindSQLite:
		r.MigrateToSQLite()
	case authority.KindPostgreSQL:
		r.AddServer()
		r.MigrateToServer()
	default:
		r.Fatalf("%s cannot be a target", kind)
	}
}
