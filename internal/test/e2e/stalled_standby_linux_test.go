package e2e

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// serverMove takes a Goal into or out of PostgreSQL.
type serverMove struct {
	name          string
	earlier       []string // the moves before it
	command, ends string
	// sample is the COMMIT at which the short form stalls. Each of them falls into the downtime.
	sample int64
	// abortsEarly is set if the operator runs abort before the standby is back.
	abortsEarly bool
}

const (
	cutoverIn  = "cutover --to postgres --tenant acme --accept needs_service_runtime --accept rehearsal_missing --reason x"
	cutoverOut = "cutover --to sqlite"
)

var serverMoves = []serverMove{
	{"cutover in", nil, cutoverIn, "postgresql", 4, false},
	{"rollback out", []string{cutoverIn}, "rollback", "file", 2, true},
	{"cutover out", []string{cutoverIn}, cutoverOut, "sqlite", 1, true},
	{"rollback in", []string{cutoverIn, cutoverOut}, "rollback", "postgresql", 1, false},
}

// checkStallAt lets the synchronous standby stall at the move's nth COMMIT, and return when the move has ended. It
// reports whether the move has that many.
func (move serverMove) checkStallAt(t *testing.T, server *pgtest.Cluster, nth int64) (isReached bool) {
	var untilStall atomic.Int64
	proxy := pgtest.NewProxy(t, server, func(int) pgtest.Fate {
		if untilStall.Add(-1) == 0 {
			server.StallCommits(t)
		}
		return pgtest.Deliver
	})
	m := newServerUserOf(t, server.Database(t))
	m.Host = m.With("LOOPX_MIGRATE_POSTGRES=" + m.DB.URL(m.role, proxy.Port()))
	m.RunCLI("pg install --yes").OK(t)
	for _, command := range move.earlier {
		m.RunCLI(command + " --yes").OK(t)
	}
	commits := m.Ask("status").OK(t).Str("facts", "cursor")
	require.NotEmpty(t, commits)
	untilStall.Store(nth)

	stalled := m.Ask(move.command + " --max-stall 10s --yes")

	if untilStall.Swap(0) > 0 {
		stalled.OK(t)
		return false
	}
	last := stalled
	screens := []clitest.Result{stalled, m.RunCLI("status")}
	if stalled.Exit != 0 {
		assert.Contains(t, stalled.Str("remedy")+stalled.Str("next", "need"), "synchronous standby", stalled.String())
		if move.abortsEarly {
			last = m.Ask("abort --yes")
			screens = append(screens, last)
		}
	}
	for _, screen := range screens {
		screen.WantAbsent(t, "pg_terminate_backend", "end its transaction", "end the session")
		screen.WantAbsent(t, "server_lost", "make PostgreSQL reachable")
	}
	assert.NotZero(t, m.DB.CountStalledCommits(t), "the server no longer waits for the standby")

	server.WaitForNobody(t)
	clitest.Await(t, "the commit ends", func() bool { return m.DB.CountStalledCommits(t) == 0 })
	if last.Exit != 0 {
		m.runPrintedCommand(t, last)
	}

	status := m.Ask("status").OK(t)
	assert.Equal(t, true, status.At("facts", "live"), "whether the Goal takes writes\n%s", status)
	if status.Str("facts", "authority", "kind") != move.ends {
		require.NotZero(t, stalled.Exit, "the Goal has not moved")
		m.RunCLI(move.command + " --yes").OK(t)
		status = m.Ask("status").OK(t)
	}
	assert.Equal(t, move.ends, status.Str("facts", "authority", "kind"))
	assert.Equal(t, commits, status.Str("facts", "cursor"))
	return true
}

// runPrintedCommand requires the next step of a failure to finish the move, or to undo it.
func (m ServerUser) runPrintedCommand(t *testing.T, failure clitest.Result) {
	t.Helper()
	result := m.RunJSON(append(failure.Next(t), "--yes")...)
	if !strings.HasSuffix(result.Reason(), "_undone") {
		result.OK(t)
	}
}

func (move serverMove) checkStallAtEveryCommit(t *testing.T, server *pgtest.Cluster) {
	for nth := int64(1); ; nth++ {
		for _, move.abortsEarly = range []bool{true, false} {
			isReached := false
			t.Run(fmt.Sprintf("commit %d, early abort %t", nth, move.abortsEarly), func(t *testing.T) {
				isReached = move.checkStallAt(t, server, nth)
			})
			if !isReached {
				return
			}
		}
	}
}

func TestMoveThatMeetsAStalledStandbyEndsAndLeadsOn_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	var running sync.WaitGroup // these cases wait rather than compute, so -parallel should not limit them
	for _, move := range serverMoves {
		running.Go(func() {
			t.Run(move.name, func(t *testing.T) {
				if fixture.Long() {
					move.checkStallAtEveryCommit(t, pgtest.Own(t))
					return
				}
				assert.True(t, move.checkStallAt(t, pgtest.Own(t), move.sample), "the move has fewer COMMITs")
			})
		})
	}
	running.Wait()
}

func TestHandOverThatMeetsAStalledStandbyIsNotUndoneBeforeItsReturn_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	server := pgtest.Own(t)
	var stallsNext atomic.Bool
	proxy := pgtest.NewProxy(t, server, func(int) pgtest.Fate {
		if stallsNext.Swap(false) {
			server.StallCommits(t)
		}
		return pgtest.Deliver
	})
	m := newServerUserOf(t, server.Database(t))
	m.Host = m.With("LOOPX_MIGRATE_POSTGRES=" + m.DB.URL(m.role, proxy.Port()))
	m.Sh("loopx-migrate pg install --yes && loopx-migrate " + cutoverIn + " --yes")
	stallsNext.Store(true)
	handOver := m.Start("loopx-migrate", "export", "--to", "backup:"+m.Home, "--hand-over", "--yes")
	clitest.Await(t, "the fence waits for the standby", func() bool {
		return m.DB.CountStalledCommits(t) == 1 || handOver.HasEnded()
	})
	require.False(t, handOver.HasEnded(), "the hand-over has met no stall: %s", handOver.Stdout())
	handOver.Kill()

	early := m.Ask("abort --yes")

	require.NotZero(t, early.Exit, "the fence takes effect after this abort\n%s", early)
	server.WaitForNobody(t)
	m.runPrintedCommand(t, early)
	m.RunCLI("status").Want(t, 0, "LIVE on PostgreSQL")
}
