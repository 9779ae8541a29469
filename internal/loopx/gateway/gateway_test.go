//go:build unix

package gateway

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

const identity = "postgresql:0123456789abcdef0123456789abcdef"

type fields = map[string]any

// rig is a gateway, connected as a runtime role, for the Goal "shop" of the tenant "acme".
type rig struct {
	*testing.T
	db           *pgtest.Database
	role, socket string
	place        authority.Place
}

func newRig(t *testing.T, db *pgtest.Database) *rig {
	t.Helper()
	r := &rig{T: t, db: db, role: db.Role(t, "agents")}
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: db.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: identity, Runtime: []string{r.role}})
	require.NoError(t, err)
	r.place, err = authority.NewPlace(t.TempDir(), "shop")
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(filepath.Dir(r.place.Selector()), 0o700))
	require.NoError(t, fence.Select(r.place, fence.Selection{Provider: authority.KindPostgreSQL, GoalID: "shop", TenantID: "acme", StoreIdentity: identity}))
	r.serve(db.DSN(r.role), time.Minute)
	return r
}

func (r *rig) serve(server string, timeout time.Duration) {
	stores := stores.Opener{}.Pooled()
	r.Cleanup(stores.Close)
	config := Config{Stores: stores, Server: server, Root: r.place.Root(), Timeout: timeout}
	env, stop, err := Start(context.Background(), config, nil)
	require.NoError(r.T, err)
	r.socket = lookupEnv(env, addressVariable)
	r.Cleanup(func() { require.NoError(r.T, stop()) })
}

func (r *rig) dial() (net.Conn, *bufio.Reader) {
	conn, err := net.Dial("unix", r.socket)
	require.NoError(r.T, err)
	r.Cleanup(func() { _ = conn.Close() })
	return conn, bufio.NewReader(conn)
}

func (r *rig) read(in *bufio.Reader) (answer fields) {
	r.Helper()
	line, err := in.ReadBytes('\n')
	require.NoError(r.T, err)
	require.NoError(r.T, json.Unmarshal(line, &answer))
	return answer
}

func (r *rig) send(line string) fields {
	r.Helper()
	conn, in := r.dial()
	r.expect(r.read(in), fields{"status": "ready"})
	_, err := io.WriteString(conn, line+"\n")
	require.NoError(r.T, err)
	return r.read(in)
}

func (r *rig) call(method string, arguments ...fields) fields {
	r.Helper()
	request := fields{"protocol": 1, "method": method, "goal_id": "shop", "tenant_id": "acme", "store_identity": identity}
	for _, more := range arguments {
		maps.Copy(request, more)
	}
	line, err := json.Marshal(request)
	require.NoError(r.T, err)
	return r.send(string(line))
}

func (r *rig) expect(got, want fields) {
	r.Helper()
	for name, value := range want {
		if found, there := got[name]; !there || !reflect.DeepEqual(found, value) {
			r.Errorf("%s is not %v in %v", name, value, got)
		}
	}
}

func (r *rig) expectCommits(want string) {
	r.Helper()
	if got := r.db.Text(r, "SELECT count(*) FROM loopx_control_plane.authority_commits"); got != want {
		r.Errorf("the database has %s commits, want %s", got, want)
	}
}

// commitFields is the nth commit of a history.
func commitFields(n int) fields {
	f := fields{"expected_provider_revision": nil, "operation_id": fmt.Sprint("op-", n), "events": []any{},
		"next_projection": fields{"n": strconv.Itoa(n), "text": "a\n\u2028<é😀>"}, "receipts": []any{fields{"of": strconv.Itoa(n)}}}
	if n > 1 {
		f["expected_provider_revision"] = fmt.Sprint(identity, ":", n-1)
	}
	return f
}

func failedFields(code string) fields { return fields{"status": "failed", "reason_code": code} }

func TestAnswersHaveLoopXsShapes(t *testing.T) {
	t.Parallel()
	r := newRig(t, pgtest.New(t))
	r.expect(r.call("identity"), fields{"status": "available", "store_identity": identity})
	r.expect(r.call("load"), fields{"status": "missing"})
	r.expect(r.call("scan", fields{"limit": 5}), fields{"status": "page", "transactions": []any{}, "next_cursor": nil, "has_more": false})
	r.expect(r.call("commit", commitFields(2)), fields{"conflict_kind": "provider_revision_mismatch", "current_cursor": nil, "current_provider_revision": nil})
	for n := 1; n <= 35; n++ {
		r.expect(r.call("commit", commitFields(n)), fields{"status": "applied", "cursor": strconv.Itoa(n)})
	}
	r.expect(r.call("commit", commitFields(36), fields{"operation_id": "op-3"}), fields{"status": "conflict", "conflict_kind": "operation_id_exists", "current_cursor": "35"})
	r.expect(r.call("load"), fields{"status": "loaded", "head": commitFields(35)["next_projection"], "provider_revision": identity + ":35"})
	r.expect(r.call("receipt", commitFields(3)), fields{"status": "found", "cursor": "3", "receipts": commitFields(3)["receipts"]})
	r.expect(r.call("receipt", commitFields(36)), fields{"status": "missing"})
	for _, limit := range []int{1, 16, 17, 32, 34, 1000} {
		var rows []any
		last := min(1+limit, 35)
		for n := 2; n <= last; n++ {
			rows = append(rows, fields{"cursor": strconv.Itoa(n), "provider_revision": fmt.Sprint(identity, ":", n), "operation_id": commitFields(n)["operation_id"],
				"events": []any{}, "receipts": commitFields(n)["receipts"], "projection": commitFields(n)["next_projection"]})
		}
		r.expect(r.call("scan", fields{"after_cursor": "1", "limit": limit}), fields{"transactions": rows, "next_cursor": strconv.Itoa(last), "has_more": last < 35})
	}
	for _, bad := range []fields{{"limit": 0}, {"limit": 1.5}, {"limit": 1, "after_cursor": "01"}} {
		r.expect(r.call("scan", bad), failedFields("invalid_scan_request"))
	}
}

func TestBadRequestsChangeNothing(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, pgtest.New(t))
	elsewhere, err := authority.NewPlace(t.TempDir(), "shop")
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(filepath.Dir(elsewhere.Selector()), 0o700))
	require.NoError(t, fence.Select(elsewhere, fence.Selection{Provider: authority.KindPostgreSQL, GoalID: "shop", TenantID: "other", StoreIdentity: identity}))
	for code, changes := range map[string][]fields{
		"gateway_goal_not_served":   {{"tenant_id": "other"}, {"tenant_id": "other", "runtime_root": elsewhere.Root()}, {"goal_id": "other"}, {"store_identity": nil}},
		"gateway_request_invalid":   {{"goal_id": "../shop"}, {"protocol": 2}, {"method": "fence"}, {"expected_provider_revision": 7}},
		"gateway_request_too_large": {{"next_projection": fields{"text": strings.Repeat("x", 18<<20)}}},
		"invalid_commit_request":    {{"events": "none"}, {"next_projection": nil}, {"operation_id": 1}},
	} {
		for _, change := range changes {
			r.expect(r.call("commit", commitFields(1), change), failedFields(code))
		}
	}
	r.expect(r.call("commit"), failedFields("invalid_commit_request"))
	for _, line := range []string{"", "[]", "null", `{"protocol":1,`, "{} {}", "\xff", strings.Repeat("[", 1<<20)} {
		r.expect(r.send(line), failedFields("gateway_request_invalid"))
	}
	r.expectCommits("0")
	r.expect(r.call("commit", commitFields(1)), fields{"status": "applied"})
}

func TestMigrationsAreNamed(t *testing.T) {
	t.Parallel()
	r := newRig(t, pgtest.New(t))
	r.call("commit", commitFields(1))
	operator, err := pgstore.Open(pgstore.Options{Server: pgstore.Server{DSN: r.db.DSN(pgtest.Admin)}, Tenant: "acme", GoalID: "shop", Mode: pgstore.ReadWrite})
	require.NoError(t, err)
	defer func() { require.NoError(t, operator.Close()) }()
	require.NoError(t, operator.EngageFence(t.Context(), "loopx-migrate:mig", authority.Applied{Cursor: 1, Revision: identity + ":1"}))
	r.expect(r.call("identity"), failedFields("goal_frozen"))
	r.expect(r.call("commit", commitFields(2)), failedFields("goal_frozen"))
	_, err = operator.SetAside(t.Context(), "loopx-migrate:mig")
	require.NoError(t, err)
	for _, method := range []string{"identity", "load", "receipt", "commit"} {
		r.expect(r.call(method, commitFields(1)), failedFields("goal_left_server"))
	}
	require.NoError(t, fence.Freeze(r.place, fence.Frozen{MigrationID: "mig", FenceID: "fence"}))
	r.expect(r.call("load"), failedFields("goal_frozen"))
	require.NoError(t, fence.Select(r.place, fence.Selection{Provider: authority.KindSQLite, GoalID: "shop", StoreIdentity: "sqlite:0123456789abcdef0123456789abcdef"}))
	r.expect(r.call("load"), failedFields("goal_left_server"))
}

func TestAnUnansweredCommitIsNotRepeated(t *testing.T) {
	t.Parallel()
	r := newRig(t, pgtest.New(t))
	proxy := pgtest.NewProxy(t, r.db.Cluster, func(n int) pgtest.Fate {
		return map[int]pgtest.Fate{1: pgtest.LoseAnswer, 2: pgtest.LoseCommit}[n]
	})
	r.serve(r.db.URL(r.role, proxy.Port()), time.Minute)
	r.expect(r.call("commit", commitFields(1)), fields{"status": "applied"})
	r.expect(r.call("commit", commitFields(2)), fields{"status": "failed"})
	r.expectCommits("1")
	proxy.Close()
	proxy.CutAll()
	r.expect(r.call("commit", commitFields(2)), fields{"status": "failed"})
	answer := r.call("load")
	if answer["status"] != "unavailable" || strings.Contains(fmt.Sprint(answer), r.db.Password()) {
		t.Errorf("without a server: %v", answer)
	}
}

func TestFailover_Slow(t *testing.T) {
	t.Parallel()
	primary := pgtest.Own(t)
	r := newRig(t, &pgtest.Database{Cluster: primary, Name: "postgres"})
	standby := primary.Standby(t)
	r.serve(r.db.EitherDSN(r.role, standby), time.Minute)
	r.expect(r.call("commit", commitFields(1)), fields{"status": "applied"})
	primary.Stop()
	standby.Promote(t)
	r.expect(r.call("receipt", commitFields(1)), fields{"status": "found"})
	r.expect(r.call("commit", commitFields(2)), fields{"status": "applied", "cursor": "2"})
}

func TestConcurrencyAndTimeAreBounded(t *testing.T) {
	t.Parallel()
	r := &rig{T: t}
	r.serve("", time.Minute)
	var served net.Conn
	for range 8 {
		conn, in := r.dial()
		r.expect(r.read(in), fields{"status": "ready"})
		served = conn
	}
	ninth, in := r.dial()
	require.NoError(t, ninth.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	if _, err := in.Peek(1); !os.IsTimeout(err) {
		t.Fatalf("a ninth call does not wait: %v", err)
	}
	require.NoError(t, ninth.SetReadDeadline(time.Time{}))
	require.NoError(t, served.Close())
	r.expect(r.read(in), fields{"status": "ready"})

	r.serve("", 50*time.Millisecond)
	silent, in := r.dial()
	require.NoError(t, silent.SetReadDeadline(time.Now().Add(time.Minute)))
	if _, err := io.ReadAll(in); err != nil {
		t.Errorf("a silent peer stays connected: %v", err)
	}
}

func TestShutdownFinishesAGreetedCall(t *testing.T) {
	t.Parallel()
	r := &rig{T: t, socket: socketPath(t)}
	listener, err := Listen(r.socket)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error)
	go func() { served <- Serve(ctx, listener, Config{Timeout: time.Minute}) }()
	conn, in := r.dial()
	r.read(in)
	cancel()
	select {
	case err := <-served:
		t.Fatalf("Serve returned during a call: %v", err)
	case <-time.After(50 * time.Millisecond):
	}
	_, err = io.WriteString(conn, "{}\n")
	require.NoError(t, err)
	r.expect(r.read(in), failedFields("gateway_request_invalid"))
	require.NoError(t, <-served)
}
