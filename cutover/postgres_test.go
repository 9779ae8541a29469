package cutover_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/follow"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

func TestJournalMigratesToPostgreSQLAndRollsBackTwice(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := fixture.Scale(newRig, newFullRig)(t, "goal-file-v1")
	r.addServer()

	for round := range 2 {
		r.migrateToServer()
		r.requireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v1")
		r.appendCommits(authority.KindPostgreSQL, fmt.Sprint("pg", round), 20)

		result := r.run(rollbackRequest())

		assertExportedCount(t, 20, result)
		r.requireAuthority(authority.KindFile)
		r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")
		end := authority.Cursor(r.rows + 20*(round+1))
		require.Equal(t, end, r.readHead(authority.KindFile).Cursor, "the journal ends at the wrong commit")
	}
}

func TestSQLiteMigratesToPostgreSQLAndRollsBackTwice_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.migrateToSQLite()

	for round := range 2 {
		r.migrateToServer()
		r.appendCommits(authority.KindPostgreSQL, fmt.Sprint("pg", round), 5)

		r.run(rollbackRequest())

		r.requireAuthority(authority.KindSQLite)
		r.requireFixtureReceipts(authority.KindSQLite, "goal-file-v1")
		r.appendCommits(authority.KindSQLite, fmt.Sprint("lite", round), 5)
	}
}

func TestPostgreSQLMigratesToSQLiteAndRollsBackTwice_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v0")
	r.addServer()
	r.migrateToServer()

	for round := range 2 {
		r.appendCommits(authority.KindPostgreSQL, fmt.Sprint("pg", round), 5)
		r.migrateToSQLite()
		r.requireFixtureReceipts(authority.KindSQLite, "goal-file-v0")
		r.appendCommits(authority.KindSQLite, fmt.Sprint("lite", round), 5)

		result := r.run(rollbackRequest())

		assertExportedCount(t, 5, result)
		r.requireAuthority(authority.KindPostgreSQL)
		r.requireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v0")
	}
}

// The rows that the import left in the server belong to this migration, and so cause no hold.
func TestCutoverContinuesAPreCopyInPostgreSQL_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.run(requestToServer(r, cutover.CommandImport))
	r.appendCommits(authority.KindFile, "meanwhile", 3)

	r.cutoverToServer()

	r.requireAuthority(authority.KindPostgreSQL)
	r.requireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v1")
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
}

func TestFollowedCopyInTheServerIsTrustedOnlyIfUnchanged(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.appendCommits(authority.KindFile, "before", 4)
	r.addServer()
	request := requestToServer(r, cutover.CommandImport)
	request.Follow = true
	r.run(request)
	follower := follow.Follower{
		Flow:      r.flow,
		Migration: r.readManifest().MigrationID,
		Show:      func(follow.Stand) {},
		For:       time.Nanosecond,
	}
	_, err := follower.Run(t.Context())
	require.NoError(t, err)

	t.Run("a copy that cannot be queried counts as changed", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		m := r.in(t).readManifest()

		m.Following.Candidate = side.Changed(ctx, r.flow.Goal(), m)

		assert.Nil(t, side.FollowedCandidate(ctx, r.flow.Goal(), m), "the copy counts as unchanged")
	})

	t.Run("an edited row is found before the freeze", func(t *testing.T) {
		r := r.in(t)
		const receipts = "loopx_control_plane.authority_receipts"
		r.execSQL(
			"ALTER TABLE "+receipts+" DISABLE TRIGGER USER",
			"UPDATE "+receipts+" SET receipt = '{}' WHERE cursor = 7",
			"ALTER TABLE "+receipts+" ENABLE ALWAYS TRIGGER loopx_migrate_gate",
			"ALTER TABLE "+receipts+" ENABLE ALWAYS TRIGGER loopx_migrate_gate_all",
		)

		r.requireRefusal(requestToServer(r, cutover.CommandCutover), hold.KindConflict, "candidate_diverged")

		assert.Nil(t, r.readManifest().Fence, "the Goal was frozen")
		r.requireAuthority(authority.KindFile)
	})
}

func TestAbortedMovesIntoAndOutOfTheServerCanBeRepeated_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()

	r.runThroughCompareOnServer()
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindFile)

	r.migrateToServer()
	r.appendCommits(authority.KindPostgreSQL, "migrated", 2)

	r.killBehindFence(rollbackRequest())
	require.ErrorIs(t, r.tryCommit(authority.KindPostgreSQL), authority.ErrFailed, "the server is not fenced")
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindPostgreSQL)
	r.appendCommits(authority.KindPostgreSQL, "reopened", 2)

	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
}

func TestMigrationToAServerRequiresATenant(t *testing.T) {
	fixture.SkipIfShort(t)
	r := newTinyRig(t)
	r.addServer()
	request := requestToServer(r, cutover.CommandFreeze)
	request.To.Tenant = ""

	r.requireRefusal(request, hold.KindUsage, "tenant_required")
}

// The journal has taken commits, so even a resume that cannot get LoopX's locks must not undo the rollback.
func TestResumedRollbackFromAServerKeepsThePublishedJournal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigOnServer(t)
	stopInterrupting := r.interruptAtOpen(r.flow.Place.Journal(), side.AccessUntouched)
	r.requireRefusal(rollbackRequest(), hold.KindInterrupted, "interrupted")
	stopInterrupting()
	r.appendCommits(authority.KindFile, "since", 2)
	locks, err := fence.Lock(t.Context(), r.flow.Place, fence.LockRequest{Wait: time.Second, Operation: "a writer"})
	require.NoError(t, err)
	r.flow.LockWait = time.Nanosecond

	_, err = r.tryRun(cutover.Request{Command: cutover.CommandResume})
	t.Logf("resume beside a writer: %v", err)

	require.NoError(t, locks.Release())
	r.requireAuthority(authority.KindFile)

	r.flow.LockWait = 2 * time.Second
	if r.readManifest().Intent != nil {
		r.run(cutover.Request{Command: cutover.CommandResume})
	}
	r.requireReceipt(authority.KindFile, "since-1")
}

func TestRollbackPreviewNamesACommitThatPostgreSQLCannotStore(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigOnServer(t)
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, `nul\u0000`, 1)

	_, err := r.flow.Run(t.Context(), cutover.Request{Command: cutover.CommandRollback, OperationID: "back"})

	require.Error(t, err, "the preview was not refused")
	holds := hold.AsRefusal(err).Holds
	require.NotEmpty(t, holds, "the refusal has no hold: %v", err)
	assert.Equal(t, `nul\u0000-0`, holds[0].Record, "the hold does not name the commit")
}
