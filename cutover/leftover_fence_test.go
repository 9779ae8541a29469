package cutover_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// fenceMigratedTarget engages the fence inside the store that the Goal has moved to.
func (r *rig) fenceMigratedTarget(fenceID string) {
	r.Helper()
	target, err := r.flow.Goal().Store(r.readManifest(), side.Target).Ref(side.OwnPlace, side.AccessWrite)
	require.NoError(r.T, err)
	head := r.readHead(target.Kind)
	last := authority.Applied{Cursor: head.Cursor, Revision: head.Revision}
	err = r.flow.Goal().With(r.Context(), target, func(s side.History) error {
		return s.(side.Fencer).EngageFence(r.Context(), fenceID, last)
	})
	require.NoError(r.T, err)
}

func TestStatusReportsAnAbandonedLock(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	lock := fmt.Appendf(nil, `{"pid":%d,"token":"loopx-migrate:%[1]d:x"}`, os.Getpid())
	writeFile(t, r.flow.Place.Journal()+".ts-effect.lock", lock)

	err := r.runStatus().Health.Err()

	assertErrorKind(t, err, hold.KindUnproved)
	assertErrorReason(t, err, "lock_stuck")
}

func TestStatusReportsAnotherProgramsFence(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.fenceMigratedTarget("dba")

	err := r.runStatus().Health.Err()

	assertErrorKind(t, err, hold.KindUnproved)
	assertErrorReason(t, err, "authority_closed")
}

func TestLeftoverFenceInSQLiteIsLiftedWithoutAManifest(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, command := range []string{cutover.CommandResume, cutover.CommandAbort} {
		t.Run(command, func(t *testing.T) {
			r := newTinyRigAfterCutover(t)
			r.fenceMigratedTarget("loopx-migrate:lost")
			require.NoError(t, os.RemoveAll(r.flow.Folder.Dir()))

			r.run(cutover.Request{Command: command})

			assert.NoError(t, r.tryCommit(authority.KindSQLite), "the database is still fenced")
		})
	}
}

// The manifest is kept here, because a Goal in PostgreSQL that has lost it must be adopted first.
func TestLeftoverFenceInPostgreSQLIsLifted_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, command := range []string{cutover.CommandResume, cutover.CommandAbort} {
		t.Run(command, func(t *testing.T) {
			r := newTinyRig(t)
			r.migrateStepwiseTo(authority.KindPostgreSQL)
			r.fenceMigratedTarget("loopx-migrate:lost")

			r.run(cutover.Request{Command: command})

			// The Goal takes commits, and can still be rolled back.
			r.appendCommits(authority.KindPostgreSQL, "after", 1)
			r.run(rollbackRequest())
		})
	}
}
