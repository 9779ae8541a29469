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
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
)

// beforeFreeze calls do once, when a move has finished its pre-copy and has not yet taken LoopX's locks.
func (r *rig) beforeFreeze(do func()) {
	probes := r.flow.Probes
	called := false
	r.flow.Probes = func(arm authority.Kind) fence.Prober {
		if !called {
			called = true
			do()
		}
		return probes(arm)
	}
	r.Cleanup(func() { assert.True(r.T, called, "no move came as far as its freeze") })
}

// countFrozenReads counts the reports of reading a history while the Goal is frozen.
func (r *rig) countFrozenReads() *atomic.Int64 {
	var reads atomic.Int64
	r.flow.Watch = func(p side.Progress) {
		if p.Done == reportedCursor && r.isFrozen() {
			reads.Add(1)
		}
	}
	return &reads
}

// reportedCursor is the commit at which every read of small states reports its progress.
const reportedCursor = 256

// newLongMarkdownRig returns a Goal that was migrated to SQLite, and has grown past reportedCursor.
func newLongMarkdownRig(t *testing.T) *markdownRig {
	r := newMigratedMarkdownRig(t)
	r.flow.Stores = store.Remembering()
	database := r.openSQLite(side.AccessWrite)
	for i := range reportedCursor {
		require.NoError(t, r.tryCommitSameHead(database, fmt.Sprint("filler-", i)))
	}
	require.NoError(t, database.Close())
	return r
}

func (r *markdownRig) stagedArchive() string {
	return filepath.Join(r.flow.Folder.Staging(r.readManifest().MigrationID), "return", "history.tmp-staged")
}

func renameOperationLater(text []byte) []byte {
	return bytes.Replace(text, []byte(`"operation_id":"later`), []byte(`"operation_id":"laser`), 1)
}

func TestQuietRoundTripThroughMarkdownReadsNoHistoryWhileFrozen(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongMarkdownRig(t)
	commits := r.listCommits(authority.KindSQLite)
	reads := r.countFrozenReads()

	r.run(rollbackToMarkdown())
	assert.Zero(t, reads.Swap(0), "the rollback read the history during its downtime")

	r.run(cutoverMarkdown())
	assert.Zero(t, reads.Load(), "the cutover read the history during its downtime")
	assert.Equal(t, commits, r.listCommits(authority.KindSQLite)[:len(commits)], "the history has changed")
	r.requireManifestVerifies()
}

func TestLateCommitIsArchivedWithProgress(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongMarkdownRig(t)
	var late authority.Head
	r.beforeFreeze(func() { late = r.changeTodos(authority.KindSQLite, "last", 1) })
	reads := r.countFrozenReads()

	r.run(rollbackToMarkdown())

	archive := filepath.Join(r.flow.Place.Root(), r.readManifest().Rollback.Archive.Where)
	seal, err := export.ProveArchive(t.Context(), archive)
	require.NoError(t, err)
	assert.Equal(t, late.Cursor, seal.Cursor, "the archive lacks the late commit")
	assert.EqualValues(t, 2, reads.Load(), "writing the archive and reading it back must each report progress")
	r.requireNoFile(r.stagedArchive())
}

func TestRollbackRefusesAStagedArchiveThatHasChanged(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	r.beforeFreeze(func() { damagetest.Edit(t, r.stagedArchive(), renameOperationLater) })

	r.requireRefusal(rollbackToMarkdown(), hold.KindUnproved, "archive_differs")

	r.requireAuthority(authority.KindSQLite)
	r.run(rollbackToMarkdown())
	r.requireManifestVerifies()
}

func TestStagedArchiveOfAKilledRollbackIsNotUsed(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for command, archives := range map[string]int{cutover.CommandResume: 1, cutover.CommandAbort: 0} {
		r := newMigratedMarkdownRig(t)
		r.killBehindFence(rollbackToMarkdown())
		damagetest.Edit(t, r.stagedArchive(), renameOperationLater)
		partial := r.stagedArchive() + ".partial.tmp-1-1" // as an earlier kill leaves it
		require.NoError(t, os.WriteFile(partial, []byte("{"), 0o600))

		r.run(cutover.Request{Command: command})

		retained, err := filepath.Glob(filepath.Join(r.flow.Folder.Dir(), "retained", "*", "*"))
		require.NoError(t, err)
		assert.Len(t, retained, archives, "wrong archives after %s", command)
		r.requireNoFile(r.stagedArchive())
		r.requireNoFile(partial)
		r.requireManifestVerifies()
	}
}

func TestCutoverRefusesARetainedHistoryThatChangesAfterItsCopy(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	r.flow.Stores = store.Remembering()
	r.run(rollbackToMarkdown())
	archive := filepath.Join(r.flow.Place.Root(), r.readManifest().Rollback.Archive.Where)
	r.beforeFreeze(func() { damagetest.Edit(t, archive, renameOperationLater) })

	_, err := r.tryRun(cutoverMarkdown())

	assert.ErrorIs(t, err, authority.ErrFailed, "the damaged archive was not noticed")
	r.requireMarkdownAuthority()
}

func TestCutoverNoticesDamageToItsCopyOfTheRetainedHistory(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongMarkdownRig(t)
	r.run(rollbackToMarkdown())
	r.beforeFreeze(func() { r.damageRow(damagetest.Byte, r.stagedRef(), 1) })

	r.requireRefusal(cutoverMarkdown(), hold.KindUnproved, "incident")

	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireMarkdownAuthority()
}

func TestCutoverThatCannotFitCopiesNoRetainedHistory(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	r.run(rollbackToMarkdown())
	request := cutoverMarkdown()
	request.MaxStall = time.Microsecond

	r.requireExecutionTooLong(request)

	assert.Empty(t, r.readManifest().Quarantine, "each retry would leave another copy")
}
