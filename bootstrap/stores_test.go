package bootstrap_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

const goal = "harbour-crane"

func openJournal(t *testing.T, dir string) *filestore.Store {
	t.Helper()
	journal, err := filestore.Open(filestore.Options{Dir: dir, GoalID: goal, Mode: filestore.ReadOnly})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, journal.Close()) })
	return journal
}

// loopxJournal opens the journal of a Goal that LoopX has worked on.
func loopxJournal(t *testing.T, name string) *filestore.Store {
	t.Helper()
	return openJournal(t, filepath.Join(fixture.Copy(t, name), "runtime", "authority", "file-v0"))
}

// createSQLiteCandidate returns an empty candidate, and the options that reopen it.
func createSQLiteCandidate(t *testing.T) (*sqlitestore.Candidate, sqlitestore.CandidateOptions) {
	t.Helper()
	options := sqlitestore.CandidateOptions{
		Path:     filepath.Join(t.TempDir(), "candidate.sqlite"),
		GoalID:   goal,
		Identity: "sqlite:0123456789abcdef0123456789abcdef",
	}
	candidate, err := sqlitestore.CreateCandidate(t.Context(), options)
	require.NoError(t, err)
	t.Cleanup(func() { candidate.Close() })
	return candidate, options
}

// requireCompleteCopy checks a database against the source's lineage, and against
// the head and receipts that LoopX itself read from the source.
func requireCompleteCopy(
	t *testing.T, path string, source authority.Lineage, want fixture.GoalAnswers,
) {
	t.Helper()
	database, err := sqlitestore.Open(sqlitestore.Options{Path: path, GoalID: goal})
	require.NoError(t, err)
	defer database.Close()
	view, err := database.View(t.Context())
	require.NoError(t, err)
	defer view.Close()
	require.NoError(t, bootstrap.CheckEqual(source, view.Lineage()))

	head, err := view.Load(t.Context())
	require.NoError(t, err)
	assert.Equal(t, want.Cursor, head.Cursor.String(), "the copy ends at the wrong cursor")
	assert.Equal(t, want.HeadSHA256, fixture.SHA256(head.Projection), "the copy has another head")

	require.NotEmpty(t, want.Receipts, "the fixture has no receipts")
	for _, receipt := range want.Receipts {
		id := receipt.OperationID
		got, err := view.Receipt(t.Context(), id)
		require.NoError(t, err, "receipt %s was lost", id)
		require.Equal(t, receipt.Cursor, got.Cursor.String(), "receipt %s moved", id)
		require.Equal(t, receipt.ReceiptsSHA256, fixture.SHA256(got.Receipts), "receipt %s changed", id)
	}
}

func TestCopyToSQLiteKeepsTheHeadAndEveryReceipt(t *testing.T) {
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		t.Run(name, func(t *testing.T) {
			candidate, options := createSQLiteCandidate(t)

			lineage, err := bootstrap.Copy(t.Context(), loopxJournal(t, name), nil, candidate, nil)

			require.NoError(t, err)
			requireCompleteCopy(t, options.Path, lineage, fixture.ExpectedGoal(t, name))
		})
	}
}

func TestInterruptedCopyToSQLiteResumesAfterReopening(t *testing.T) {
	journal := loopxJournal(t, "goal-file-v1")
	candidate, options := createSQLiteCandidate(t)
	ctx, watch := interruptAt(t, 100)
	_, err := bootstrap.Copy(ctx, journal, nil, candidate, watch)
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, candidate.Close())

	reopened, err := sqlitestore.OpenCandidate(t.Context(), options)
	require.NoError(t, err)
	defer reopened.Close()
	kept, _, err := reopened.Head(t.Context())
	require.NoError(t, err)
	assert.GreaterOrEqual(t, int(kept), 99, "rows copied before the interruption were lost")

	lineage, err := bootstrap.Copy(t.Context(), journal, nil, reopened, nil)

	require.NoError(t, err)
	requireCompleteCopy(t, options.Path, lineage, fixture.ExpectedGoal(t, "goal-file-v1"))
}

func TestCopyStopsAtADamagedCommit(t *testing.T) {
	dir := t.TempDir()
	path, _ := fixture.FileV0(t, dir, goal, fixture.History(1, 8, 4, 20))
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	damaged := bytes.ReplaceAll(text, []byte("turn-000005"), []byte("turn-999999"))
	require.NoError(t, os.WriteFile(path, damaged, 0o600))
	candidate := newCandidate()

	_, err = bootstrap.Copy(t.Context(), openJournal(t, dir), nil, candidate, nil)

	var damage *authority.Error
	require.ErrorAs(t, err, &damage, "the damage was not found")
	assert.EqualValues(t, 5, damage.Cursor, "the wrong commit is named")
	assert.Less(t, len(candidate.states), 5, "the damaged commit was copied")
	assert.False(t, candidate.sealed, "an incomplete candidate was sealed")
}
