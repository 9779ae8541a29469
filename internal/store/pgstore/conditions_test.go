package pgstore

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func glanceAt(t *testing.T, server Server) (authority.Glance, error) {
	t.Helper()
	return openStore(t, Options{Server: server, Tenant: "t", GoalID: "g"}).Glance(t.Context())
}

func requireCondition(t *testing.T, what string, err error, condition diagnosis.Condition, gone bool, words string) {
	t.Helper()
	if cause := diagnosis.Of(err); cause.Condition != condition || cause.Condition.Gone() != gone || !strings.Contains(cause.Error(), words) {
		t.Errorf("%s: %q (%s) from %v; want %s, gone %t, with %q", what, cause.Error(), cause.Condition, err, condition, gone, words)
	}
}

func TestConditionsOfAServer_Slow(t *testing.T) {
	t.Parallel()
	b, empty := newTestDB(t), pgtest.New(t)
	url := b.URL(b.operator, 0)
	b.Exec(t, "ALTER ROLE "+b.runtime+" CONNECTION LIMIT 0")
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = closed.Close()
	proxy := func(code, message string) string {
		n := &pgtest.Network{OnConnect: func() *pgproto3.ErrorResponse {
			return &pgproto3.ErrorResponse{Severity: "FATAL", Code: code, Message: message + " " + secret}
		}}
		return b.URL(b.operator, n.Start(t, b.Cluster))
	}
	for name, c := range map[string]struct {
		url       string
		condition diagnosis.Condition
		gone      bool
		words     string
	}{
		"stopped":           {b.URL(b.operator, closed.Addr().(*net.TCPAddr).Port), diagnosis.NoAnswer, true, "refused"},
		"dropped":           {strings.Replace(url, "/"+b.Name+"?", "/dropped?", 1), diagnosis.NoDatabase, true, "no such database"},
		"empty":             {empty.URL(b.operator, 0), diagnosis.NoSchema, true, "pg install"},
		"paused project":    {proxy("XX000", "Tenant or user not found"), diagnosis.NoDatabase, true, "paused"},
		"quota":             {proxy("XX000", "Your project has exceeded the data transfer quota."), diagnosis.Suspended, true, "quota"},
		"wrong password":    {strings.Replace(url, b.Password(), "wrong", 1), diagnosis.Login, false, ".pgpass"},
		"pooler's password": {proxy("08P01", "SASL authentication failed"), diagnosis.Login, false, ".pgpass"},
		"empty password":    {proxy("08P01", "empty password returned by client"), diagnosis.Login, false, "password"},
		"pooler's HBA file": {proxy("08P01", "login rejected"), diagnosis.Login, false, "auth_hba_file"},
		"pooler's users":    {proxy("08P01", "no such user"), diagnosis.Login, false, "LOGIN"},
		"no free slot":      {b.URL(b.runtime, 0), diagnosis.Busy, false, "too many"},
		"full pooler":       {proxy("XX000", "Max client connections reached"), diagnosis.Busy, false, "too many"},
		"starting":          {proxy("57P03", "the database system is starting up"), diagnosis.Closed, false, "starting"},
		"no TLS":            {strings.Replace(url, "=disable", "=require", 1), diagnosis.TLS, false, "does not offer TLS"},
		"channel binding":   {url + "&channel_binding=require", diagnosis.TLS, false, "channel_binding"},
		"unknown answer":    {proxy("XX000", "something new"), "", false, ""},
	} {
		_, err := glanceAt(t, Server{DSN: c.url, ConnectWait: 3 * time.Second})
		requireCondition(t, name, err, c.condition, c.gone, c.words)
		requireSilent(t, name, err, secret)
	}
}

func TestConditionsOfTLSAndAStandby_Slow(t *testing.T) {
	t.Parallel()
	primary := pgtest.Own(t)
	b := newTestDBOn(t, primary.Database(t))
	standby := b.On(primary.Standby(t))
	primary.WaitForNobody(t)
	if g, err := glanceAt(t, Server{DSN: standby.URL(b.operator, 0)}); err != nil || !g.Standby {
		t.Errorf("a standby: %+v, %v", g, err)
	}
	s := openStore(t, Options{Server: Server{DSN: standby.URL(b.operator, 0)}, Tenant: "t", GoalID: "g", Mode: ReadWrite})
	_, err := s.Commit(t.Context(), newCommitRequest(authority.Applied{}, "op-1"))
	requireCondition(t, "a commit to a standby", err, diagnosis.ReadOnly, false, "standby")
	_, err = glanceAt(t, Server{DSN: (&pgtest.Database{Cluster: standby.Cluster, Name: "postgres"}).URL(b.operator, 0)})
	requireCondition(t, "a standby that lacks the schema", err, diagnosis.ReadOnly, false, "standby")

	right := primary.UseTLS(t, true)
	other, _ := pgtest.Certificate(t, "other")
	url := b.URL(b.operator, 0)
	_, err = glanceAt(t, Server{DSN: url})
	requireCondition(t, "without TLS", err, diagnosis.TLS, false, "without TLS")
	for _, mode := range []string{"verify-ca", "verify-full"} {
		s = openStore(t, Options{Server: Server{DSN: strings.Replace(url, "=disable", "="+mode+"&sslrootcert="+other, 1)}, Tenant: "t", GoalID: "g"})
		_, err = s.Glance(t.Context())
		requireCondition(t, mode, err, diagnosis.TLS, false, "sslrootcert")
	}
	if err := os.Rename(right, other); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Glance(t.Context()); err != nil {
		t.Errorf("a corrected CA file is not read: %v", err)
	}
}

// A database that wakes keeps the connection waiting, or says that it is starting. Behind a pooler it is the first
// query that waits.
func TestGlanceWaitsForADatabaseThatWakes_Slow(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	const wakes = GlanceWait + 500*time.Millisecond
	var attempts, requests atomic.Int64
	for name, network := range map[string]*pgtest.Network{
		"connection": {OnConnect: func() *pgproto3.ErrorResponse { time.Sleep(wakes); return nil }},
		"starting": {OnConnect: func() *pgproto3.ErrorResponse {
			if attempts.Add(1) > 2 {
				return nil
			}
			return &pgproto3.ErrorResponse{Severity: "FATAL", Code: "57P03"}
		}},
		"query": {OnRequest: func() pgtest.Silence {
			if requests.Add(1) == 4 { // after the three of SCRAM
				time.Sleep(wakes)
			}
			return pgtest.NoSilence
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := glanceAt(t, Server{DSN: b.URL(b.operator, network.Start(t, b.Cluster))}); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestGlanceAtASilentServer(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	var silent atomic.Int64 // so many requests go unanswered
	network := &pgtest.Network{OnRequest: func() pgtest.Silence {
		if silent.Add(-1) >= 0 {
			return pgtest.BeforeRequest
		}
		return pgtest.NoSilence
	}}
	url := b.URL(b.operator, network.Start(t, b.Cluster))
	s := openStore(t, Options{Server: Server{DSN: url}, Tenant: "t", GoalID: "g"})
	for _, lost := range []int64{0, 1} {
		silent.Store(lost)
		if _, err := s.Glance(t.Context()); err != nil {
			t.Fatalf("a connection that went silent while idle is not replaced: %v", err)
		}
	}

	silent.Store(1 << 20)
	hurried, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := s.Glance(hurried)
	requireCondition(t, "the caller's limit", err, diagnosis.Slow, false, "in time")

	s = openStore(t, Options{Server: Server{DSN: url, ConnectWait: 200 * time.Millisecond}, Tenant: "t", GoalID: "g"})
	_, err = s.Glance(t.Context())
	requireReason(t, "silent", err, authority.ClassUnavailable, authority.ReasonReadUnavailable)
	requireCondition(t, "the connection limit", err, diagnosis.NoAnswer, true, "connect_timeout")
	if !s.runner.wasRecentlyUnresponsive() {
		t.Error("the command's next glance would wait again")
	}
}

func TestConnectTimeoutRaisesTheLimit(t *testing.T) {
	for query, want := range map[string]time.Duration{"": 10 * time.Second, "?connect_timeout=45": 45 * time.Second} {
		e := openStore(t, Options{Server: Server{DSN: "postgres://127.0.0.1/db" + query}, Tenant: "t", GoalID: "g"}).runner.endpoint
		if e.connectWait != want || e.config.ConnConfig.ConnectTimeout != want {
			t.Errorf("%q: %s and %s, want %s", query, e.connectWait, e.config.ConnConfig.ConnectTimeout, want)
		}
	}
}

func TestANewConnectionReadsThePasswordAgain(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	file := filepath.Join(t.TempDir(), "pgpass")
	server := Server{DSN: fmt.Sprintf("postgres://%s@127.0.0.1:%d/%s?passfile=%s", b.runtime, b.Port(), b.Name, file)}
	s := openStore(t, Options{Server: server, Tenant: "t", GoalID: "g"})
	db, err := server.Database()
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	db.SetMaxIdleConns(0)
	for _, password := range []string{"first", "second"} {
		b.Exec(t, "ALTER ROLE "+b.runtime+" PASSWORD '"+password+"'",
			"SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = '"+b.runtime+"'")
		_, err := s.Glance(t.Context())
		requireCondition(t, "before the file has "+password, err, diagnosis.Login, false, "password")
		if err := os.WriteFile(file, []byte("*:*:*:*:"+password+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Glance(t.Context()); err != nil {
			t.Errorf("the pool, with %s: %v", password, err)
		}
		if err := db.PingContext(t.Context()); err != nil {
			t.Errorf("the verifier's pool, with %s: %v", password, err)
		}
	}
}

func TestDoctorNeedsNoRole(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	db := pgtest.New(t)
	owner := db.Role(t, "owner")
	db.Exec(t, "ALTER DATABASE "+db.Name+" OWNER TO "+owner)
	server := Server{DSN: db.URL(owner, 0)}
	if found, err := Doctor(t.Context(), server, DoctorOptions{}); err != nil || found.OK() {
		t.Errorf("an empty database: %v, %v", found, err)
	}
	if _, err := Install(t.Context(), server, InstallOptions{Identity: testIdentity}); err != nil {
		t.Fatal(err)
	}
	if found, err := Doctor(t.Context(), server, DoctorOptions{}); err != nil || !found.OK() {
		t.Errorf("one role for everything: %v, %v", found, err)
	}
}
