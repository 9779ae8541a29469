package cutover_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// outage silences the connection that carries one round trip of a move's stall.
type outage struct {
	move    serverMove
	trip    int64
	silence pgtest.Silence
	lasting bool // all later requests are lost too, on any connection
}

func (o outage) String() string {
	return fmt.Sprintf("%s, trip %d, silence %d, lasting %t", o.move.name, o.trip, o.silence, o.lasting)
}

// outageResult says how a move ended.
type outageResult struct {
	err     error
	reached bool          // the stall got as far as the outage's round trip
	overrun time.Duration // how long agents were blocked beyond the stall limit
}

// runWithOutage runs the move once.
func runWithOutage(r *rig.RemoteRig, o outage, request request.Request) outageResult {
	var trips atomic.Int64
	var frozenAt time.Time
	commandEnded := make(chan struct{})
	stallEnded := make(chan time.Time, 1)
	network := &pgtest.Network{OnRequest: func() pgtest.Silence {
		if o.lasting && trips.Load() >= o.trip {
			return pgtest.BeforeRequest
		}
		if !isStalled(r) || trips.Add(1) != o.trip {
			return pgtest.NoSilence
		}
		go func() {
			waitUntilWritable(r, commandEnded)
			stallEnded <- time.Now()
		}()
		return o.silence
	}}

	err := tryRunRemotely(r, remoteRun{
		request:      request,
		network:      network,
		beforeFreeze: func() { frozenAt = time.Now() },
	})
	close(commandEnded)

	if trips.Load() < o.trip {
		return outageResult{err: err}
	}
	stall := (<-stallEnded).Sub(frozenAt)
	return outageResult{err: err, reached: true, overrun: stall - request.MaxStall}
}

func waitUntilWritable(r *rig.RemoteRig, giveUp <-chan struct{}) {
	for isStalled(r) {
		select {
		case <-giveUp:
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// assertStallWasBounded fails unless the move let agents write again in time, or could not and says so.
func assertStallWasBounded(r *rig.RemoteRig, move serverMove, result outageResult) {
	r.Helper()
	r.Logf("limit %+.2f s: %v", result.overrun.Seconds(), result.err)
	// A wait that ignores the limit takes longer than this. stall_limit_test.go checks the exact times.
	assert.LessOrEqual(r.T, result.overrun, 10*time.Second, "agents were blocked long beyond the limit")
	reason := failure.AsRefusal(result.err).Reason
	assert.NotEqual(r.T, "timeout", reason, "the command blames --timeout, which was not given")
	if move.entersServer {
		assert.False(r.T, r.IsFrozen(), "the Goal is still frozen, although the undo needs no server")
	}
	if isStalled(r) {
		assert.Equal(r.T, "writers_blocked", reason, "the command does not say that agents are blocked")
		assert.ErrorContains(r.T, result.err, "did not answer", "the command does not give the cause")
		assert.GreaterOrEqual(r.T, result.overrun, time.Second, "the command gave up while there was time")
	}
}

// recoverFromOutage ends the silent sessions, as a network that comes back does, and resumes an unfinished move.
func recoverFromOutage(r *rig.RemoteRig, o outage) {
	r.Helper()
	unfinished := r.ReadManifest().Intent != nil
	if o.lasting || unfinished {
		r.DB.Exec(r.T, `SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity
			WHERE datname = current_database() AND client_addr IS NOT NULL`)
	}
	if !unfinished {
		return
	}
	// Resume may repeat the move with its stall limit, which a busy machine exceeds.
	if _, err := r.TryRun(request.Request{Command: request.CommandResume}); err != nil {
		require.Regexp(r.T, "^stall_|_undone$", failure.AsRefusal(err).Reason, "resume failed: %v", err)
	}
}

// testOutage reports whether the stall has as many round trips as the outage needs.
func testOutage(t *testing.T, o outage) (reached bool) {
	r := rig.NewRemote(t)
	request := o.move.prepare(r.Rig)
	request.MaxStall = time.Second

	result := runWithOutage(r, o, request)
	for !result.reached {
		if result.err == nil {
			return false
		}
		// A busy machine may use up the limit before that round trip.
		require.Regexp(t, "^stall_", failure.AsRefusal(result.err).Reason, "failed before the outage: %v", result.err)
		request.MaxStall *= 2
		result = runWithOutage(r, o, request)
	}

	assertStallWasBounded(r, o.move, result)
	recoverFromOutage(r, o)
	requireLive(r)
	return true
}

func TestSilentConnectionEndsTheStallInTimeOrReportsBlockedWriters_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	if fixture.Long() {
		for _, move := range serverMoves {
			testOutageAtEveryTrip(t, move)
		}
		return
	}

	var running sync.WaitGroup // these cases wait rather than compute, so -parallel should not limit them
	for name, o := range map[string]outage{
		"commit of the tail":       {move: cutoverIntoServer, trip: 3, silence: pgtest.BeforeAnswer, lasting: true},
		"commit of the opening":    {move: cutoverIntoServer, trip: 7, silence: pgtest.BeforeRequest},
		"lock on the head row":     {move: rollbackOutOfServer, trip: 1, silence: pgtest.WithinRequest},
		"commit of the fence":      {move: rollbackOutOfServer, trip: 2, silence: pgtest.BeforeAnswer, lasting: true},
		"commit of the quarantine": {move: rollbackOutOfServer, trip: 9, silence: pgtest.BeforeRequest},
	} {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				reached := testOutage(t, o)
				assert.True(t, reached, "the stall has no round trip %d", o.trip)
			})
		})
	}
	running.Wait()
}

func testOutageAtEveryTrip(t *testing.T, move serverMove) {
	var running sync.WaitGroup
	for _, o := range []outage{
		{move: move, silence: pgtest.BeforeRequest},
		{move: move, silence: pgtest.WithinRequest},
		{move: move, silence: pgtest.BeforeAnswer},
		{move: move, silence: pgtest.BeforeAnswer, lasting: true},
	} {
		running.Go(func() {
			for o.trip = 1; ; o.trip++ {
				reached := false
				t.Run(o.String(), func(t *testing.T) { reached = testOutage(t, o) })
				if !reached {
					return
				}
			}
		})
	}
	running.Wait()
}
