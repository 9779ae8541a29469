package fence_test

import (
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
)

// Two Markdown Goals of one registry are migrated at the same time, as by the slots of a fleet agent.
func TestLockWaitsForTheRegistryWithoutBlockingWriters(t *testing.T) {
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		lock := func(goal string, wait time.Duration, legacy *fence.LegacyLocks) (*fence.Held, error) {
			place, err := authority.NewPlace(root, goal)
			if err != nil {
				return nil, err
			}
			return fence.Lock(t.Context(), place, fence.LockRequest{Wait: wait, Operation: "test", Legacy: legacy})
		}
		legacy := &fence.LegacyLocks{Registry: filepath.Join(root, "registry.json")}
		first, err := lock("shop", 0, legacy)
		if err != nil {
			t.Fatal(err)
		}
		_, err = lock("blog", time.Second, legacy)
		if busy, is := errors.AsType[*lockfile.BusyError](err); !is || busy.Target != "registry.json" || busy.Waited != time.Second {
			t.Errorf("a registry that stays locked: %v", err)
		}

		second := make(chan error)
		go func() {
			held, err := lock("blog", time.Minute, legacy)
			if err == nil {
				err = held.Release()
			}
			second <- err
		}()
		synctest.Wait()
		writer, err := lock("blog", 0, nil)
		if err != nil {
			t.Errorf("a writer of the waiting Goal: %v", err)
			writer = &fence.Held{}
		}
		if err := errors.Join(writer.Release(), first.Release(), <-second); err != nil {
			t.Error(err)
		}
	})
}
