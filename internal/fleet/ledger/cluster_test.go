package ledger_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestEveryConnectionPassesAHungFirstHost(t *testing.T) {
	site := ledgertest.New(t, "north")
	role, password := site.Role(ledgertest.Operator), site.DB.Password()
	hung := &pgtest.Network{OnRequest: func() pgtest.Silence { return pgtest.BeforeRequest }}
	hosts := fmt.Sprintf("127.0.0.1:%d,127.0.0.1:%d", hung.Start(t, site.DB.Cluster), site.DB.Port())

	l, err := ledger.Open(t.Context(), fmt.Sprintf("postgres://%s:%s@%s/%s", role, password, hosts, site.DB.Name))
	require.NoError(t, err, "the pool")
	defer l.Close()

	claim, err := l.Claim(t.Context(), "north", "one")
	require.NoError(t, err, "the agent's own connection")
	require.NoError(t, claim.Close())
	_, err = l.SignIn(t.Context(), role, password)
	require.NoError(t, err, "signing in")
	person, err := l.As(t.Context(), role, password)
	require.NoError(t, err, "a person's pool")
	person.Close()
}

func TestPoolKeepsNoConnectionThatTakesNoWrites(t *testing.T) {
	site := ledgertest.New(t, "north")
	role := site.Role(ledgertest.Operator)
	site.DB.Exec(t, "ALTER ROLE "+role+" SET default_transaction_read_only = on")
	l := site.As(t, ledgertest.Operator)
	plan := fleet.Plan{Name: "spring", Target: "sqlite"}
	goals := []fleet.Key{{Host: "north", Registry: "harbour", Goal: "crane"}}
	require.ErrorContains(t, l.Draft(t.Context(), plan, goals), "unreachable")

	site.DB.Exec(t, "ALTER ROLE "+role+" RESET default_transaction_read_only")

	require.NoError(t, l.Draft(t.Context(), plan, goals))
	connections := l.Pool.Stat().NewConnsCount()
	require.NoError(t, l.Pool.Ping(t.Context()))
	require.Equal(t, connections, l.Pool.Stat().NewConnsCount(), "a connection that takes writes was not kept")
}

func TestCallersCompeteForAConnectionThatTakesNoWrites(t *testing.T) {
	site := ledgertest.New(t, "north")
	role := site.Role(ledgertest.Operator)
	site.DB.Exec(t, "ALTER ROLE "+role+" SET default_transaction_read_only = on")
	l, err := ledger.OpenAgent(t.Context(), site.DB.URL(role, 0))
	require.NoError(t, err)
	defer l.Close()

	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() { assert.NoError(t, l.Pool.Ping(t.Context())) })
	}
	callers.Wait()
}

func TestFleetOnAClusterWithTrouble_Slow(t *testing.T) {
	primary := pgtest.Own(t)
	db := primary.Database(t)
	_, _, err := ledger.Install(t.Context(), db.DSN(pgtest.Admin))
	require.NoError(t, err)
	l, err := ledger.Open(t.Context(), db.DSN(pgtest.Admin))
	require.NoError(t, err)
	defer l.Close()

	t.Run("a standby alone is unreachable", func(t *testing.T) {
		standby := db.On(primary.Standby(t))
		primary.WaitForNobody(t)
		l, err := ledger.Open(t.Context(), standby.DSN(pgtest.Admin))
		require.NoError(t, err)
		defer l.Close()

		_, err = l.Snapshot(t.Context(), "")

		assert.Equal(t, "fleet_unreachable", failure.AsRefusal(err).Reason, "%v", err)
	})
	t.Run("an interrupted write keeps waiting for the synchronous standby", func(t *testing.T) {
		role := db.Role(t, "north")
		primary.StallCommits(t)
		ctx, interrupt := context.WithCancel(t.Context())
		outcome := make(chan error, 1)
		go func() { outcome <- l.AddHost(ctx, "north", role) }()
		isWaiting := func() bool { return db.CountStalledCommits(t) == 1 }
		require.Eventually(t, isWaiting, time.Minute, 50*time.Millisecond)

		interrupt()

		require.Error(t, <-outcome)
		l.Close() // it waits for the driver to be done with the connection
		assert.True(t, isWaiting())
	})
}
