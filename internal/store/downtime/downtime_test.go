package downtime_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/downtime"
)

const (
	markdown = authority.KindLegacy
	journal  = authority.KindFile
	sqlite   = authority.KindSQLite
	server   = authority.KindPostgreSQL
)

// smallState has 57 Todos, on a slow processor.
var smallState = downtime.StateCost{Bytes: 40_000, Hash: 250 * time.Microsecond, Scan: 100 * time.Microsecond, Replay: 500 * time.Microsecond}

func TestSmallGoalKeepsALimitOfOneSecond(t *testing.T) {
	for _, route := range [][2]authority.Kind{{journal, sqlite}, {sqlite, journal}, {markdown, sqlite}, {journal, server}} {
		move := downtime.Move{From: route[0], To: route[1], Commits: 231, State: smallState, Flush: time.Millisecond}
		assert.Equal(t, time.Second, move.Estimate().Limit, "wrong limit for %v", route)
	}
}

func TestDistantServerRaisesTheLimit(t *testing.T) {
	move := downtime.Move{From: sqlite, To: server, Commits: 1, RoundTrip: 200 * time.Millisecond}
	assert.Equal(t, 5*time.Second, move.Estimate().Limit, "seven round trips need a margin of three")
}

func TestEstimateGrowsWithTheHistoryWhereTheDowntimeDoes(t *testing.T) {
	for _, c := range []struct {
		from, to    authority.Kind
		isRollback  bool
		busy, quiet bool // whether each estimate grows
	}{
		{journal, sqlite, false, false, false},
		{sqlite, journal, true, false, false},
		{markdown, sqlite, false, false, false},
		{sqlite, markdown, true, true, false},
		{server, journal, true, true, true},
		{sqlite, journal, false, true, true},
	} {
		move := downtime.Move{From: c.from, To: c.to, IsRollback: c.isRollback, Commits: 64, State: smallState}
		short := move.Estimate()
		move.Commits = 64_000
		long := move.Estimate()

		assert.Equal(t, c.busy, long.Busy > 2*short.Busy, "with a late commit: %+v", c)
		assert.Equal(t, c.quiet, long.Busy-long.Rewrite > 2*(short.Busy-short.Rewrite), "without one: %+v", c)
		assert.Greater(t, long.Limit, 2*long.Busy, "the limit has no margin: %+v", c)
	}
}
