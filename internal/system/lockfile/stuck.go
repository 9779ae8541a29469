package lockfile

import (
	"os"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// longestWait is the longest that any LoopX writer waits for a lock.
const longestWait = 30 * time.Second

// Cause says why a lock is not being released.
type Cause string

// The causes of a stuck lock.
const (
	Suspended Cause = "suspended" // a signal has stopped the holder
	Abandoned Cause = "abandoned" // left by this program, and its process id is in use again
	Overdue   Cause = "overdue"   // held for longer than any writer waits
	Invisible Cause = "invisible" // the holder is dead, or runs in another PID namespace
	// SuspendedCommand is Suspended for a lock that excludes only other commands of this program.
	SuspendedCommand Cause = "command_suspended"
)

// Stuck is a lock that waiting will probably not free.
type Stuck struct {
	File   string `json:"-"`
	Name   string `json:"file"` // without the private part of the path; set by the caller
	Family Family `json:"family"`
	PID    int    `json:"process"`
	Cause  Cause  `json:"cause"`
}

// FindStuck examines both locks of target. It changes nothing.
func FindStuck(target string) []Stuck {
	var found []Stuck
	if cause, pid := findStuckMarker(target + markerSuffix); cause != "" {
		found = append(found, Stuck{File: target + markerSuffix, Family: Marker, PID: pid, Cause: cause})
	}
	if holder := Running(target); holder.PID != 0 {
		since, err := time.Parse(time.RFC3339, holder.AcquiredAt)
		switch {
		case system.Stopped(holder.PID):
			found = append(found, Stuck{File: target + kernelSuffix, Family: Kernel, PID: holder.PID, Cause: Suspended})
		case err == nil && holder.AgentID != agentID && time.Since(since) > longestWait:
			found = append(found, Stuck{File: target + kernelSuffix, Family: Kernel, PID: holder.PID, Cause: Overdue})
		}
	}
	return found
}

// Unusable returns the path of a lock file of target that acquiring would refuse with ErrUnsafe, or "". It changes
// nothing.
func Unusable(target string) string {
	for _, path := range []string{target + markerSuffix, target + kernelSuffix} {
		info, err := os.Lstat(path)
		if err != nil {
			continue
		}
		if file, known := system.Of(info); !info.Mode().IsRegular() || known && file.Links > 1 && path == target+kernelSuffix {
			return path
		}
	}
	return ""
}

// MarkerOwner returns the process that holds target's marker lock, or 0 if none is seen to run. It changes nothing.
func MarkerOwner(target string) int {
	if state, pid := markerOwner(target + markerSuffix); state == alive {
		return pid
	}
	return 0
}

func findStuckMarker(path string) (Cause, int) {
	seen, err := openMarker(path)
	if err != nil {
		return "", 0
	}
	defer func() { _ = seen.close() }() // the file was only read
	state, pid := seen.ownerLiveness()
	switch {
	case pid == 0 || seen.checkUnchanged() != nil: // released meanwhile
	case state == dead && seen.ownerValid && system.Alive(pid):
		return Abandoned, pid
	case state == alive && system.Stopped(pid):
		return Suspended, pid
	case state == alive && seen.age() > longestWait:
		return Overdue, pid
	case state == invisible && seen.age() > time.Second: // too old for a write that is in progress
		return Invisible, pid
	}
	return "", 0
}
