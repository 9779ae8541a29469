package filestore_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/storetest"
)

// histories are the fixtures with all of LoopX's answers.
var histories = []string{
	"file-v0-small", "file-v0-mixed", "file-v0-traps", "file-v1-small", "file-v1-traps", "migrated-file-v0-to-v1-small",
}

// openFixture opens a fresh copy of a fixture's store and proves at the end of
// the test that nothing in it changed.
func openFixture(t testing.TB, name string) *filestore.Store {
	t.Helper()
	dir := filepath.Join(fixture.Copy(t, name), "store")
	before := fixture.TreeHash(t, dir)
	t.Cleanup(func() { fixture.Unchanged(t, dir, before) })
	return open(t, filestore.Options{Dir: dir, GoalID: string(fixture.Expected(t, name).Goal)})
}

func open(t testing.TB, options filestore.Options) *filestore.Store {
	t.Helper()
	store, err := filestore.Open(options)
	require.NoError(t, err)
	return store
}

// newEmptyStore opens a folder of its own, with an identity and no document.
func newEmptyStore(t testing.TB, options filestore.Options) *filestore.Store {
	t.Helper()
	options.Dir = t.TempDir()
	require.NoError(t, filestore.AdoptIdentity(filestore.IdentityPath(options.Dir), authority.Identity(fmt.Sprintf("file:%032x", begun.Add(1)))))
	return open(t, options)
}

// begun counts identities, so that no two folders have the same.
var begun atomic.Int64

func TestLoopXAnswers_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, name := range histories {
		t.Run(name, func(t *testing.T) {
			store, want := openFixture(t, name), fixture.Expected(t, name)
			storetest.Answers(t, store, want)
			view, err := store.View(context.Background())
			require.NoError(t, err)
			storetest.Answers(t, view, want)
			require.NoError(t, view.Close())
		})
	}
}

func cursor(t testing.TB, text string) authority.Cursor {
	t.Helper()
	if text == "" {
		return 0
	}
	n, err := strconv.ParseUint(text, 10, 64)
	require.NoError(t, err)
	return authority.Cursor(n)
}

func TestLoopXGoals(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		t.Run(name, func(t *testing.T) {
			want := fixture.ExpectedGoal(t, name)
			dir := filepath.Join(fixture.Copy(t, name), "runtime", "authority", "file-v0")
			before := fixture.TreeHash(t, dir)
			view, err := open(t, filestore.Options{Dir: dir, GoalID: want.Goal}).View(context.Background())
			require.NoError(t, err)
			head, err := view.Load(context.Background())
			require.NoError(t, err)
			if authority.DigestOf(head.Projection).String() != want.HeadSHA256 || head.Cursor.String() != want.Cursor {
				t.Errorf("head %s at %s", authority.DigestOf(head.Projection), head.Cursor)
			}
			for _, answer := range want.Receipts {
				got, err := view.Receipt(context.Background(), answer.OperationID)
				require.NoError(t, err)
				if authority.DigestOf(got.Receipts).String() != answer.ReceiptsSHA256 || string(got.Revision) != answer.ProviderRevision {
					t.Errorf("receipt of %s at %s", answer.OperationID, got.Revision)
				}
			}
			require.NoError(t, view.Close())
			fixture.Unchanged(t, dir, before)
		})
	}
}
