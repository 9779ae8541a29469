package check

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// mayReplaceLockHolder reports whether a dry run may record itself as the last holder of a Markdown Goal's lock. That
// entry is the evidence for two holds, one about a writer that died and one about an old LoopX. A dry run must
// neither erase nor create such evidence.
func (c Checker) mayReplaceLockHolder() bool {
	last := lockfile.LastHolder(c.Goal.Registration.StateFile)
	switch {
	case last.PID == 0 || last.Own():
		return c.Release.NamesHostInLocks() && !c.acceptedOldRelease()
	case last.ReleasedAt == "":
		return false
	}
	return c.Release.NamesHostInLocks() == (last.Host != "")
}

// acceptedOldRelease reports whether an earlier migration accepted the hold about an old LoopX. That hold is raised
// again until LoopX takes the lock. An unreadable manifest counts as having accepted it.
func (c Checker) acceptedOldRelease() bool {
	accepted := func(snap manifest.Snapshot, err error) bool {
		return err != nil || snap.Manifest != nil &&
			slices.ContainsFunc(snap.Manifest.Accepted, func(a manifest.Accepted) bool { return a.Hold == hold.OldRelease })
	}
	closed, err := c.Goal.Folder.Closed()
	return err != nil || accepted(c.Goal.Folder.Load()) ||
		slices.ContainsFunc(closed, func(id string) bool { return accepted(c.Goal.Folder.LoadClosed(id)) })
}
