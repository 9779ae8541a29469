package adopt_test

import (
	"context"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// journalAfter is the journal of a new journalGoal with more commits.
func journalAfter(t *testing.T, operations ...string) driver.Ref {
	t.Helper()
	g := journalGoal(t)
	g.commit(operations...)
	return g.local(migrate.File)
}

func (g goal) findLaterWork(base driver.Ref, others ...driver.Ref) *reconcile.LaterWork {
	g.Helper()
	later, err := reconcile.FindLaterWork(g.Context(), g.Flow.Goal(), base, others)
	require.NoError(g, err)
	return later
}

func TestUnreadableStoreIsNotTakenForTheNewest(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	base := g.local(migrate.SQLite)
	require.NoError(t, os.MkdirAll(base.Path, 0o700))

	_, err := reconcile.FindLaterWork(t.Context(), g.Flow.Goal(), base, []driver.Ref{g.local(migrate.File)})

	assert.ErrorIs(t, err, authority.ErrUnavailable)
}

func TestInterruptedComparisonDoesNotRuleOutLaterWork(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, err := reconcile.FindLaterWork(ctx, g.Flow.Goal(), g.local(migrate.File), []driver.Ref{journalAfter(t, "fifth")})

	assert.ErrorIs(t, err, context.Canceled)
}

func TestUnreadableStoreDoesNotHideLaterWorkInTheNext(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	unreadable, longer := g.local(migrate.SQLite), journalAfter(t, "fifth")
	require.NoError(t, os.MkdirAll(unreadable.Path, 0o700))

	later := g.findLaterWork(g.local(migrate.File), unreadable, longer)

	assert.Equal(t, &reconcile.LaterWork{Ref: longer, Commits: 1, After: 4}, later)
}

func TestCommitsPastADamagedRowAreLaterWork(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	longer := journalAfter(t, "fifth", "sixth")
	g.damage(longer, 5)

	later := g.findLaterWork(g.local(migrate.File), longer)

	assert.Equal(t, &reconcile.LaterWork{Ref: longer, Commits: 2, After: 4}, later)
}

func TestDamagedStoreLacksOnlyTheCommitsPastItsLastCursor(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	g.damage(g.local(migrate.File), 2)

	later := g.findLaterWork(g.local(migrate.File), journalAfter(t, "fifth"))

	require.NotNil(t, later)
	assert.Equal(t, 1, later.Commits)
}

func TestWorkAfterACursorCountsOnlyInTheNamedStore(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	journal, err := reconcile.Read(t.Context(), g.Flow.Goal(), g.local(migrate.File))
	require.NoError(t, err)
	find := func(cursor authority.Cursor, identity authority.Identity) *reconcile.LaterWork {
		return reconcile.FindWorkAfter(t.Context(), g.Flow.Goal(), cursor, identity, []driver.Ref{journal.Ref})
	}

	assert.Equal(t, &reconcile.LaterWork{Ref: journal.Ref, Commits: 3, After: 1}, find(1, journal.Ref.Identity))
	assert.Nil(t, find(4, journal.Ref.Identity), "the store ends at the cursor")
	assert.Nil(t, find(1, "file:other"), "the store has another identity")
}

func TestServerIsOutdatedByAnotherCommitAtItsLastCursor_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.bootstrapped(fixture.BakeryState)
	local := g.local(migrate.SQLite)
	backup := g.read(local.Path)
	g.run(storeToServer)
	g.write(local.Path, backup)
	require.Nil(t, g.findLaterWork(s.ref(), local))
	want := &reconcile.LaterWork{Ref: local, Commits: 1, After: 1}

	g.commitTo(local, "here", "", "")
	assert.Equal(t, want, g.findLaterWork(s.ref(), local), "the server is shorter")

	g.commitTo(s.ref(), "there", "", "")
	assert.Equal(t, want, g.findLaterWork(s.ref(), local), "the server is as long")
}

func TestLaterWorkIsFoundInStoresThatCanOnlyBeScanned(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	g.run(moveTo(migrate.SQLite))
	g.commit("here")
	g.hideAbilities(func(driver.Ref) bool { return true })
	base := g.local(migrate.SQLite)

	assert.Nil(t, g.findLaterWork(base, g.retired()), "a prefix")
	assert.NotNil(t, g.findLaterWork(base, journalAfter(t, "there")), "a journal that is as long")
	assert.NotNil(t, g.findLaterWork(base, journalAfter(t, "there", "more")), "a longer journal")
}
