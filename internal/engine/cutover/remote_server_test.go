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
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// serverMove is a command that takes a Goal into or out of a server.
type serverMove struct {
	name         string
	entersServer bool
	prepare      func(*rig.Rig) request.Request
}

var (
	cutoverIntoServer = serverMove{
		name:         "cutover in",
		entersServer: true,
		prepare:      func(r *rig.Rig) request.Request { return rig.RequestToServer(r, request.CommandCutover) },
	}
	rollbackOutOfServer = serverMove{
		name: "rollback out",
		prepare: func(r *rig.Rig) request.Request {
			r.MigrateToServer()
			return rig.RollbackRequest()
		},
	}
	cutoverOutOfServer = serverMove{
		name: "cutover out",
		prepare: func(r *rig.Rig) request.Request {
			r.MigrateToServer()
			return rig.RequestToSQLite(request.CommandCutover)
		},
	}
	rollbackIntoServer = serverMove{
		name:         "rollback in",
		entersServer: true,
		prepare: func(r *rig.Rig) request.Request {
			r.MigrateToServer()
			r.MigrateToSQLite()
			return rig.RollbackRequest()
		},
	}
	serverMoves = []serverMove{cutoverIntoServer, rollbackOutOfServer, cutoverOutOfServer, rollbackIntoServer}
)

// writableStore returns the store that the selector and the fence let agents write to, or "" during the stall.
func writableStore(r *rig.RemoteRig) authority.Kind {
	selector := fence.ReadSelector(r.Flow.Place)
	switch {
	case selector.State == fence.SelectorFrozen:
		return ""
	case selector.Selection == nil:
		return authority.KindFile
	case selector.Selection.Provider == authority.KindPostgreSQL && !isServerOpen(r):
		return ""
	default:
		return selector.Selection.Provider
	}
}

func isStalled(r *rig.RemoteRig) bool { return writableStore(r) == "" }

// isServerOpen also runs on the proxy's goroutines, so it must not stop the test.
func isServerOpen(r *rig.RemoteRig) bool {
	ctx := context.WithoutCancel(r.Context()) // the proxy runs until the clean-up
	conn, err := pgx.Connect(ctx, r.DB.DSN(pgtest.Admin))
	if !assert.NoError(r.T, err) {
		return false
	}
	defer conn.Close(ctx)
	var state string
	err = conn.QueryRow(ctx, "SELECT state FROM loopx_control_plane.loopx_migrate_fences").Scan(&state)
	assert.NoError(r.T, err)
	return state == "open"
}

func commitAsAgent(r *rig.RemoteRig) {
	r.Helper()
	name := fmt.Sprint("agent", len(r.Writes))
	r.AppendCommits(writableStore(r), name, 1)
	r.Writes = append(r.Writes, name+"-0")
}

// remoteRun is a command that reaches the server through a proxy, on new connections.
type remoteRun struct {
	request      request.Request
	network      *pgtest.Network
	beforeFreeze func() // optional
}

// tryRunRemotely runs the command. An agent commits just before the freeze, so that there is a tail to copy.
func tryRunRemotely(r *rig.RemoteRig, run remoteRun) error {
	r.Helper()
	stores := stores.Opener{}.Pooled()
	defer stores.Close()
	beforeFreeze := sync.OnceFunc(func() {
		commitAsAgent(r)
		if run.beforeFreeze != nil {
			run.beforeFreeze()
		}
	})
	flow := *r.Flow
	flow.Stores = stores
	flow.Server = r.DB.URL(pgtest.Admin, run.network.Start(r.T, r.DB.Cluster))
	flow.Probes = func(arm authority.Kind) fence.Prober {
		beforeFreeze()
		return r.Flow.Probes(arm)
	}
	operator := &rig.Rig{T: r.T, Flow: &flow, Ops: r.Ops, SkipsRootHash: true}
	r.Ops++

	_, err := operator.TryRun(run.request)
	return err
}

// requireLive fails unless exactly one store takes writes and has every acknowledged commit.
func requireLive(r *rig.RemoteRig) {
	r.Helper()
	kind := writableStore(r)
	r.RequireAuthority(kind)
	commitAsAgent(r)
	live := r.OpenStore(kind, driver.AccessLive)
	for _, operation := range r.Writes {
		_, err := live.Receipt(r.Context(), operation)
		require.NoError(r.T, err, "the acknowledged commit %s is lost", operation)
	}
	require.NoError(r.T, live.Close())
	if kind != authority.KindPostgreSQL {
		require.Error(r.T, r.TryCommit(authority.KindPostgreSQL), "both the %s store and the server take writes", kind)
	}
}

// stallTripCounter is a proxy that counts the round trips during which agents cannot write.
type stallTripCounter struct {
	network pgtest.Network
	trips   atomic.Int64
}

func newStallTripCounter(r *rig.RemoteRig) *stallTripCounter {
	counter := &stallTripCounter{}
	counter.network.OnRequest = func() pgtest.Silence {
		if isStalled(r) {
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
			r := rig.NewRemote(t)
			request := move.prepare(r.Rig)
			request.MaxStall = 5 * time.Minute
			counter := newStallTripCounter(r)

			err := tryRunRemotely(r, remoteRun{request: request, network: &counter.network})

			require.NoError(t, err)
			counter.assertAtMostTenOnOneConnection(t)
			requireLive(r)
		})
	}
}

// Markdown files have no history to pre-copy, so they are copied and compared entirely during the stall.
func TestStallOfAMarkdownCutoverTakesAtMostTenRoundTrips_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	fixture.TolerateBusyMachine(t)
	r := &rig.RemoteRig{Rig: rig.NewMarkdown(t).Rig, DB: pgtest.New(t)}
	r.InstallSchema(r.DB)
	counter := newStallTripCounter(r)
	stores := stores.Opener{}.Pooled()
	defer stores.Close()
	r.Flow.Stores = stores
	r.Flow.Server = r.DB.URL(pgtest.Admin, counter.network.Start(t, r.DB.Cluster))
	request := rig.RequestToServer(r.Rig, request.CommandCutover)
	request.MaxStall = 5 * time.Minute
	request.WritersStopped = true

	r.Run(request)

	counter.assertAtMostTenOnOneConnection(t)
}

func TestRollbackNamesTheSessionThatBlocksIt_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewRemote(t)
	r.MigrateToServer()
	blocker := r.DB.Connect(t, pgtest.Admin)
	lockHead := func() {
		_, err := blocker.Exec(t.Context(), "BEGIN; SELECT 1 FROM loopx_control_plane.authority_heads FOR UPDATE")
		require.NoError(t, err)
	}

	err := tryRunRemotely(r, remoteRun{request: rig.RollbackRequest(), network: &pgtest.Network{}, beforeFreeze: lockHead})

	refusal := failure.AsRefusal(err)
	assert.Equal(t, "lock_timeout", refusal.Reason, "wrong result: %v", err)
	assert.Contains(t, refusal.Sentence, fmt.Sprintf("session %d (", blocker.PgConn().PID()), "the session is not named")
	require.NoError(t, blocker.Close(t.Context()))
	requireLive(r)
}

func TestMovesWorkUnderUnusualDatabaseDefaults_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewRemote(t)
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
		r.DB.Exec(t, "ALTER DATABASE "+r.DB.Name+" SET "+setting)
	}

	r.CutoverToServer()
	r.RequireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v1")

	t.Run("text keeps its encoding", func(t *testing.T) {
		r.In(t).AppendCommits(authority.KindPostgreSQL, "größe", 1)

		found := r.DB.Text(t, `SELECT count(*)::text FROM loopx_control_plane.authority_commits
			WHERE operation_id = 'gr' || chr(246) || chr(223) || 'e-0'`)
		assert.Equal(t, "1", found, "the text was stored in another encoding")
	})

	t.Run("a read-only default is refused before the freeze", func(t *testing.T) {
		r.In(t)
		r.DB.Exec(t, "ALTER DATABASE "+r.DB.Name+" SET default_transaction_read_only = on")

		err := tryRunRemotely(r, remoteRun{
			request:      rig.RollbackRequest(),
			network:      &pgtest.Network{},
			beforeFreeze: func() { assert.Fail(t, "the rollback reached the freeze") },
		})

		assert.ErrorContains(t, err, "default_transaction_read_only", "the setting is not named")
	})

	r.Run(rig.RollbackRequest()) // its connection is older than the read-only default
	r.RequireAuthority(authority.KindFile)
}
