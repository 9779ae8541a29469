package fence

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// beginCutover saves the manifest of a cutover that is about to freeze the Goal.
func beginCutover(t *testing.T, place authority.Place) *manifest.Manifest {
	t.Helper()
	m := &manifest.Manifest{
		SchemaVersion: manifest.SchemaVersion,
		MigrationID:   "mig-1",
		GoalID:        goal,
		Phase:         manifest.PhasePlanned,
		Source:        manifest.Binding{Kind: authority.KindFile, Identity: journalIdentity},
		Target:        manifest.Binding{Kind: authority.KindSQLite, Identity: sqliteIdentity},
		Fence:         &manifest.Fence{ID: "loopx-migrate:mig-1"},
		Intent:        &manifest.Intent{Command: "cutover", OperationID: "op-1"},
	}
	_, err := manifest.Open(place).Save(manifest.Snapshot{}, m)
	require.NoError(t, err)
	return m
}

// suspendedGoal is a Goal whose selector a reader is waiting to open.
type suspendedGoal struct {
	selector   string // its path
	frozenText string
	resume     func(selector []byte)
	read       <-chan string // delivers what the reader got
}

func suspendWithReader(t *testing.T) suspendedGoal {
	t.Helper()
	place := newPlace(t)
	resume, err := Suspend(place, beginCutover(t, place))
	t.Cleanup(func() { resume(nil) })
	require.NoError(t, err)
	read, waits := fixture.ReadWaiting(place.Selector())
	require.True(t, waits, "the reader does not wait")

	selector := ReadSelector(place)
	require.Equal(t, SelectorFrozen, selector.State, "the selector is not frozen: %+v", selector)
	require.Equal(t, "mig-1", selector.Frozen.MigrationID, "wrong migration id")
	return suspendedGoal{place.Selector(), string(selector.Text), resume, read}
}

func TestWaitingReaderGetsTheNextSelector(t *testing.T) {
	s := suspendWithReader(t)
	require.NoError(t, os.Remove(s.selector))

	s.resume([]byte(loopxSelector))

	assert.Equal(t, loopxSelector, <-s.read, "the reader got the wrong selector")
}

func TestResumeDoesNotRewriteASelectorThatWasNotReplaced(t *testing.T) {
	s := suspendWithReader(t)

	s.resume([]byte(loopxSelector))

	assert.Equal(t, s.frozenText, <-s.read, "the frozen selector was overwritten")
}

// A backup that uses hard links can keep the frozen selector under another name.
func TestResumeDoesNotRewriteASelectorThatHasAnotherName(t *testing.T) {
	s := suspendWithReader(t)
	require.NoError(t, os.Rename(s.selector, s.selector+".backup"))

	s.resume([]byte(loopxSelector))

	assert.Equal(t, s.frozenText, <-s.read, "the backup was overwritten")
}

func TestReaderGetsTheFrozenSelectorAfterTheLongestWait(t *testing.T) {
	defer func(d time.Duration) { maxReaderWait = d }(maxReaderWait)
	maxReaderWait = 20 * time.Millisecond
	place := newPlace(t)
	resume, err := Suspend(place, beginCutover(t, place))
	defer resume(nil)
	require.NoError(t, err)

	read, _ := fixture.ReadWaiting(place.Selector())

	select {
	case text := <-read:
		assert.Contains(t, text, FrozenSchema, "the reader got the wrong selector")
	case <-time.After(40 * time.Second): // the kernel itself would break the lease after 45
		t.Error("the reader is still waiting")
	}
}

// A file server can hold a kernel lease too.
func TestForeignLeaseIsNotTakenForAFreeze(t *testing.T) {
	place := newPlace(t)
	beginCutover(t, place)
	text, err := SelectionText(selectionOf(authority.KindFile, journalIdentity))
	require.NoError(t, err)
	lease, err := atomicfile.ReplaceLeased(place.Selector(), 0o600, text)
	defer lease.Release(nil)
	require.NoError(t, err)

	selector := ReadSelector(place)

	assert.Equal(t, SelectorUnreadable, selector.State, "wrong state of the selector")
	assert.Contains(t, selector.Problem, "lease", "the cause is not named")
}
