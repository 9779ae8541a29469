package downtime

import (
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// IsLarge reports whether the separate steps of a move take long enough to announce. It goes by size, so that a
// preview has the same rows on every machine.
func IsLarge(commits, stateBytes int) bool {
	return stateBytes >= 1<<20 || int64(commits)*int64(stateBytes) >= 32<<20
}

// EstimateSteps returns the downtime if import, compare and promote follow a freeze without pauses. Each of them
// verifies the histories anew. copied is the number of commits that were imported before the freeze.
// BenchmarkReferenceSteps compares it with real moves.
func (m Move) EstimateSteps(copied int) time.Duration {
	const commands, readsOfEachStore = 3, 6
	perCommit := commands*m.State.times(5, 4) + readsOfEachStore*(m.rereadTime(m.From)+m.rereadTime(m.To))
	perCopy := m.State.times(1, 1)
	if m.To == authority.KindPostgreSQL {
		perCopy = perLoadedRow + m.State.times(4, 10)
	}
	perCommand := m.fixedTime() + flushes*m.Flush + 2*(m.leaveTime()+m.enterTime()) // a preview and an execution
	return commands*perCommand + time.Duration(m.Commits)*perCommit + time.Duration(max(0, m.Commits-copied))*perCopy
}
