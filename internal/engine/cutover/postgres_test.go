package cutover_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func TestJournalMigratesToPostgreSQLAndRollsBackTwice(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := fixture.Scale(rig.New, rig.NewFull)(t, "goal-file-v1")
	r.AddServer()

	for round := range 2 {
		r.MigrateToServer()
		r.RequireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v1")
		r.AppendCommits(authority.KindPostgreSQL, fmt.Sprint("pg", round), 20)

		result := r.Run(rig.RollbackRequest())

		rig.AssertExportedCount(t, 20, result)
		r.RequireAuthority(authority.KindFile)
		r.RequireFixtureReceipts(authority.KindFile, "goal-file-v1")
		end := authority.Cursor(r.Rows + 20*(round+1))
		require.Equal(t, end, r.ReadHead(authority.KindFile).Cursor, "the journal ends at the wrong commit")
	}
}

func TestSQLiteMigratesToPostgreSQLAndRollsBackTwice_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	r.AddServer()
	r.MigrateToSQLite()

	for round := range 2 {
		r.MigrateToServer()
		r.AppendCommits(authority.KindPostgreSQL, fmt.Sprint("pg", round), 5)

		r.Run(rig.RollbackRequest())

		r.RequireAuthority(authority.KindSQLite)
		r.RequireFixtureReceipts(authority.KindSQLite, "goal-file-v1")
		r.AppendCommits(authority.KindSQLite, fmt.Sprint("lite", round), 5)
	}
}

func TestPostgreSQLMigratesToSQLiteAndRollsBackTwice_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v0")
	r.AddServer()
	r.MigrateToServer()

	for round := range 2 {
		r.AppendCommits(authority.KindPostgreSQL, fmt.Sprint("pg", round), 5)
		r.MigrateToSQLite()
		r.RequireFixtureReceipts(authority.KindSQLite, "goal-file-v0")
		r.AppendCommits(authority.KindSQLite, fmt.Sprint("lite", round), 5)

		result := r.Run(rig.RollbackRequest())

		rig.AssertExportedCount(t, 5, result)
		r.RequireAuthority(authority.KindPostgreSQL)
		r.RequireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v0")
	}
}

// The rows that the import left in the server belong to this migration, and so cause no hold.
func TestCutoverContinuesAPreCopyInPostgreSQL_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	r.AddServer()
	r.Run(rig.RequestToServer(r, request.CommandImport))
	r.AppendCommits(authority.KindFile, "meanwhile", 3)

	r.CutoverToServer()

	r.RequireAuthority(authority.KindPostgreSQL)
	r.RequireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v1")
	r.Run(rig.RollbackRequest())
	r.RequireAuthority(authority.KindFile)
}

func TestFollowedCopyInTheServerIsTrustedOnlyIfUnchanged(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AppendCommits(authority.KindFile, "before", 4)
	r.AddServer()
	req := rig.RequestToServer(r, request.CommandImport)
	req.Follow = true
	r.Run(req)
	follower := follow.Follower{
		Flow:      r.Flow,
		Migration: r.ReadManifest().MigrationID,
		Show:      func(follow.Stand) {},
		For:       time.Nanosecond,
	}
	_, err := follower.Run(t.Context())
	require.NoError(t, err)

	t.Run("a copy that cannot be queried counts as changed", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		m := r.In(t).ReadManifest()

		m.Following.Candidate = storeops.ReadChangeToken(ctx, r.Flow.Goal(), m)

		assert.Nil(t, storeops.RecordedCandidateVerification(ctx, r.Flow.Goal(), m), "the copy counts as unchanged")
	})

	t.Run("an edited row is found before the freeze", func(t *testing.T) {
		r := r.In(t)
		const receipts = "loopx_control_plane.authority_receipts"
		r.ExecSQL(
			"ALTER TABLE "+receipts+" DISABLE TRIGGER USER",
			"UPDATE "+receipts+" SET receipt = '{}' WHERE cursor = 7",
			"ALTER TABLE "+receipts+" ENABLE ALWAYS TRIGGER loopx_migrate_gate",
			"ALTER TABLE "+receipts+" ENABLE ALWAYS TRIGGER loopx_migrate_gate_all",
		)

		r.RequireRefusal(rig.RequestToServer(r, request.CommandCutover), failure.KindConflict, "candidate_diverged")

		assert.Nil(t, r.ReadManifest().Fence, "the Goal was frozen")
		r.RequireAuthority(authority.KindFile)
	})
}

func TestAbortedMovesIntoAndOutOfTheServerCanBeRepeated_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	r.AddServer()

	r.RunThroughCompareOnServer()
	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireAuthority(authority.KindFile)

	r.MigrateToServer()
	r.AppendCommits(authority.KindPostgreSQL, "migrated", 2)

	r.KillBehindFence(rig.RollbackRequest())
	require.ErrorIs(t, r.TryCommit(authority.KindPostgreSQL), authority.ErrFailed, "the server is not fenced")
	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireAuthority(authority.KindPostgreSQL)
	r.AppendCommits(authority.KindPostgreSQL, "reopened", 2)

	r.Run(rig.RollbackRequest())
	r.RequireAuthority(authority.KindFile)
}

func TestMigrationToAServerRequiresATenant(t *testing.T) {
	fixture.SkipIfShort(t)
	r := rig.NewTiny(t)
	r.AddServer()
	request := rig.RequestToServer(r, request.CommandFreeze)
	request.To.Tenant = ""

	r.RequireRefusal(request, failure.KindUsage, "tenant_required")
}

// The journal has taken commits, so even a resume that cannot get LoopX's locks must not undo the rollback.
func TestResumedRollbackFromAServerKeepsThePublishedJournal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyOnServer(t)
	stopInterrupting := r.InterruptAtOpen(r.Flow.Place.Journal(), driver.AccessReadOnly)
	r.RequireRefusal(rig.RollbackRequest(), failure.KindInterrupted, "interrupted")
	stopInterrupting()
	r.AppendCommits(authority.KindFile, "since", 2)
	locks, err := fence.Lock(t.Context(), r.Flow.Place, fence.LockRequest{Wait: time.Second, Operation: "a writer"})
	require.NoError(t, err)
	r.Flow.LockWait = time.Nanosecond

	_, err = r.TryRun(request.Request{Command: request.CommandResume})
	t.Logf("resume beside a writer: %v", err)

	require.NoError(t, locks.Release())
	r.RequireAuthority(authority.KindFile)

	r.Flow.LockWait = 2 * time.Second
	if r.ReadManifest().Intent != nil {
		r.Run(request.Request{Command: request.CommandResume})
	}
	r.RequireReceipt(authority.KindFile, "since-1")
}

func TestRollbackPreviewNamesACommitThatPostgreSQLCannotStore(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyOnServer(t)
	r.MigrateToSQLite()
	r.AppendCommits(authority.KindSQLite, `nul\u0000`, 1)

	_, err := r.Flow.Run(t.Context(), request.Request{Command: request.CommandRollback, OperationID: "back"})

	require.Error(t, err, "the preview was not refused")
	holds := failure.AsRefusal(err).Holds
	require.NotEmpty(t, holds, "the refusal has no hold: %v", err)
	assert.Equal(t, `nul\u0000-0`, holds[0].Record, "the hold does not name the commit")
}
