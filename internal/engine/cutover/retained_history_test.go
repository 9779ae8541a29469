package cutover_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// beforeFreeze calls do once, when a move has finished its pre-copy and has not yet taken LoopX's locks.
func beforeFreeze(r *rig.Rig, do func()) {
	probes := r.Flow.Probes
	called := false
	r.Flow.Probes = func(arm authority.Kind) fence.Prober {
		if !called {
			called = true
			do()
		}
		return probes(arm)
	}
	r.Cleanup(func() { assert.True(r.T, called, "no move came as far as its freeze") })
}

// countFrozenReads counts the reports of reading a history while the Goal is frozen.
func countFrozenReads(r *rig.Rig) *atomic.Int64 {
	var reads atomic.Int64
	r.Flow.Watch = func(p progress.Report) {
		if p.Done == reportedCursor && r.IsFrozen() {
			reads.Add(1)
		}
	}
	return &reads
}

// reportedCursor is the commit at which every read of small states reports its progress.
const reportedCursor = 256

// newLongMarkdownRig returns a Goal that was migrated to SQLite, and has grown past reportedCursor.
func newLongMarkdownRig(t *testing.T) *rig.MarkdownRig {
	r := rig.NewMigratedMarkdown(t)
	r.Flow.Stores = stores.Remembering()
	database := r.OpenSQLite(driver.AccessWrite)
	for i := range reportedCursor {
		require.NoError(t, r.TryCommitSameHead(database, fmt.Sprint("filler-", i)))
	}
	require.NoError(t, database.Close())
	return r
}

func stagedArchive(r *rig.MarkdownRig) string {
	return filepath.Join(r.Flow.Folder.Staging(r.ReadManifest().MigrationID), "return", "history.tmp-staged")
}

func renameOperationLater(text []byte) []byte {
	return bytes.Replace(text, []byte(`"operation_id":"later`), []byte(`"operation_id":"laser`), 1)
}

// The test is not parallel: a process caches the import rules of one Goal only, and without them the archive is
// read again.
func TestQuietRoundTripThroughMarkdownReadsNoHistoryWhileFrozen(t *testing.T) {
	fixture.SkipIfShort(t)
	r := newLongMarkdownRig(t)
	commits := r.ListCommits(authority.KindSQLite)
	reads := countFrozenReads(r.Rig)

	r.Run(rig.RollbackToMarkdown())
	assert.Zero(t, reads.Swap(0), "the rollback read the history during its downtime")

	r.Run(rig.CutoverMarkdown())
	assert.Zero(t, reads.Load(), "the cutover read the history during its downtime")
	assert.Equal(t, commits, r.ListCommits(authority.KindSQLite)[:len(commits)], "the history has changed")
	r.RequireManifestVerifies()
}

func TestLateCommitIsArchivedWithProgress(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongMarkdownRig(t)
	var late authority.Head
	beforeFreeze(r.Rig, func() { late = r.ChangeTodos(authority.KindSQLite, "last", 1) })
	reads := countFrozenReads(r.Rig)

	r.Run(rig.RollbackToMarkdown())

	archive := filepath.Join(r.Flow.Place.Root(), r.ReadManifest().Rollback.Archive.Where)
	seal, err := export.VerifyFile(t.Context(), archive)
	require.NoError(t, err)
	assert.Equal(t, late.Cursor, seal.Cursor, "the archive lacks the late commit")
	assert.EqualValues(t, 2, reads.Load(), "writing the archive and reading it back must each report progress")
	r.RequireNoFile(stagedArchive(r))
}

func TestRollbackRefusesAStagedArchiveThatHasChanged(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	beforeFreeze(r.Rig, func() { damagetest.Edit(t, stagedArchive(r), renameOperationLater) })

	r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindUnproved, "archive_differs")

	r.RequireAuthority(authority.KindSQLite)
	r.Run(rig.RollbackToMarkdown())
	r.RequireManifestVerifies()
}

func TestStagedArchiveOfAKilledRollbackIsNotUsed(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for command, archives := range map[string]int{request.CommandResume: 1, request.CommandAbort: 0} {
		r := rig.NewMigratedMarkdown(t)
		r.KillBehindFence(rig.RollbackToMarkdown())
		damagetest.Edit(t, stagedArchive(r), renameOperationLater)
		partial := stagedArchive(r) + ".partial.tmp-1-1" // as an earlier kill leaves it
		require.NoError(t, os.WriteFile(partial, []byte("{"), 0o600))

		r.Run(request.Request{Command: command})

		retained, err := filepath.Glob(filepath.Join(r.Flow.Folder.Dir(), "retained", "*", "*"))
		require.NoError(t, err)
		assert.Len(t, retained, archives, "wrong archives after %s", command)
		r.RequireNoFile(stagedArchive(r))
		r.RequireNoFile(partial)
		r.RequireManifestVerifies()
	}
}

func TestCutoverRefusesARetainedHistoryThatChangesAfterItsCopy(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	r.Flow.Stores = stores.Remembering()
	r.Run(rig.RollbackToMarkdown())
	archive := filepath.Join(r.Flow.Place.Root(), r.ReadManifest().Rollback.Archive.Where)
	beforeFreeze(r.Rig, func() { damagetest.Edit(t, archive, renameOperationLater) })

	_, err := r.TryRun(rig.CutoverMarkdown())

	assert.ErrorIs(t, err, authority.ErrFailed, "the damaged archive was not noticed")
	r.RequireMarkdownAuthority()
}

func TestCutoverNoticesDamageToItsCopyOfTheRetainedHistory(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongMarkdownRig(t)
	r.Run(rig.RollbackToMarkdown())
	beforeFreeze(r.Rig, func() { r.DamageRow(damagetest.Byte, r.StagedRef(), 1) })

	r.RequireRefusal(rig.CutoverMarkdown(), failure.KindUnproved, "incident")

	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireMarkdownAuthority()
}

func TestCutoverThatCannotFitCopiesNoRetainedHistory(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	r.Run(rig.RollbackToMarkdown())
	request := rig.CutoverMarkdown()
	request.MaxStall = time.Microsecond

	requireExecutionTooLong(r.Rig, request)

	assert.Empty(t, r.ReadManifest().Quarantine, "each retry would leave another copy")
}
