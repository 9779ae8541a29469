//go:build unix

package transfer

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// An export that removes abandoned work holds the folder's lock, and would remove a replacement too.
func TestALockedWorkFolderIsNotReplaced(t *testing.T) {
	work := filepath.Join(t.TempDir(), "work")
	old := filepath.Join(work, "partial")
	if err := os.MkdirAll(old, 0o700); err != nil {
		t.Fatal(err)
	}
	_, _, unlock := tryLockFolder(work)
	if _, err := makeLockedWorkFolder(work, 0); failure.AsRefusal(err).Reason != "lock_timeout" || !pathname.Exists(old) {
		t.Fatalf("while another export holds it: %v", err)
	}
	unlock()
	release, err := makeLockedWorkFolder(work, 0)
	if err != nil || pathname.Exists(old) {
		t.Fatalf("once it is free: %v", err)
	}
	defer release()
	locked, _, unlock := tryLockFolder(work)
	if unlock(); locked {
		t.Error("the new folder is not locked")
	}
}

func TestTheLockOfAReplacedWorkFolderDoesNotCount(t *testing.T) {
	work := t.TempDir()
	dir, err := os.Open(work)
	if err = errors.Join(err, os.Remove(work), os.Mkdir(work, 0o700)); err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if locked, err := tryLockIfStillAt(dir, work); locked || err != nil {
		t.Errorf("locked: %v, %v", locked, err)
	}
}

// Other exports may remove a work folder at any moment between its creation and its lock.
func TestAWorkFolderIsCreatedAgainIfRemovedBeforeItsLock_Slow(t *testing.T) {
	work := filepath.Join(t.TempDir(), "work")
	var otherExport sync.WaitGroup
	t.Cleanup(otherExport.Wait)
	otherExport.Go(func() {
		for t.Context().Err() == nil {
			unused, _, unlock := tryLockFolder(work)
			if unused {
				assert.NoError(t, os.RemoveAll(work))
			}
			unlock()
		}
	})
	for range 5000 {
		release, err := makeLockedWorkFolder(work, time.Minute)
		require.NoError(t, err)
		require.DirExists(t, work)
		release()
	}
}

func TestAMissingDestinationIsNotReportedAsALockedWorkFolder(t *testing.T) {
	_, err := makeLockedWorkFolder(filepath.Join(t.TempDir(), "unmounted", "work"), 0)
	require.ErrorIs(t, err, os.ErrNotExist)
}
