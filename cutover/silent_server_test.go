package cutover_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
)

// serverMove is a command that takes a Goal into or out of a server.
type serverMove struct {
	name    string
	prepare func(*rig) cutover.Request
}

var serverMoves = []serverMove{
	{"cutover in", func(r *rig) cutover.Request { return requestToServer(r, cutover.CommandCutover) }},
	{"rollback out", func(r *rig) cutover.Request { r.migrateToServer(); return rollbackRequest() }},
	{"cutover out", func(r *rig) cutover.Request {
		r.migrateToServer()
		return cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindSQLite}}
	}},
	{"rollback in", func(r *rig) cutover.Request { r.migrateToServer(); r.migrateToSQLite(); return rollbackRequest() }},
}

// writable is the store that selector and fence let agents write to, empty during the stall.
func (r *remoteRig) writable() authority.Kind {
	switch v := fence.ReadSelector(r.flow.Place); {
	case v.State == fence.SelectorFrozen:
		return ""
	case v.Selection == nil:
		return authority.KindFile
	case v.Selection.Provider == authority.KindPostgreSQL && r.db.Text(r.T, "SELECT state FROM loopx_control_plane.loopx_migrate_fences") != "open":
		return ""
	default:
		return v.Selection.Provider
	}
}

func (r *remoteRig) agentWrites() {
	name := fmt.Sprint("agent", len(r.writes))
	r.appendCommits(r.writable(), name, 1)
	r.writes = append(r.writes, name+"-0")
}

// runThroughNetwork executes a command through a network. An agent commits just before the freeze, and then atFreeze is called.
func (r *remoteRig) runThroughNetwork(network *pgtest.Network, request cutover.Request, atFreeze func()) error {
	pooled := store.Opener{}.Pooled()
	defer pooled.Close()
	flow := *r.flow
	flow.Stores, flow.Server = pooled, r.db.URL(pgtest.Admin, network.Start(r.T, r.db.Cluster))
	once := sync.OnceFunc(func() { r.agentWrites(); atFreeze() })
	flow.Probes = func(arm authority.Kind) fence.Prober {
		once()
		return r.flow.Probes(arm)
	}
	operator := &rig{T: r.T, flow: &flow, ops: r.ops, hasConcurrentWriter: true}
	r.ops++
	_, err := operator.tryRun(request)
	return err
}

// requireLive fails unless exactly one store takes writes and has every acknowledged commit.
func (r *remoteRig) requireLive() {
	r.Helper()
	kind := r.writable()
	r.requireAuthority(kind)
	r.agentWrites()
	live := r.openStore(kind, side.AccessLive)
	for _, operation := range r.writes {
		_, err := live.Receipt(r.Context(), operation)
		require.NoError(r.T, err)
	}
	require.NoError(r.T, live.Close())
	if kind != authority.KindPostgreSQL && r.tryCommit(authority.KindPostgreSQL) == nil {
		r.Errorf("both %s and the server take writes", kind)
	}
}

func (r *remoteRig) countingStall(trips *atomic.Int64) *pgtest.Network {
	return &pgtest.Network{OnRequest: func() pgtest.Silence {
		if r.writable() == "" {
			trips.Add(1)
		}
		return pgtest.NoSilence
	}}
}

func TestRoundTripsInTheStall_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, move := range serverMoves {
		t.Run(move.name, func(t *testing.T) {
			r := newRemoteRig(t)
			request := move.prepare(r.rig)
			request.MaxStall = time.Minute
			var trips atomic.Int64
			network := r.countingStall(&trips)
			require.NoError(t, r.runThroughNetwork(network, request, func() {}))
			const most = 10
			t.Logf("%d round trips in the stall", trips.Load())
			if trips.Load() == 0 || trips.Load() > most || network.Connections.Load() != 1 {
				t.Errorf("%d round trips in the stall, want at most %d; %d connections, want 1", trips.Load(), most, network.Connections.Load())
			}
			r.requireLive()
		})
	}
}

// Markdown files have no history to pre-copy, so they are copied and compared entirely during the
// downtime.
func TestRoundTripsInTheStallFromMarkdown_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := &remoteRig{rig: newMarkdownRig(t).rig, db: pgtest.New(t)}
	r.installSchema(r.db)
	var trips atomic.Int64
	network := r.countingStall(&trips)
	pooled := store.Opener{}.Pooled()
	defer pooled.Close()
	r.flow.Stores, r.flow.Server = pooled, r.db.URL(pgtest.Admin, network.Start(t, r.db.Cluster))
	request := requestToServer(r.rig, cutover.CommandCutover)
	request.MaxStall, request.WritersStopped = time.Minute, true
	r.run(request)
	t.Logf("%d round trips in the stall", trips.Load())
	if trips.Load() == 0 || trips.Load() > 10 || network.Connections.Load() != 1 {
		t.Errorf("%d round trips in the stall on %d connections", trips.Load(), network.Connections.Load())
	}
}

// outage silences the connection that carries one round trip of the stall, or all from then on.
type outage struct {
	move serverMove
	trip int64
	how  pgtest.Silence
	all  bool
}

func (o outage) String() string {
	return fmt.Sprintf("%s, trip %d, silence %d, all %t", o.move.name, o.trip, o.how, o.all)
}

// try reports whether the stall has that many round trips.
func (o outage) try(t *testing.T) (reached bool) {
	r := newRemoteRig(t)
	request := o.move.prepare(r.rig)
	var trips atomic.Int64
	var frozenAt time.Time
	var err error
	blocked := make(chan time.Time, 1) // until when
	// A busy machine may use up the limit before that round trip.
	for request.MaxStall = time.Second; ; request.MaxStall *= 2 {
		trips.Store(0)
		ended := make(chan struct{})
		network := &pgtest.Network{OnRequest: func() pgtest.Silence {
			if o.all && trips.Load() >= o.trip {
				return pgtest.BeforeRequest
			}
			if r.writable() != "" || trips.Add(1) != o.trip {
				return pgtest.NoSilence
			}
			go func() { blocked <- r.thawed(ended) }()
			return o.how
		}}
		err = r.runThroughNetwork(network, request, func() { frozenAt = time.Now() })
		close(ended)
		if trips.Load() >= o.trip {
			break
		}
		if err == nil {
			return false
		}
		if !strings.HasPrefix(hold.AsRefusal(err).Reason, "stall_") {
			t.Fatal(err)
		}
	}
	over := (<-blocked).Sub(frozenAt) - request.MaxStall
	t.Logf("limit %+.2f s: %v", over.Seconds(), err)
	if over > 10*time.Second { // any wait that misses the deadline takes longer; stall_limit_test.go has the exact times
		t.Errorf("writers were blocked for %s beyond the limit", over)
	}
	if r.writable() == "" && (hold.AsRefusal(err).Reason != "writers_blocked" || !strings.Contains(err.Error(), "did not answer")) {
		t.Errorf("writers are blocked, and the command says %v", err)
	}
	if err != nil && hold.AsRefusal(err).Reason == "timeout" {
		t.Errorf("no --timeout was given: %v", err)
	}
	local := strings.HasSuffix(o.move.name, " in") && fence.ReadSelector(r.flow.Place).State == fence.SelectorFrozen
	if local || r.writable() == "" && over < time.Second {
		t.Errorf("writers are blocked, although there was time or no server was needed: %v", err)
	}
	if o.all || r.readManifest().Intent != nil { // the network comes back, and the server learns that the old connections are gone
		r.db.Exec(t, "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE datname = current_database() AND client_addr IS NOT NULL")
	}
	if r.readManifest().Intent != nil {
		// resume may repeat the move with its limit, which a busy machine exceeds. The Goal must be live all the same.
		if _, err := r.tryRun(cutover.Request{Command: cutover.CommandResume}); err != nil {
			if why := hold.AsRefusal(err).Reason; !strings.HasSuffix(why, "_undone") && !strings.HasPrefix(why, "stall_") {
				t.Fatal(err)
			}
		}
	}
	r.requireLive()
	return true
}

// thawed is when agents can write again, or the command has ended.
func (r *remoteRig) thawed(ended <-chan struct{}) time.Time {
	for r.writable() == "" {
		select {
		case <-ended:
			return time.Now()
		case <-time.After(100 * time.Millisecond):
		}
	}
	return time.Now()
}

func TestSilentConnectionInTheStall_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	var waiting sync.WaitGroup // these cases wait rather than compute, so -parallel should not limit them
	defer waiting.Wait()
	if !fixture.Long() {
		in, out := serverMoves[0], serverMoves[1]
		for _, o := range []outage{
			{in, 3, pgtest.BeforeAnswer, true},    // COMMIT of the tail
			{in, 7, pgtest.BeforeRequest, false},  // COMMIT of the opening, after publication
			{out, 1, pgtest.WithinRequest, false}, // the head row is locked
			{out, 2, pgtest.BeforeAnswer, true},   // COMMIT of the fence
			{out, 9, pgtest.BeforeRequest, false}, // COMMIT of the quarantine
		} {
			waiting.Go(func() {
				t.Run(o.String(), func(t *testing.T) {
					if !o.try(t) {
						t.Error("the stall has no such round trip")
					}
				})
			})
		}
		return
	}
	for _, move := range serverMoves {
		for _, o := range []outage{{how: pgtest.BeforeRequest}, {how: pgtest.WithinRequest}, {how: pgtest.BeforeAnswer}, {how: pgtest.BeforeAnswer, all: true}} {
			waiting.Go(func() {
				for more := true; more; {
					o.move, o.trip, more = move, o.trip+1, false
					t.Run(o.String(), func(t *testing.T) { more = o.try(t) })
				}
			})
		}
		waiting.Wait()
	}
}

func TestRollbackNamesTheSessionThatBlocksIt_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRemoteRig(t)
	r.migrateToServer()
	holder := r.db.Connect(t, pgtest.Admin)
	err := r.runThroughNetwork(&pgtest.Network{}, rollbackRequest(), func() {
		_, err := holder.Exec(t.Context(), "BEGIN; SELECT 1 FROM loopx_control_plane.authority_heads FOR UPDATE")
		require.NoError(t, err)
	})
	if why := hold.AsRefusal(err); why.Reason != "lock_timeout" || !strings.Contains(why.Sentence, fmt.Sprintf("session %d (", holder.PgConn().PID())) {
		t.Errorf("session %d holds the head, and the rollback says %v", holder.PgConn().PID(), err)
	}
	require.NoError(t, holder.Close(t.Context()))
	r.requireLive()
}

func TestDatabaseDefaultsDoNotMatter_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRemoteRig(t)
	for _, setting := range []string{"datestyle = 'SQL, DMY'", "intervalstyle = sql_standard", "timezone = 'Asia/Kathmandu'", "bytea_output = escape",
		"client_encoding = LATIN1", "standard_conforming_strings = off", "search_path = ''", "array_nulls = off", "extra_float_digits = -3",
		"default_transaction_isolation = serializable", "statement_timeout = '5min'"} {
		r.db.Exec(t, "ALTER DATABASE "+r.db.Name+" SET "+setting)
	}
	request := requestToServer(r.rig, cutover.CommandCutover)
	request.MaxStall = time.Minute
	r.run(request)
	r.requireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v1")
	r.appendCommits(authority.KindPostgreSQL, "größe", 1)
	if n := r.db.Text(t, `SELECT count(*)::text FROM loopx_control_plane.authority_commits WHERE operation_id = 'gr' || chr(246) || chr(223) || 'e-0'`); n != "1" {
		t.Error("text was stored in another encoding")
	}

	r.db.Exec(t, "ALTER DATABASE "+r.db.Name+" SET default_transaction_read_only = on")
	frozen := false
	if err := r.runThroughNetwork(&pgtest.Network{}, rollbackRequest(), func() { frozen = true }); frozen || !strings.Contains(fmt.Sprint(err), "default_transaction_read_only") {
		t.Errorf("a read-only database: frozen %t, %v", frozen, err)
	}
	r.run(rollbackRequest()) // on the connection from before
	r.requireAuthority(authority.KindFile)
}
