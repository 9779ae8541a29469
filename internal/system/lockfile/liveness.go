package lockfile

import (
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// NamespaceVariable, set to 1, declares that every LoopX process of the Goal runs in this process's
// PID namespace or below it.
const NamespaceVariable = "LOOPX_MIGRATE_SHARED_PIDS"

// canSeeAllLockUsers reports whether all processes that may use a lock file are visible from here. That is
// false on a network or virtual-machine file system, which processes under another kernel may use.
func canSeeAllLockUsers(path string) bool {
	if os.Getenv(NamespaceVariable) == "1" {
		return true
	}
	return onLocalFileSystem(path) && !system.Contained()
}

func onLocalFileSystem(path string) bool {
	network, err := system.Network(filepath.Dir(path))
	return err == nil && network == ""
}

// liveness says whether the owner of a marker is known to be running.
type liveness int

const (
	alive     liveness = iota
	dead               // the marker may be removed
	invisible          // no such process here, but it may run elsewhere
)

// ownerLiveness returns the liveness of the marker's owner and its process id, translated into this PID namespace
// where possible.
func (s *markerSnapshot) ownerLiveness() (liveness, int) {
	if pid, ours := s.owner.pidFromToken(); ours {
		// This program pins its markers (system.TryPin), and the kernel drops the pin when the owner ends,
		// whatever its namespace.
		if pinned, err := system.Pinned(s.file.Fd()); pinned || err != nil {
			if listed := system.LockHolder(s.info); listed > 0 {
				pid = listed
			}
			return alive, pid
		}
		if !onLocalFileSystem(s.path) && s.age() < unreadableAge {
			return alive, pid // a pin taken on another host may be invisible, but the marker was renewed recently
		}
		return dead, pid
	}
	if !s.ownerValid {
		// Removing an old marker without an owner is safe: a slow owner checks its marker after writing it.
		if s.age() >= unreadableAge {
			return dead, 0
		}
		return alive, 0
	}
	if s.hasAbandonmentNotice() || s.owner.PID <= 0 || s.owner.PID > math.MaxInt32 {
		return dead, 0
	}
	pid := int(s.owner.PID)
	if system.Alive(pid) {
		return alive, pid
	}
	switch nested, complete := system.Nested(pid); {
	case nested != 0:
		return alive, nested
	case os.Getenv(NamespaceVariable) == "1", complete && canSeeAllLockUsers(s.path):
		return dead, pid
	}
	return invisible, pid
}

// hasAbandonmentNotice reports whether the owner has given the lock up. From 2.4.3, a LoopX process that fails to
// remove its marker leaves such a notice, and may go on running.
func (s *markerSnapshot) hasAbandonmentNotice() bool {
	notice, err := os.Stat(s.abandonmentNoticePath())
	return err == nil && notice.Mode().IsRegular()
}

func (s *markerSnapshot) age() time.Duration { return time.Since(s.info.ModTime()) }
