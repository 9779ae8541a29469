package cutover_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
)

// serverMove is a command that takes a Goal into or out of a server.
type serverMove struct {
	name         string
	entersServer bool
	prepare      func(*rig) cutover.Request
}

var (
	cutoverIntoServer = serverMove{
		name:         "cutover in",
		entersServer: true,
		prepare:      func(r *rig) cutover.Request { return requestToServer(r, cutover.CommandCutover) },
	}
	rollbackOutOfServer = serverMove{
		name: "rollback out",
		prepare: func(r *rig) cutover.Request {
			r.migrateToServer()
			return rollbackRequest()
		},
	}
	cutoverOutOfServer = serverMove{
		name: "cutover out",
		prepare: func(r *rig) cutover.Request {
			r.migrateToServer()
			return requestToSQLite(cutover.CommandCutover)
		},
	}
	rollbackIntoServer = serverMove{
		name:         "rollback in",
		entersServer: true,
		prepare: func(r *rig) cutover.Request {
			r.migrateToServer()
			r.migrateToSQLite()
			return rollbackRequest()
		},
	}
	serverMoves = []serverMove{cutoverIntoServer, rollbackOutOfServer, cutoverOutOfServer, rollbackIntoServer}
)

// writableStore returns the store that the selector and the fence let agents write to, or "" during the stall.
func (r *remoteRig) writableStore() authority.Kind {
	selector := fence.ReadSelector(r.flow.Place)
	switch {
	case selector.State == fence.SelectorFrozen:
		return ""
	case selector.Selection == nil:
		return authority.KindFile
	case selector.Selection.Provider == authority.KindPostgreSQL && !r.isServerOpen():
		return ""
	default:
		return selector.Selection.Provider
	}
}

func (r *remoteRig) isStalled() bool { return r.writableStore() == "" }

// isServerOpen also runs on the proxy's goroutines, so it must not stop the test.
func (r *remoteRig) isServerOpen() bool {
	ctx := context.WithoutCancel(r.Context()) // the proxy runs until the clean-up
	conn, err := pgx.Connect(ctx, r.db.DSN(pgtest.Admin))
	if !assert.NoError(r.T, err) {
		return false
	}
	defer conn.Close(ctx)
	var state string
	err = conn.QueryRow(ctx, "SELECT state FROM loopx_control_plane.loopx_migrate_fences").Scan(&state)
	assert.NoError(r.T, err)
	return state == "open"
}

func (r *remoteRig) commitAsAgent() {
	r.Helper()
	name := fmt.Sprint("agent", len(r.writes))
	r.appendCommits(r.writableStore(), name, 1)
	r.writes = append(r.writes, name+"-0")
}

// remoteRun is a command that reaches the server through a proxy, on new connections.
type remoteRun struct {
	request      cutover.Request
	network      *pgtest.Network
	beforeFreeze func() // optional
}

// tryRunRemotely runs the command. An agent commits just before the freeze, so that there is a tail to copy.
func (r *remoteRig) tryRunRemotely(run remoteRun) error {
	r.Helper()
	stores := store.Opener{}.Pooled()
	defer stores.Close()
	beforeFreeze := sync.OnceFunc(func() {
		r.commitAsAgent()
		if run.beforeFreeze != nil {
			run.beforeFreeze()
		}
	})
	flow := *r.flow
	flow.Stores = stores
	flow.Server = r.db.URL(pgtest.Admin, run.network.Start(r.T, r.db.Cluster))
	flow.Probes = func(arm authority.Kind) fence.Prober {
		beforeFreeze()
		return r.flow.Probes(arm)
	}
	operator := &rig{T: r.T, flow: &flow, ops: r.ops, skipsRootHash: true}
	r.ops++

	_, err := operator.tryRun(run.request)
	return err
}

// requireLive fails unless exactly one store takes writes and has every acknowledged commit.
func (r *remoteRig) requireLive() {
	r.Helper()
	kind := r.writableStore()
	r.requireAuthority(kind)
	r.commitAsAgent()
	live := r.openStore(kind, side.AccessLive)
	for _, operation := range r.writes {
		_, err := live.Receipt(r.Context(), operation)
		require.NoError(r.T, err, "the acknowledged commit %s is lost", operation)
	}
	require.NoError(r.T, live.Close())
	if kind != authority.KindPostgreSQL {
		require.Error(r.T, r.tryCommit(authority.KindPostgreSQL), "both the %s store and the server take writes", kind)
	}
}

// stallTripCounter is a proxy that counts the round trips during which agents cannot write.
type stallTripCounter struct {
	network pgtest.Network
	trips   atomic.Int64
}

func (r *remoteRig) newStallTripCounter() *stallTripCounter {
	counter := &stallTripCounter{}
	counter.network.OnRequest = func() pgtest.Silence {
		if r.isStalled() {
			counter.trips.Add(1)
		}
		return pgtest.NoSilence
	}
	return counter
}

func (c *stallTripCounter) assertAtMostTenOnOneConnection(t *testing.T) {
	t.Helper()
	trips := c.trips.Load()
	t.Logf("%d round trips in the stall", trips)
	assert.Positive(t, trips, "the proxy did not see the stall")
	assert.LessOrEqual(t, trips, int64(10), "too many round trips in the stall")
	assert.Equal(t, int64(1), c.network.Connections.Load(), "wrong number of connections")
}

func TestStallTakesAtMostTenRoundTrips_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	fixture.TolerateBusyMachine(t)
	for _, move := range serverMoves {
		t.Run(move.name, func(t *testing.T) {
			r := newRemoteRig(t)
			request := move.prepare(r.rig)
			request.MaxStall = 5 * time.Minute
			counter := r.newStallTripCounter()

			err := r.tryRunRemotely(remoteRun{request: request, network: &counter.network})

			require.NoError(t, err)
			counter.assertAtMostTenOnOneConnection(t)
			r.requireLive()
		})
	}
}

// Markdown files have no history to pre-copy, so they are copied and compared entirely during the stall.
func TestStallOfAMarkdownCutoverTakesAtMostTenRoundTrips_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	fixture.TolerateBusyMachine(t)
	r := &remoteRig{rig: newMarkdownRig(t).rig, db: pgtest.New(t)}
	r.installSchema(r.db)
	counter := r.newStallTripCounter()
	stores := store.Opener{}.Pooled()
	defer stores.Close()
	r.flow.Stores = stores
	r.flow.Server = r.db.URL(pgtest.Admin, counter.network.Start(t, r.db.Cluster))
	request := requestToServer(r.rig, cutover.CommandCutover)
	request.MaxStall = 5 * time.Minute
	request.WritersStopped = true

	r.run(request)

	counter.assertAtMostTenOnOneConnection(t)
}

func TestRollbackNamesTheSessionThatBlocksIt_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRemoteRig(t)
	r.migrateToServer()
	blocker := r.db.Connect(t, pgtest.Admin)
	lockHead := func() {
		_, err := blocker.Exec(t.Context(), "BEGIN; SELECT 1 FROM loopx_control_plane.authority_heads FOR UPDATE")
		require.NoError(t, err)
	}

	err := r.tryRunRemotely(remoteRun{request: rollbackRequest(), network: &pgtest.Network{}, beforeFreeze: lockHead})

	refusal := hold.AsRefusal(err)
	assert.Equal(t, "lock_timeout", refusal.Reason, "wrong result: %v", err)
	assert.Contains(t, refusal.Sentence, fmt.Sprintf("session %d (", blocker.PgConn().PID()), "the session is not named")
	require.NoError(t, blocker.Close(t.Context()))
	r.requireLive()
}

func TestMovesWorkUnderUnusualDatabaseDefaults_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRemoteRig(t)
	for _, setting := range []string{
		"datestyle = 'SQL, DMY'",
		"intervalstyle = sql_standard",
		"timezone = 'Asia/Kathmandu'",
		"bytea_output = escape",
		"client_encoding = LATIN1",
		"standard_conforming_strings = off",
		"search_path = ''",
		"array_nulls = off",
		"extra_float_digits = -3",
		"default_transaction_isolation = serializable",
		"statement_timeout = '5min'",
	} {
		r.db.Exec(t, "ALTER DATABASE "+r.db.Name+" SET "+setting)
	}

	r.cutoverToServer()
	r.requireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v1")

	t.Run("text keeps its encoding", func(t *testing.T) {
		r.in(t).appendCommits(authority.KindPostgreSQL, "größe", 1)

		found := r.db.Text(t, `SELECT count(*)::text FROM loopx_control_plane.authority_commits
			WHERE operation_id = 'gr' || chr(246) || chr(223) || 'e-0'`)
		assert.Equal(t, "1", found, "the text was stored in another encoding")
	})

	t.Run("a read-only default is refused before the freeze", func(t *testing.T) {
		r.in(t)
		r.db.Exec(t, "ALTER DATABASE "+r.db.Name+" SET default_transaction_read_only = on")

		err := r.tryRunRemotely(remoteRun{
			request:      rollbackRequest(),
			network:      &pgtest.Network{},
			beforeFreeze: func() { assert.Fail(t, "the rollback reached the freeze") },
		})

		assert.ErrorContains(t, err, "default_transaction_read_only", "the setting is not named")
	})

	r.run(rollbackRequest()) // its connection is older than the read-only default
	r.requireAuthority(authority.KindFile)
}
