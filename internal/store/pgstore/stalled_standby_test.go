package pgstore

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// stalledCommit is an agent's second commit to a server whose synchronous standby never answers.
type stalledCommit struct {
	*testDB
	store   *Store
	request authority.CommitRequest
	// interrupt reaches the commit as a signal reaches a move: it ends both its context and its limit.
	interrupt context.CancelFunc
	outcome   chan error
}

// startStalledCommit returns once the server waits for the standby.
func (b *testDB) startStalledCommit(t *testing.T, server Server) *stalledCommit {
	t.Helper()
	server.SettleWait = 2 * time.Second
	c := &stalledCommit{testDB: b, outcome: make(chan error, 1)}
	c.store = openStore(t, Options{Server: server, Tenant: "tenant-a", GoalID: freshGoal(), Mode: ReadWrite})
	c.request = newCommitRequest(commitHistory(t, b.store(t, c.store.GoalID()), 1), "stalled")
	b.StallCommits(t)
	ctx, interrupt := context.WithCancel(t.Context())
	c.interrupt = interrupt
	go func() {
		_, err := c.store.Commit(deadline.With(ctx, ctx), c.request)
		c.outcome <- err
	}()
	b.awaitStalledCommits(t, 1)
	return c
}

func (b *testDB) awaitStalledCommits(t *testing.T, want int) {
	t.Helper()
	require.Eventually(t, func() bool { return b.CountStalledCommits(t) == want }, time.Minute, 50*time.Millisecond,
		"%d commits wait for the standby", want)
}

// checkStaysUnacknowledged also ends the stall, and repeats the commit.
func (c *stalledCommit) checkStaysUnacknowledged(t *testing.T) {
	t.Helper()
	requireReason(t, "the commit", <-c.outcome, authority.ClassAmbiguous, authority.ReasonOutcomeUnknown)
	server := Server{DSN: c.DSN(c.runtime), LockWait: time.Second}
	again := openStore(t, Options{Server: server, Tenant: "tenant-a", GoalID: c.store.GoalID(), Mode: ReadWrite})
	_, err := again.Commit(t.Context(), c.request)
	requireReason(t, "its repetition", err, authority.ClassFailed, authority.ReasonTransactionFailed)
	_, err = again.Receipt(t.Context(), "stalled")
	require.ErrorIs(t, err, authority.ErrMissing, "a receipt that no standby has")
	require.Equal(t, 1, c.CountStalledCommits(t), "the server no longer waits")

	c.WaitForNobody(t)

	_, err = c.testDB.store(t, c.store.GoalID()).Commit(t.Context(), c.request)
	require.ErrorIs(t, err, authority.ErrConflict, "a repetition after the standby's return")
	receipt, err := again.Receipt(t.Context(), "stalled")
	require.NoError(t, err)
	assert.EqualValues(t, 2, receipt.Cursor)
	assert.EqualValues(t, 2, requireAudit(t, again).End.Cursor)
}

func TestNothingEndsTheWaitForASynchronousStandby_Slow(t *testing.T) {
	t.Parallel()
	b := newTestDBOn(t, pgtest.Own(t).Database(t))
	direct := b.URL(b.runtime, 0)

	t.Run("the client's time-out", func(t *testing.T) {
		b.startStalledCommit(t, Server{DSN: direct, CommitWait: 2 * time.Second}).checkStaysUnacknowledged(t)
	})
	t.Run("a signal", func(t *testing.T) {
		c := b.startStalledCommit(t, Server{DSN: direct})
		c.interrupt()
		c.checkStaysUnacknowledged(t)
	})
	t.Run("a broken connection", func(t *testing.T) {
		proxy := pgtest.NewProxy(t, b.Cluster, nil)
		c := b.startStalledCommit(t, Server{DSN: b.URL(b.runtime, proxy.Port())})
		proxy.CutAll()
		c.checkStaysUnacknowledged(t)
	})
	t.Run("a closed pool", func(t *testing.T) {
		pool := new(Pool)
		c := b.startStalledCommit(t, Server{DSN: direct, CommitWait: 2 * time.Second, Pool: pool})
		pool.Close()
		c.checkStaysUnacknowledged(t)
	})
	t.Run("a pooler", func(t *testing.T) {
		pooled := b.URL(b.runtime, b.StartPgBouncer(t, "transaction", b.runtime))
		b.startStalledCommit(t, Server{DSN: pooled, CommitWait: 2 * time.Second}).checkStaysUnacknowledged(t)
	})
	t.Run("the server's time-outs", func(t *testing.T) {
		strict := direct + "&statement_timeout=1500&client_connection_check_interval=100"
		b.startStalledCommit(t, Server{DSN: strict, CommitWait: 3 * time.Second}).checkStaysUnacknowledged(t)
	})
	t.Run("an installation", func(t *testing.T) {
		b.StallCommits(t)
		owner := Server{DSN: b.DSN(pgtest.Admin), CommitWait: time.Second}

		_, err := Install(t.Context(), owner, InstallOptions{Identity: testIdentity})

		requireReason(t, "install", err, authority.ClassAmbiguous, authority.ReasonOutcomeUnknown)
		assert.Never(t, func() bool { return b.CountStalledCommits(t) == 0 }, time.Second, 100*time.Millisecond)
	})
}

// Ending the waiting session makes the commit visible, as a restart of the primary does.
func TestVisibleCommitIsNotAcknowledgedBeforeTheStandbyHasIt_Slow(t *testing.T) {
	t.Parallel()
	b := newTestDBOn(t, pgtest.Own(t).Database(t))
	server := Server{DSN: b.DSN(b.runtime), CommitWait: 5 * time.Second, LockWait: time.Second}
	open := func(goal string, mode Mode) *Store {
		return openStore(t, Options{Server: server, Tenant: "tenant-a", GoalID: goal, Mode: mode})
	}
	const endWaiting = "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
	healthy := open(freshGoal(), ReadWrite)
	_, err := healthy.Commit(t.Context(), newCommitRequest(authority.Applied{}, "answered"))
	require.NoError(t, err)
	c := b.startStalledCommit(t, server)

	b.Exec(t, endWaiting)

	requireReason(t, "the commit", <-c.outcome, authority.ClassAmbiguous, authority.ReasonOutcomeUnknown)
	b.Exec(t, endWaiting)
	_, err = open(c.store.GoalID(), ReadOnly).Receipt(t.Context(), "stalled")
	require.NoError(t, err, "the commit is visible")
	again := open(c.store.GoalID(), ReadWrite)
	_, err = again.Receipt(t.Context(), "stalled")
	requireReason(t, "the receipt", err, authority.ClassUnavailable, authority.ReasonReadUnavailable)
	assert.Contains(t, diagnosis.Of(err).What, "synchronous standby")
	_, err = healthy.Receipt(t.Context(), "answered")
	require.NoError(t, err, "the receipt after an ordinary write waits for nobody")

	b.WaitForNobody(t)

	receipt, err := again.Receipt(t.Context(), "stalled")
	require.NoError(t, err)
	assert.EqualValues(t, 2, receipt.Cursor)
}

func TestWhoeverWaitsBehindAStalledCommitIsSentToTheStandby_Slow(t *testing.T) {
	t.Parallel()
	b := newTestDBOn(t, pgtest.Own(t).Database(t))
	c := b.startStalledCommit(t, Server{DSN: b.DSN(b.runtime)})

	var asking sync.WaitGroup
	// The operator's role cannot see what the agents' session does.
	remedies := map[string]string{b.runtime: diagnosis.RestoreStandby, b.operator: diagnosis.CheckStandby}
	for role, want := range map[string]string{b.runtime: "waiting", b.operator: "perhaps waiting"} {
		s := openStore(t, Options{Server: Server{DSN: b.DSN(role)}, Tenant: "tenant-a", GoalID: c.store.GoalID(),
			Mode: ReadWrite})
		_, obstacles, err := s.CheckWriters(t.Context(), 0)
		require.NoError(t, err)
		require.Len(t, obstacles, 1)
		assert.Equal(t, driver.SynchronousStandby, obstacles[0].Kind)
		assert.Contains(t, obstacles[0].Text, "is "+want+" for a synchronous standby")
		asking.Go(func() {
			_, err := s.Commit(t.Context(), c.request)
			assert.Contains(t, diagnosis.Of(err).What, ", "+want+" for a synchronous standby")
			assert.Equal(t, remedies[role], diagnosis.Of(err).Remedy)
		})
	}
	asking.Wait()

	b.WaitForNobody(t)
	assert.NoError(t, <-c.outcome, "a commit that the standby confirms in time")
}

func TestWritersAreCheckedWithoutPgStatActivity(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	s := b.store(t, freshGoal())
	commitHistory(t, s, 1)
	b.Exec(t, "REVOKE SELECT ON pg_catalog.pg_stat_activity FROM PUBLIC")

	able, obstacles, err := s.Writers(t.Context(), 0)

	require.NoError(t, err)
	assert.Contains(t, able, b.runtime)
	assert.Empty(t, obstacles)
}

func TestAStatementThatIsNoCommitIsStillCancelled(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	s := b.store(t, freshGoal())
	commitHistory(t, s, 1)
	const sleeping = "SELECT count(*)::text FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND usename = $1"
	ctx, cancel := context.WithCancel(t.Context())
	outcome := make(chan error, 1)
	go func() {
		outcome <- s.runner.withRolledBackTx(ctx, streamingTx, func(in *session) error {
			in.queue("SELECT pg_sleep(600)")
			return nil
		})
	}()
	require.Eventually(t, func() bool { return b.Text(t, sleeping, b.operator) == "1" }, time.Minute, pollInterval)

	cancel()

	assert.ErrorIs(t, <-outcome, context.Canceled)
	assert.Eventually(t, func() bool { return b.Text(t, sleeping, b.operator) == "0" }, time.Minute, pollInterval)
}

func TestWriterThatOnlyWaitsIsNotNamedAsTheHolderOfALock(t *testing.T) {
	t.Parallel()
	b := newTestDBInV1(t)
	s := b.store(t, freshGoal())
	commitHistory(t, s, 1)
	waiter, holder := b.Connect(t, pgtest.Admin), b.Connect(t, pgtest.Admin)
	if waiter.PgConn().PID() > holder.PgConn().PID() { // the lowest is named
		waiter, holder = holder, waiter
	}
	const lockHead = "SELECT FROM loopx_control_plane.authority_heads FOR UPDATE"
	_, err := holder.Exec(t.Context(), "BEGIN; "+lockHead)
	require.NoError(t, err)
	waited := make(chan error, 1)
	go func() {
		_, err := waiter.Exec(t.Context(), lockHead)
		waited <- err
	}()
	require.Eventually(t, func() bool {
		return b.Text(t, "SELECT count(*)::text FROM pg_locks WHERE NOT granted AND pid = $1", waiter.PgConn().PID()) == "1"
	}, time.Minute, 10*time.Millisecond)

	_, found, err := s.Writers(t.Context(), 0)

	require.NoError(t, err)
	assert.Equal(t, []string{fmt.Sprintf("session %d holds a lock that writers wait for", holder.PgConn().PID())}, found)
	_, err = holder.Exec(t.Context(), "ROLLBACK")
	require.NoError(t, err)
	require.NoError(t, <-waited)
}
