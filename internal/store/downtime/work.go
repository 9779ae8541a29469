package downtime

import (
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/footprint"
)

// The work of a move is counted in hashes, scans and replays of the Goal's newest state, which are timed on this
// machine. The counts of scans are fitted to measurements.

const (
	perLeaseFile   = 300 * time.Microsecond
	perArchivedRow = 100 * time.Microsecond
	perLoadedRow   = time.Millisecond       // into a server, with its events, receipts and checksum
	perMovedRow    = 150 * time.Microsecond // into a server's quarantine
	perStoredByte  = 2 * time.Nanosecond
)

// leaveTime is for fencing the old store, reading its last commit and retiring it.
func (m Move) leaveTime() time.Duration {
	switch m.From {
	case authority.KindFile:
		return m.State.times(4, 28)
	case authority.KindSQLite:
		return m.State.times(2, 14) + 3*m.checkpointTime()
	case authority.KindPostgreSQL:
		return m.State.times(6, 60)
	}
	return m.State.times(20, 30) + time.Duration(m.Leases)*perLeaseFile
}

// enterTime is for writing the last commit to the new store, reading it back and installing the store.
func (m Move) enterTime() time.Duration {
	switch m.To {
	case authority.KindFile:
		return m.State.times(6, 28)
	case authority.KindSQLite:
		return m.State.times(4, 14) + 2*m.checkpointTime()
	case authority.KindPostgreSQL:
		return m.State.times(6, 60)
	}
	return m.State.times(50, 170) + time.Duration(m.Leases)*perLeaseFile
}

// checkpointTime is for verifying the commits since SQLite's last checkpoint.
func (m Move) checkpointTime() time.Duration {
	return time.Duration((m.Commits-1)%footprint.CheckpointInterval+1) * m.State.Replay
}

// historyTime is for the commits that the new store takes, or that are read again, during the downtime.
func (m Move) historyTime() time.Duration {
	total := time.Duration(m.Uncopied) * (perLoadedRow + m.State.times(4, 10))
	if m.ComparesAll {
		total += time.Duration(m.Commits) * m.rereadTime(authority.KindPostgreSQL)
	}
	if m.To != authority.KindFile || m.IsRollback {
		return total
	}
	if m.From == authority.KindLegacy {
		total += time.Duration(m.Commits) * m.rereadTime(authority.KindFile)
	}
	// A cutover replaces the whole journal to add a commit.
	const bytesPerRow = 2000
	journalBytes := m.Commits * (bytesPerRow + m.State.Bytes/footprint.CheckpointInterval)
	return total + m.State.times(4, 20) + time.Duration(journalBytes)*perStoredByte
}

// rereadTime is for reading a commit that was verified before.
func (m Move) rereadTime(from authority.Kind) time.Duration {
	if from == authority.KindPostgreSQL {
		return perArchivedRow + m.State.Replay + m.State.times(0, 5)
	}
	return perArchivedRow + m.State.Replay
}

func (m Move) archiveTime() time.Duration {
	if m.To != authority.KindLegacy {
		return 0
	}
	return time.Duration(m.Commits) * (m.rereadTime(m.From) + m.State.Replay + m.State.Scan/4)
}

func (m Move) quarantineTime() time.Duration {
	if !m.IsRollback || m.From != authority.KindPostgreSQL {
		return 0
	}
	return time.Duration(m.Commits)*perMovedRow + time.Duration(m.StoreBytes)*perStoredByte
}

// agentTime is for a LoopX command that is under way at the freeze. The move waits for it, and that counts against
// the stall limit.
func (m Move) agentTime() time.Duration {
	if m.From == authority.KindLegacy { // writers are stopped
		return 0
	}
	return m.State.times(0, 100)
}
