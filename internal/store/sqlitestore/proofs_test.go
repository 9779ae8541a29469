package sqlitestore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestViewReusesOnlyAnAuditOfTheSameBytes(t *testing.T) {
	path := databaseFromCommits(t, 5)
	store := open(t, Options{Path: path, GoalID: fixture.HistoryGoal, Proofs: &Proofs{}})
	if _, err := store.Audit(t.Context(), nil, nil); err != nil {
		t.Fatal(err)
	}
	store.options.Proofs.lineage.Events = 4711 // tells the remembered audit from a new one
	view, err := store.View(t.Context())
	if err != nil || view.Lineage().Events != 4711 || view.Close() != nil {
		t.Fatalf("the audit was not reused: %v", err)
	}
	execute(t, path, "UPDATE commits SET operation_id = upper(operation_id) WHERE cursor = 2")
	if _, err := store.View(t.Context()); err == nil {
		t.Error("an edited row was not found")
	}
}

func TestRecallReadsTheBytesAndTheLog(t *testing.T) {
	for name, change := range map[string]func(path string) error{
		"one bit, with size and time kept": func(path string) error {
			info, _ := os.Stat(path)
			text, _ := os.ReadFile(path)
			text[len(text)/2] ^= 1
			if err := os.WriteFile(path, text, 0o600); err != nil {
				return err
			}
			return os.Chtimes(path, info.ModTime(), info.ModTime())
		},
		"a commit that is only in the log": func(path string) error {
			writer := open(t, Options{Path: path, GoalID: fixture.HistoryGoal, Mode: ReadWrite})
			head, _ := writer.Load(t.Context())
			_, err := writer.Commit(t.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: "later",
				Events: []byte("[]"), Projection: head.Projection, Receipts: []byte("[]")})
			return err
		},
	} {
		options := Options{Path: databaseFromCommits(t, 5), GoalID: fixture.HistoryGoal, Proofs: &Proofs{}}
		if _, err := open(t, options).Audit(t.Context(), nil, nil); err != nil {
			t.Fatal(err)
		}
		options.Mode = Live
		if view, ok := open(t, options).Recall(t.Context()); !ok || view.Lineage().Transactions != 5 || view.Close() != nil {
			t.Fatal("the unchanged database is not recalled")
		}
		if err := change(options.Path); err != nil {
			t.Fatal(err)
		}
		if _, ok := open(t, options).Recall(t.Context()); ok {
			t.Errorf("%s goes unnoticed", name)
		}
	}
}

// The clock for file times advances in ticks of several milliseconds, and later still on a busy machine.
func TestProofOfAFileThatWasJustTouchedIsFound(t *testing.T) {
	path, content := filepath.Join(t.TempDir(), "database"), []byte("the same bytes each time")
	require.NoError(t, os.WriteFile(path, content, 0o600))
	mark, err := statDatabase(path)
	require.NoError(t, err)
	sum, ok := checksumIfUnchanged(t.Context(), path, mark)
	require.True(t, ok)
	proofs := &Proofs{size: int64(len(content)), sum: sum}

	for range 20 {
		require.NoError(t, os.WriteFile(path, content, 0o600))
		_, _, found := proofs.lookUp(t.Context(), path)
		require.True(t, found, "the history would be audited again")
	}
}
