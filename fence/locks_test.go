package fence_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func placeIn(t *testing.T, root, goal string) authority.Place {
	t.Helper()
	place, err := authority.NewPlace(root, goal)
	require.NoError(t, err)
	return place
}

// lockForMarkdown takes the locks for migrating a Goal in Markdown files. They
// include that of the registry, which all Goals of the runtime root share.
func lockForMarkdown(t *testing.T, place authority.Place, wait time.Duration) (*fence.Held, error) {
	return fence.Lock(t.Context(), place, fence.LockRequest{
		Wait:      wait,
		Operation: "test",
		Legacy:    &fence.LegacyLocks{Registry: filepath.Join(place.Root(), "registry.json")},
	})
}

func assertUnlocked(t *testing.T, place authority.Place) {
	t.Helper()
	held, err := fence.Lock(t.Context(), place, fence.LockRequest{Operation: "test"})
	if assert.NoError(t, err, "the writers of %s are blocked", place.GoalID()) {
		assert.NoError(t, held.Release())
	}
}

func TestLockTimesOutWhileAnotherGoalHoldsTheRegistry(t *testing.T) {
	root := t.TempDir()
	shop, blog := placeIn(t, root, "shop"), placeIn(t, root, "blog")
	synctest.Test(t, func(t *testing.T) {
		held, err := lockForMarkdown(t, shop, 0)
		require.NoError(t, err)
		defer func() { assert.NoError(t, held.Release()) }()

		_, err = lockForMarkdown(t, blog, time.Second)

		var busy *lockfile.BusyError
		require.ErrorAs(t, err, &busy)
		assert.Equal(t, "registry.json", busy.Target, "the wrong lock is named")
		assert.Equal(t, time.Second, busy.Waited, "wrong waiting time")
		assertUnlocked(t, blog)
	})
}

// A fleet agent migrates several Goals of one registry at the same time.
func TestLockWaitsForTheRegistryWithoutBlockingWriters(t *testing.T) {
	root := t.TempDir()
	shop, blog := placeIn(t, root, "shop"), placeIn(t, root, "blog")
	synctest.Test(t, func(t *testing.T) {
		first, err := lockForMarkdown(t, shop, 0)
		require.NoError(t, err)
		var waiting sync.WaitGroup
		waiting.Go(func() {
			second, err := lockForMarkdown(t, blog, time.Minute)
			if assert.NoError(t, err, "the second Goal never got the registry") {
				assert.NoError(t, second.Release())
			}
		})
		synctest.Wait()

		assertUnlocked(t, blog)

		assert.NoError(t, first.Release())
		waiting.Wait()
	})
}

const markerSuffix = ".ts-effect.lock"

// Another order could deadlock with LoopX. The fixture has a trace of LoopX
// engaging its own writer fence.
func TestLocksAreTakenInTheSameOrderAsLoopX(t *testing.T) {
	var trace struct {
		Calls [][]string `json:"lock_order"`
	}
	require.NoError(t, json.Unmarshal(fixture.Read(t, "fence", "expected.json"), &trace))
	place := placeIn(t, t.TempDir(), "goal-small")
	var want []string
	for _, call := range trace.Calls {
		if call[0] == "acquire" {
			marker := filepath.Join(place.Root(), strings.TrimPrefix(call[1], "<root>"))
			want = append(want, strings.TrimSuffix(marker, markerSuffix))
		}
	}
	want = append(want, place.Journal()) // LoopX takes this one for a commit

	got := fence.LockTargets(place, filepath.Join(place.Root(), "ACTIVE_GOAL_STATE.md"))

	assert.Equal(t, want, got, "wrong locks, or the wrong order")
}

func TestLockIsRefusedWhileAWriterHoldsAnyOfTheLocks(t *testing.T) {
	place := placeIn(t, t.TempDir(), "shop")
	for _, target := range fence.LockTargets(place, "") {
		t.Run(filepath.Base(target), func(t *testing.T) {
			require.NoError(t, os.MkdirAll(filepath.Dir(target), 0o700))
			writer, err := lockfile.AcquireMarker(t.Context(), target, 0)
			require.NoError(t, err)

			_, err = lockForMarkdown(t, place, 0)

			assert.ErrorAs(t, err, new(*lockfile.BusyError))
			require.NoError(t, writer.Release())
			assertUnlocked(t, place)
		})
	}
}

func TestCheckFailsAfterALockFileIsRemoved(t *testing.T) {
	place := placeIn(t, t.TempDir(), "shop")
	held, err := lockForMarkdown(t, place, 0)
	require.NoError(t, err)
	defer func() { _ = held.Release() }() // may report the lost lock again
	require.NoError(t, held.Check(), "intact locks count as lost")

	require.NoError(t, os.Remove(place.Journal()+markerSuffix))

	assert.Error(t, held.Check(), "the lost lock was not noticed")
}

func TestLockIsRefusedWhileAWriterHoldsOnlyAKernelLock(t *testing.T) {
	place := placeIn(t, t.TempDir(), "shop")
	require.NoError(t, os.MkdirAll(filepath.Dir(place.TodoWriterLock()), 0o700))
	writer, err := lockfile.AcquireKernel(t.Context(), place.TodoWriterLock(), 0, "test")
	require.NoError(t, err)

	_, err = lockForMarkdown(t, place, 0)

	assert.ErrorAs(t, err, new(*lockfile.BusyError))
	require.NoError(t, writer.Release())
	assertUnlocked(t, place)
}
