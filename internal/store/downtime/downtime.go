// Package downtime estimates for how long a move freezes a Goal. The preview, the default stall limit, the refusal
// before the freeze and the advised retry all use this model. BenchmarkReferenceDowntime compares it with real moves.
package downtime

import (
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// ReaderPatience is the longest stall limit that is safely below the 8 s for which readers can be kept waiting.
const ReaderPatience = 7 * time.Second

// Move describes a cutover or a rollback.
type Move struct {
	// From takes writes before the move, and To afterwards.
	From, To   authority.Kind
	IsRollback bool
	Commits    int
	// Uncopied is the number of commits that cannot be copied before the freeze.
	Uncopied int
	// ComparesAll says that both histories are compared during the downtime.
	ComparesAll bool
	// StoreBytes is the size of the old store.
	StoreBytes int64
	Leases     int
	// StartsLoopX says that a LoopX command tests the freeze.
	StartsLoopX bool

	State     StateCost
	Flush     time.Duration // one flush of the Goal's disk
	RoundTrip time.Duration // to PostgreSQL
}

// Estimate is the expected downtime of a move.
type Estimate struct {
	// Busy assumes that an agent commits between the copy and the freeze.
	Busy time.Duration
	// Rewrite is the part of Busy in which a rollback to Markdown files writes its archive again for that commit.
	Rewrite time.Duration
	// Silent is the part of Busy in which a server runs one statement, and so cannot report progress.
	Silent time.Duration
	// Flushes is the part of Busy that is spent on the disk's flushes.
	Flushes time.Duration
	// Limit is a stall limit with room for the move.
	Limit time.Duration
}

const (
	switchTime = 40 * time.Millisecond // the locks and the simulated test write
	loopXStart = 500 * time.Millisecond

	flushes = 18
	// A cutover from Markdown files needs more round trips, because it compares during the downtime.
	roundTrips, markdownRoundTrips = 7, 10
)

// LimitFor returns a stall limit with a margin for a downtime. It is in whole seconds, so that repeated previews of a
// small Goal give the same plan.
func LimitFor(downtime time.Duration) time.Duration {
	const margin = 3
	return time.Second + (margin * downtime).Truncate(time.Second)
}

// Estimate returns the move's expected downtime.
func (m Move) Estimate() Estimate {
	e := Estimate{Rewrite: m.archiveTime(), Silent: m.quarantineTime(), Flushes: flushes * m.Flush}
	e.Busy = m.fixedTime() + e.Flushes + m.leaveTime() + m.enterTime() + m.historyTime() + e.Rewrite + e.Silent
	e.Limit = LimitFor(e.Busy + m.agentTime())
	return e
}

func (m Move) fixedTime() time.Duration {
	total := switchTime + roundTrips*m.RoundTrip
	if m.From == authority.KindLegacy {
		total = switchTime + markdownRoundTrips*m.RoundTrip
	}
	if m.StartsLoopX {
		total += loopXStart
	}
	return total
}
