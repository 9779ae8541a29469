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
)

func freezeMarkdownToJournal() cutover.Request {
	request := freezeMarkdown()
	request.To = cutover.Target{Kind: authority.KindFile}
	return request
}

func TestRoundTripsBetweenMarkdownAndAJournalLoseNothing_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	earlier := []string{}
	for round := range 2 {
		r.run(freezeMarkdownToJournal())
		r.runEach(cutover.CommandImport, cutover.CommandCompare, cutover.CommandPromote)
		r.requireJournalSelected()
		head := r.changeTodos(authority.KindFile, fmt.Sprint("round", round), 40)

		operations := r.listOperations(authority.KindFile)
		require.Len(t, operations, len(earlier)+41, "the history did not grow by the import and 40 commits")
		require.Equal(t, earlier, operations[:len(earlier)], "the earlier history was lost")
		earlier = operations
		r.requireManifestVerifies()

		r.run(rollbackToMarkdown())

		r.requireMarkdownAuthority()
		r.requireNoFile(r.flow.Place.Journal())
		r.assertMarkdownMatches(head.Projection)
		r.requireManifestVerifies()
	}
}

func TestUndoneMovesFromMarkdownToAJournalLeaveNothingBehind_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	request := cutoverTo(authority.KindFile)
	request.WritersStopped = true

	r.failTwoCutovers(request)
	r.run(freezeMarkdownToJournal())
	r.runEach(cutover.CommandImport, cutover.CommandCompare, cutover.CommandAbort)

	r.requireMarkdownAuthority()
	r.requireNoFile(r.flow.Place.Journal())

	r.run(request)

	r.requireJournalSelected()
	head := r.readHead(authority.KindFile)
	assert.Equal(t, authority.Cursor(1), head.Cursor, "the journal has more than the import")
	assert.Contains(t, string(head.Projection), "Wait for the the the", "an earlier attempt's copy was promoted")
}

// The writer ignores the locks and comes after the comparison, so its commit is only found when the
// journal has been set aside.
func TestRollbackToMarkdownIsUndoneWhenTheFencedJournalTakesACommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.run(freezeMarkdownToJournal())
	r.runEach(cutover.CommandImport, cutover.CommandCompare, cutover.CommandPromote)
	r.changeTodos(authority.KindFile, "a", 2)
	state := r.readStateFile()
	longerJournal := r.buildJournalWithExtraCommit()
	stores := r.flow.Stores
	r.flow.Stores = viewHookStores{
		Stores:  stores,
		journal: r.flow.Place.Journal(),
		write:   func() { assert.NoError(t, os.WriteFile(r.flow.Place.Journal(), longerJournal, 0o600)) },
		done:    new(bool),
	}

	r.requireRefusal(rollbackToMarkdown(), hold.KindUnproved, "target_moved_while_frozen")

	r.flow.Stores = stores
	r.requireJournalSelected()
	operations := r.listOperations(authority.KindFile)
	require.Len(t, operations, 4, "wrong number of commits in the journal")
	assert.Equal(t, "rogue-1", operations[3], "the late commit was lost")
	r.requireFileText(r.statePath(), state)

	r.run(rollbackToMarkdown())
	r.requireAuthority(authority.KindLegacy)
}

// buildJournalWithExtraCommit returns the journal's text after one more commit, and leaves the file as it was.
func (r *markdownRig) buildJournalWithExtraCommit() []byte {
	r.Helper()
	journal := r.flow.Place.Journal()
	restore := r.backUpFile(journal)
	defer restore()
	r.commitIgnoringFence(journal)
	return r.readFile(journal)
}
