package lockfile_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

func TestOurDeadMarkerIsClearedWhoeverHasItsProcessID(t *testing.T) {
	target := filepath.Join(t.TempDir(), "t")
	writeAgedFile(t, target+marker, fmt.Sprintf(`{"pid":%d,"token":"loopx-migrate:%[1]d:x"}`, os.Getpid()), 0)
	if stuck := lockfile.FindStuck(target); len(stuck) != 1 || stuck[0].Cause != lockfile.Abandoned {
		t.Errorf("stuck locks: %v", stuck)
	}
	lock, err := acquire(lockfile.Marker, target, 0)
	require.NoError(t, err)
	if stuck := lockfile.FindStuck(target); len(stuck) != 0 {
		t.Errorf("a live lock is called stuck: %v", stuck)
	}
	require.NoError(t, lock.Release())
}

func TestMarkerAndClaimAreRenewed(t *testing.T) {
	t.Parallel()
	target := filepath.Join(t.TempDir(), "t")
	lock, err := acquire(lockfile.Marker, target, 0)
	require.NoError(t, err)
	files, err := filepath.Glob(target + "*")
	if err != nil || len(files) != 2 {
		t.Fatalf("files %v: %v", files, err)
	}
	for _, file := range files {
		require.NoError(t, os.Chtimes(file, time.Time{}, time.Unix(1, 0)))
		for deadline := time.Now().Add(time.Minute); ; <-time.After(10 * time.Millisecond) {
			if info, err := os.Stat(file); err == nil && time.Since(info.ModTime()) < 10*time.Second {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("LoopX would take %s for abandoned", file)
			}
		}
	}
	require.NoError(t, lock.Release())
}

func TestCheckNoticesARemovedLock(t *testing.T) {
	for family, suffix := range map[lockfile.Family]string{lockfile.Marker: marker, lockfile.Kernel: ".lock"} {
		target := filepath.Join(t.TempDir(), "t")
		lock, err := acquire(family, target, 0)
		require.NoError(t, err)
		require.NoError(t, lock.Check())
		require.NoError(t, os.Remove(target+suffix))
		if err := lock.Check(); !errors.Is(err, lockfile.ErrLost) {
			t.Errorf("%s: %v", family, err)
		}
		_ = lock.Release() // it is lost
	}
}

func TestMarkerOfALiveProcessIsStaleOnlyWithItsAbandonmentNotice(t *testing.T) {
	const (
		notice      = ".abandoned.ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad" // SHA-256 of abc
		otherNotice = ".abandoned.e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
		claim       = ".claim.ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
	)
	target := filepath.Join(t.TempDir(), "t")
	liveOwner := fmt.Sprintf(`{"pid":%d,"token":"abc"}`, os.Getpid())
	writeAgedFile(t, target+marker, liveOwner, 0)

	writeAgedFile(t, target+marker+otherNotice, "", 0)
	_, err := acquire(lockfile.Marker, target, 0)
	require.Error(t, err, "the notice for another token freed the lock")

	writeAgedFile(t, target+marker+notice, "", 0)
	writeAgedFile(t, target+marker+claim, liveOwner, 0)
	_, err = acquire(lockfile.Marker, target, 0)
	require.Error(t, err, "the lock was taken although a writer still has its claim")

	require.NoError(t, os.Remove(target+marker+claim))
	require.Empty(t, lockfile.FindStuck(target), "a lock that LoopX takes over is called stuck")
	lock, err := acquire(lockfile.Marker, target, 0)
	require.NoError(t, err)
	require.NoError(t, lock.Release())
	require.NoFileExists(t, target+marker+notice)
}
