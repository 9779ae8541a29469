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
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func freezeMarkdownToJournal() request.Request {
	req := rig.FreezeMarkdown()
	req.To = request.Target{Kind: authority.KindFile}
	return req
}

func TestRoundTripsBetweenMarkdownAndAJournalLoseNothing_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	earlier := []string{}
	for round := range 2 {
		r.Run(freezeMarkdownToJournal())
		r.RunEach(request.CommandImport, request.CommandCompare, request.CommandPromote)
		r.RequireJournalSelected()
		head := r.ChangeTodos(authority.KindFile, fmt.Sprint("round", round), 40)

		operations := r.ListOperations(authority.KindFile)
		require.Len(t, operations, len(earlier)+41, "the history did not grow by the import and 40 commits")
		require.Equal(t, earlier, operations[:len(earlier)], "the earlier history was lost")
		earlier = operations
		r.RequireManifestVerifies()

		r.Run(rig.RollbackToMarkdown())

		r.RequireMarkdownAuthority()
		r.RequireNoFile(r.Flow.Place.Journal())
		r.AssertMarkdownMatches(head.Projection)
		r.RequireManifestVerifies()
	}
}

func TestUndoneMovesFromMarkdownToAJournalLeaveNothingBehind_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	req := rig.CutoverTo(authority.KindFile)
	req.WritersStopped = true

	r.FailTwoCutovers(req)
	r.Run(freezeMarkdownToJournal())
	r.RunEach(request.CommandImport, request.CommandCompare, request.CommandAbort)

	r.RequireMarkdownAuthority()
	r.RequireNoFile(r.Flow.Place.Journal())

	r.Run(req)

	r.RequireJournalSelected()
	head := r.ReadHead(authority.KindFile)
	assert.Equal(t, authority.Cursor(1), head.Cursor, "the journal has more than the import")
	assert.Contains(t, string(head.Projection), "Wait for the the the", "an earlier attempt's copy was promoted")
}

// The writer ignores the locks and comes after the comparison, so its commit is only found when the
// journal has been set aside.
func TestRollbackToMarkdownIsUndoneWhenTheFencedJournalTakesACommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	r.Run(freezeMarkdownToJournal())
	r.RunEach(request.CommandImport, request.CommandCompare, request.CommandPromote)
	r.ChangeTodos(authority.KindFile, "a", 2)
	state := r.ReadStateFile()
	longerJournal := buildJournalWithExtraCommit(r)
	stores := r.Flow.Stores
	r.Flow.Stores = rig.ViewHookStores{
		Drivers: stores,
		Journal: r.Flow.Place.Journal(),
		Write:   func() { assert.NoError(t, os.WriteFile(r.Flow.Place.Journal(), longerJournal, 0o600)) },
		Done:    new(bool),
	}

	r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindUnproved, "target_moved_while_frozen")

	r.Flow.Stores = stores
	r.RequireJournalSelected()
	operations := r.ListOperations(authority.KindFile)
	require.Len(t, operations, 4, "wrong number of commits in the journal")
	assert.Equal(t, "rogue-1", operations[3], "the late commit was lost")
	r.RequireFileText(r.StatePath(), state)

	r.Run(rig.RollbackToMarkdown())
	r.RequireAuthority(authority.KindLegacy)
}

// buildJournalWithExtraCommit returns the journal's text after one more commit, and leaves the file as it was.
func buildJournalWithExtraCommit(r *rig.MarkdownRig) []byte {
	r.Helper()
	journal := r.Flow.Place.Journal()
	restore := r.BackUpFile(journal)
	defer restore()
	r.CommitIgnoringFence(journal)
	return r.ReadFile(journal)
}
