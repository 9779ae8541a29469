package filestore_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestExtendMakesLoopXsDocument(t *testing.T) {
	for _, name := range []string{"file-v0-small", "file-v0-traps", "file-v1-small", "file-v1-traps"} {
		t.Run(name, func(t *testing.T) {
			want, commits := fixture.Expected(t, name), fixture.Commits(t, name)
			for first := 1; first < len(commits); first += max(1, len(commits)/5) {
				store := emptyStore(t, name, want, formatOf(name))
				_, err := store.Append(t.Context(), authority.Applied{}, transactions(commits[:first]))
				require.NoError(t, err)
				lineage, err := store.Audit(t.Context(), nil, nil)
				require.NoError(t, err)
				revisions, err := store.Extend(t.Context(), lineage.End, skip(first, transactions(commits)))
				require.NoError(t, err)
				if len(revisions) != len(commits)-first || string(revisions[len(revisions)-1]) != want.ProviderRevisions[len(commits)-1] {
					t.Errorf("behind row %d: %d revisions, of which the last is %s", first, len(revisions), revisions[len(revisions)-1])
				}
				expectDocument(t, store, name)
			}
		})
	}
}

// A head that becomes much shorter makes a shorter document.
func TestExtendToAShorterDocument(t *testing.T) {
	const name, rows = "file-v1-small", 3
	var commits []fixture.Commit
	for i, text := range []string{"", strings.Repeat("x", 5000), ""} {
		commits = append(commits, fixture.Commit{OperationID: fixture.Text("operation-" + string(rune('a'+i))),
			Events: []byte("[]"), Projection: []byte(`{"text":"` + text + `"}`), Receipts: []byte("[]")})
	}
	var documents []string
	for _, first := range []int{rows, rows - 1} {
		store := emptyStore(t, name, fixture.Expected(t, name), formatOf(name))
		_, err := store.Append(t.Context(), authority.Applied{}, transactions(commits[:first]))
		require.NoError(t, err)
		lineage, err := store.Audit(t.Context(), nil, nil)
		require.NoError(t, err)
		before, err := os.ReadFile(store.Path())
		require.NoError(t, err)
		_, err = store.Extend(t.Context(), lineage.End, skip(first, transactions(commits)))
		require.NoError(t, err)
		after, err := os.ReadFile(store.Path())
		require.NoError(t, err)
		if first < rows && len(after) >= len(before) {
			t.Errorf("the document had %d bytes and has %d", len(before), len(after))
		}
		documents = append(documents, string(after))
	}
	if documents[0] != documents[1] {
		t.Errorf("written at once:\n%.300s\nextended:\n%.300s", documents[0], documents[1])
	}
}

func TestExtendRefusesAnotherEnd(t *testing.T) {
	const first = 5
	store, before := grown(t, "file-v1-small", authority.FormatFileV1, first) // it has gone on since
	text, err := os.ReadFile(store.Path())
	require.NoError(t, err)
	rows := transactions(fixture.Commits(t, "file-v1-small")[:1])
	if _, err := store.Extend(t.Context(), before, rows); !errors.Is(err, authority.ErrFailed) {
		t.Errorf("extended behind a row that is not the last: %v", err)
	}
	if after, err := os.ReadFile(store.Path()); err != nil || string(after) != string(text) {
		t.Errorf("the document was written to, or %v", err)
	}
}
