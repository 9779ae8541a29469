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

// sharesPIDs reports whether all processes that may use a lock file are visible from here. A
// network or virtual-machine file system has users under another kernel.
func sharesPIDs(path string) bool {
	if os.Getenv(NamespaceVariable) == "1" {
		return true
	}
	return onLocalFileSystem(path) && !system.Contained()
}

func onLocalFileSystem(path string) bool {
	network, err := system.Network(filepath.Dir(path))
	return err == nil && network == ""
}

// liveness is what can be proved about the owner of a marker.
type liveness int

const (
	alive     liveness = iota
	dead               // the marker may be removed
	invisible          // no such process here, but it may run elsewhere
)

// ownerLiveness returns the owner's liveness and its process id, as seen from here where possible.
func (s *markerSnapshot) ownerLiveness() (liveness, int) {
	if pid, ours := s.owner.pidFromToken(); ours {
		// The kernel drops the pin when the process ends, whatever its namespace.
		if pinned, err := system.Pinned(s.file.Fd()); pinned || err != nil {
			if listed := system.LockHolder(s.info); listed > 0 {
				pid = listed
			}
			return alive, pid
		}
		if !onLocalFileSystem(s.path) && s.age() < unreadableAge {
			return alive, pid // another kernel's pin may not show here, but its renewals do
		}
		return dead, pid
	}
	if !s.ownerValid {
		// An owner that has not written its marker yet checks it afterwards, so this is safe.
		if s.age() >= unreadableAge {
			return dead, 0
		}
		return alive, 0
	}
	if s.owner.PID <= 0 || s.owner.PID > math.MaxInt32 {
		return dead, 0
	}
	pid := int(s.owner.PID)
	if system.Alive(pid) {
		return alive, pid
	}
	switch nested, complete := system.Nested(pid); {
	case nested != 0:
		return alive, nested
	case os.Getenv(NamespaceVariable) == "1", complete && sharesPIDs(s.path):
		return dead, pid
	}
	return invisible, pid
}

func (s *markerSnapshot) age() time.Duration { return time.Since(s.info.ModTime()) }
