package pgstore

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgdial"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// replicatedDB is a database on a primary and its standby.
type replicatedDB struct {
	*testDB
	standby *pgtest.Cluster
}

func TestConnectionsToACluster(t *testing.T) {
	t.Parallel()
	primary := pgtest.Own(t)
	primary.UseTLS(t, false)
	b := replicatedDB{testDB: newTestDBOn(t, primary.Database(t))}
	b.standby = primary.Standby(t)
	primary.WaitForNobody(t)

	t.Run("a list of hosts leads to the primary", b.checkChoiceOfHost)
	t.Run("it is gone only if no host answers", b.checkConditionOfCluster)
	t.Run("a standby does not hide what the other hosts answer", b.checkAnswersOfHosts)
	t.Run("a promotion ends the wait for a hung host", b.checkPromotionEndsWait)
	t.Run("a list of standbys is read with TLS", b.checkStandbysKeepTLS)
	t.Run("a list of hosts adds no round trip to a commit", b.checkRoundTrips)
	t.Run("a pool leaves a standby", b.checkPoolLeavesStandby)
	t.Run("a pool leaves a hung host, and not a slow one", b.checkPoolLeavesHungHost)
}

// listHosts returns a URL whose hosts are ports of the loopback.
func (b replicatedDB) listHosts(query string, ports ...int) string {
	var hosts []string
	for _, port := range ports {
		hosts = append(hosts, fmt.Sprint("127.0.0.1:", port))
	}
	return fmt.Sprintf("postgres://%s:%s@%s/%s?%s", b.operator, b.Password(), strings.Join(hosts, ","), b.Name, query)
}

// startHungHost returns the port of a host that accepts connections and answers nothing.
func (b replicatedDB) startHungHost(t *testing.T) int {
	t.Helper()
	network := &pgtest.Network{OnRequest: func() pgtest.Silence { return pgtest.BeforeRequest }}
	return network.Start(t, b.Cluster)
}

func (b replicatedDB) checkChoiceOfHost(t *testing.T) {
	t.Parallel()
	primary, standby, hung := b.Port(), b.standby.Port(), b.startHungHost(t)
	const readWrite = "target_session_attrs=read-write"
	for name, row := range map[string]struct {
		url         string
		wantStandby bool
	}{
		"a standby comes first":         {b.listHosts("", standby, primary), false},
		"a hung host comes first":       {b.listHosts("", hung, standby, primary), false},
		"a hung host, with read-write":  {b.listHosts(readWrite, hung, standby, primary), false},
		"any takes the first":           {b.listHosts("target_session_attrs=any", standby, primary), true},
		"standby is obeyed":             {b.listHosts("target_session_attrs=standby", primary, standby), true},
		"only a standby answers":        {b.listHosts("connect_timeout=3", hung, standby), true},
		"any waits for a hung host too": {b.listHosts("target_session_attrs=any&connect_timeout=3", hung, primary), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := Server{DSN: row.url}
			if strings.Contains(row.url, "connect_timeout") { // these rows wait it out
				server.ConnectWait = 3 * time.Second
			}
			now, err := glanceAt(t, server)
			require.NoError(t, err)
			assert.Equal(t, row.wantStandby, now.Standby, "whether a standby has answered")
		})
	}
}

func (b replicatedDB) checkConditionOfCluster(t *testing.T) {
	t.Parallel()
	standby, hung := b.standby.Port(), b.startHungHost(t)
	pooler := (&pgtest.Network{OnConnect: func() *pgproto3.ErrorResponse {
		return &pgproto3.ErrorResponse{Severity: "FATAL", Code: "08P01", Message: "server login has been failing"}
	}}).Start(t, b.Cluster)
	const readWrite = "target_session_attrs=read-write"
	wrongPassword := strings.Replace(b.listHosts("", hung, b.Port()), b.Password(), "wrong", 1)
	for name, row := range map[string]struct {
		url  string
		want diagnosis.Condition
	}{
		"a hung host and a standby":     {b.listHosts(readWrite, hung, standby), diagnosis.ReadOnly},
		"a lone pooler and a standby":   {b.listHosts(readWrite, pooler, standby), diagnosis.ReadOnly},
		"a hung host and an unknown CA": {b.listHosts("sslmode=verify-full", hung, b.Port()), diagnosis.TLS},
		"a hung host, a wrong password": {wrongPassword, diagnosis.Login},
		"two hung hosts":                {b.listHosts("", hung, b.startHungHost(t)), diagnosis.NoAnswer},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := glanceAt(t, Server{DSN: row.url, ConnectWait: 3 * time.Second})
			assert.Equal(t, row.want, diagnosis.Of(err).Condition, "the condition after %v", err)
		})
	}
}

// startRefusingHost returns the port of a host that answers each login with an error.
func (b replicatedDB) startRefusingHost(t *testing.T, code, message string) int {
	t.Helper()
	return (&pgtest.Network{OnConnect: func() *pgproto3.ErrorResponse {
		return &pgproto3.ErrorResponse{Severity: "FATAL", Code: code, Message: message}
	}}).Start(t, b.Cluster)
}

func (b replicatedDB) checkAnswersOfHosts(t *testing.T) {
	t.Parallel()
	standby := b.standby.Port()
	full := b.startRefusingHost(t, "53300", "too many connections for role")
	down := b.startRefusingHost(t, "08P01", "server login has been failing")
	for name, row := range map[string]struct {
		ports        []int
		what, remedy string
	}{
		"a refusal":  {[]int{standby, full}, "(host 2: PostgreSQL has too many connections; host 1 is a standby", "close"},
		"no refusal": {[]int{down, standby}, "(host 1 does not answer; host 2 is a standby", "failover"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := Server{DSN: b.listHosts("", row.ports...)}
			s := openStore(t, Options{Server: server, Tenant: "tenant-a", GoalID: freshGoal(), Mode: ReadWrite})
			now, err := s.Glance(t.Context())
			require.NoError(t, err, "the standby serves reads")
			_, committing := s.Commit(t.Context(), newCommitRequest(authority.Applied{}, "first"))
			_, connecting := glanceAt(t, Server{DSN: b.listHosts("target_session_attrs=read-write", row.ports...)})

			for _, err := range []error{diagnosis.StandbyError(now), committing, connecting} {
				assert.Contains(t, diagnosis.Of(err).What, row.what)
				assert.Contains(t, diagnosis.Of(err).Remedy, row.remedy)
				assert.NotContains(t, diagnosis.Of(err).Remedy, "list of all its hosts")
			}
		})
	}
}

func (b replicatedDB) checkPromotionEndsWait(t *testing.T) {
	t.Parallel()
	node := new(pgtest.Network)
	var asked atomic.Int64
	node.OnConnect = func() *pgproto3.ErrorResponse {
		if asked.Add(1) == 2 {
			node.Redirect(b.Cluster)
		}
		return nil
	}
	query := "sslmode=disable&target_session_attrs=primary&connect_timeout=120"

	now, err := glanceAt(t, Server{DSN: b.listHosts(query, b.startHungHost(t), node.Start(t, b.standby))})

	require.NoError(t, err)
	assert.False(t, now.Standby)
}

// With sslmode=prefer, the driver's own choice among hosts would end on the standby's attempt without TLS.
func (b replicatedDB) checkStandbysKeepTLS(t *testing.T) {
	t.Parallel()
	other := new(pgtest.Network).Start(t, b.standby)
	db, err := Server{DSN: b.listHosts("", b.standby.Port(), other)}.Database()
	require.NoError(t, err)
	defer db.Close()

	var isEncrypted bool
	const query = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
	require.NoError(t, db.QueryRowContext(t.Context(), query).Scan(&isEncrypted))

	assert.True(t, isEncrypted)
}

func (b replicatedDB) checkRoundTrips(t *testing.T) {
	t.Parallel()
	primary := new(pgtest.Network)
	server := Server{DSN: b.listHosts("sslmode=disable", b.standby.Port(), primary.Start(t, b.Cluster))}
	s := openStore(t, Options{Server: server, Tenant: "tenant-a", GoalID: freshGoal(), Mode: ReadWrite})
	on := commitHistory(t, s, 1)
	var trips []int64
	for i := range 3 { // on a busy machine, a slow answer makes the store ask why
		primary.Trips.Store(0)
		on = commit(t, s, on, fmt.Sprint("counted-", i))
		trips = append(trips, primary.Trips.Load())
	}

	assert.EqualValues(t, 3, slices.Min(trips))
}

func (b replicatedDB) checkPoolLeavesStandby(t *testing.T) {
	t.Parallel()
	name := new(pgtest.Network)
	server := Server{DSN: b.URL(b.operator, name.Start(t, b.standby))}
	s := openStore(t, Options{Server: server, Tenant: "tenant-a", GoalID: freshGoal(), Mode: ReadWrite})
	now, err := s.Glance(t.Context())
	require.NoError(t, err)
	require.True(t, now.Standby)

	name.Redirect(b.Cluster)

	on := commitHistory(t, s, 1)
	connections := name.Connections.Load()
	commit(t, s, on, "second")
	assert.Equal(t, connections, name.Connections.Load(), "the connection to the primary was not kept")
}

func (b replicatedDB) checkPoolLeavesHungHost(t *testing.T) {
	t.Parallel()
	var isSlow, isHung atomic.Bool
	first := &pgtest.Network{OnRequest: func() pgtest.Silence {
		if isSlow.Swap(false) {
			time.Sleep(2 * pgdial.HungHostDelay)
		}
		if isHung.Load() {
			return pgtest.BeforeRequest
		}
		return pgtest.NoSilence
	}}
	second := new(pgtest.Network)
	server := Server{DSN: b.listHosts("sslmode=disable", first.Start(t, b.Cluster), second.Start(t, b.standby))}
	s := openStore(t, Options{Server: server, Tenant: "tenant-a", GoalID: freshGoal(), Mode: ReadWrite})
	on := commitHistory(t, s, 1)

	isSlow.Store(true)
	on = commit(t, s, on, "slow")
	require.EqualValues(t, 1, s.runner.pool.Stat().NewConnsCount(), "the slow connection was replaced")

	isHung.Store(true)
	second.Redirect(b.Cluster)
	commit(t, s, on, "after the failover")
}

func TestPoolWritesOnceTheDatabaseIsNoLongerReadOnly(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	b.Exec(t, "ALTER ROLE "+b.operator+" SET default_transaction_read_only = on")
	s := b.store(t, freshGoal())
	_, err := s.Glance(t.Context())
	require.NoError(t, err)

	b.Exec(t, "ALTER ROLE "+b.operator+" RESET default_transaction_read_only")

	commitHistory(t, s, 1)
}

func TestSlowLoginStaysWithTheFirstOfTwoWritableHosts(t *testing.T) {
	t.Parallel()
	b := replicatedDB{testDB: newTestDB(t)}
	second := new(pgtest.Network)
	first := &pgtest.Network{OnConnect: func() *pgproto3.ErrorResponse {
		time.Sleep(800 * time.Millisecond)
		return nil
	}}
	url := b.listHosts("sslmode=disable", first.Start(t, b.Cluster), second.Start(t, b.Cluster))

	_, err := glanceAt(t, Server{DSN: url})

	require.NoError(t, err)
	assert.Zero(t, second.Connections.Load(), "logins at the second host")
}

func TestReadOnlyRoleKeepsItsConnectionForAWhile(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	b.Exec(t, "ALTER ROLE "+b.runtime+" SET default_transaction_read_only = on")
	s := openStore(t, Options{Server: Server{DSN: b.DSN(b.runtime)}, Tenant: "tenant-a", GoalID: freshGoal()})
	findWriters := func() []string {
		able, _, err := s.CheckWriters(t.Context(), 0)
		require.NoError(t, err)
		return able
	}
	for range 20 {
		require.Empty(t, findWriters())
	}
	assert.Less(t, s.runner.pool.Stat().NewConnsCount(), int64(5), "logins for 20 transactions")

	b.Exec(t, "ALTER ROLE "+b.runtime+" RESET default_transaction_read_only")
	s.runner.readOnlySince = time.Now().Add(-readOnlyLifetime)

	assert.Equal(t, []string{b.runtime}, findWriters(), "a reader does not notice that the setting was lifted")
}
