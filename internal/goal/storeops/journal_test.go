package storeops

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestBoundOfAJournalsGrowthIsAboveItsSizeAndNearIt(t *testing.T) {
	for _, format := range []authority.Format{authority.FormatFileV0, authority.FormatFileV1} {
		for _, steps := range [][]fixture.Step{
			fixture.Steps(fixture.History(1, 130, 50, 400)),
			fixture.Steps(fixture.Grown(2, 60, 60, 2000)),
			fixture.Steps(fixture.History(3, 1, 50, 400)),
		} {
			onto := manifest.Binding{Kind: authority.KindFile, Format: format}
			var bound int64
			var previous authority.Canonical
			for _, step := range steps {
				bound += boundJournalGrowth(onto, previous, authority.Row{Transaction: transactionOf(step)})
				previous = step.Projection
			}

			size := measureWrittenJournal(t, format, steps)

			assert.GreaterOrEqual(t, bound, size, "%d commits in %s exceed their bound", len(steps), format)
			assert.Less(t, bound, 3*size, "the bound of %d commits in %s is too loose", len(steps), format)
		}
	}
}

func transactionOf(step fixture.Step) authority.Transaction {
	return authority.Transaction{Cursor: authority.Cursor(step.Cursor), OperationID: step.OperationID,
		Events: step.Events, Projection: step.Projection, Receipts: step.Receipts}
}

func measureWrittenJournal(t *testing.T, format authority.Format, steps []fixture.Step) int64 {
	t.Helper()
	folder := t.TempDir()
	path, identity := filepath.Join(folder, "journal.json"), filepath.Join(folder, "store-identity")
	require.NoError(t, filestore.AdoptIdentity(identity, "file:0123456789abcdef0123456789abcdef"))
	options := filestore.Options{GoalID: "goal", NewFormat: format}
	journal, err := filestore.OpenDocument(path, identity, options)
	require.NoError(t, err)
	_, err = journal.Append(t.Context(), authority.Applied{}, func(yield func(authority.Transaction, error) bool) {
		for _, step := range steps {
			if !yield(transactionOf(step), nil) {
				return
			}
		}
	})
	require.NoError(t, err)
	info, err := os.Stat(path)
	require.NoError(t, err)
	return info.Size()
}
