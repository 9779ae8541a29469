package cutover_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// fenceMigratedTarget engages the fence inside the store that the Goal has moved to.
func fenceMigratedTarget(r *rig.Rig, fenceID string) {
	r.Helper()
	target, err := r.Flow.Goal().Endpoint(r.ReadManifest(), storeops.Target).Ref(storeops.DefaultLocation, driver.AccessWrite)
	require.NoError(r.T, err)
	head := r.ReadHead(target.Kind)
	last := authority.Applied{Cursor: head.Cursor, Revision: head.Revision}
	err = r.Flow.Goal().With(r.Context(), target, func(s authority.History) error {
		return s.(driver.Fencer).EngageFence(r.Context(), fenceID, last)
	})
	require.NoError(r.T, err)
}

func TestStatusReportsAnAbandonedLock(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	lock := fmt.Appendf(nil, `{"pid":%d,"token":"loopx-migrate:%[1]d:x"}`, os.Getpid())
	rig.WriteFile(t, r.Flow.Place.Journal()+".ts-effect.lock", lock)

	err := r.RunStatus().Health.Err()

	rig.AssertErrorKind(t, err, failure.KindUnproved)
	rig.AssertErrorReason(t, err, "lock_stuck")
}

func TestStatusReportsAnotherProgramsFence(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	fenceMigratedTarget(r, "dba")

	err := r.RunStatus().Health.Err()

	rig.AssertErrorKind(t, err, failure.KindUnproved)
	rig.AssertErrorReason(t, err, "authority_closed")
}

func TestLeftoverFenceInSQLiteIsLiftedWithoutAManifest(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, command := range []string{request.CommandResume, request.CommandAbort} {
		t.Run(command, func(t *testing.T) {
			r := rig.NewTinyAfterCutover(t)
			fenceMigratedTarget(r, "loopx-migrate:lost")
			require.NoError(t, os.RemoveAll(r.Flow.Folder.Dir()))

			r.Run(request.Request{Command: command})

			assert.NoError(t, r.TryCommit(authority.KindSQLite), "the database is still fenced")
		})
	}
}

// The manifest is kept here, because a Goal in PostgreSQL that has lost it must be adopted first.
func TestLeftoverFenceInPostgreSQLIsLifted_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, command := range []string{request.CommandResume, request.CommandAbort} {
		t.Run(command, func(t *testing.T) {
			r := rig.NewTiny(t)
			r.MigrateStepwiseTo(authority.KindPostgreSQL)
			fenceMigratedTarget(r, "loopx-migrate:lost")

			r.Run(request.Request{Command: command})

			// The Goal takes commits, and can still be rolled back.
			r.AppendCommits(authority.KindPostgreSQL, "after", 1)
			r.Run(rig.RollbackRequest())
		})
	}
}
