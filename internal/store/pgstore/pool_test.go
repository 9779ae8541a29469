package pgstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestPoolSurvivesTheEndOfAllItsConnections(t *testing.T) {
	t.Parallel()
	b, pool := newTestDB(t), &Pool{}
	defer pool.Close()
	s := openStore(t, Options{Server: Server{DSN: b.DSN(b.runtime), Pool: pool}, Tenant: "tenant-a", GoalID: freshGoal(), Mode: ReadWrite})
	on := commitHistory(t, s, 1)
	var views []authority.View
	for range 4 {
		view, err := s.View(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		views = append(views, view)
	}
	for _, view := range views {
		if err := view.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if n := b.Text(t, "SELECT count(pg_terminate_backend(pid, 10000))::text FROM pg_stat_activity WHERE usename = $1", b.runtime); n != "4" {
		t.Fatalf("the pool had %s connections", n)
	}
	commit(t, s, on, "after")
}

// The server has no time-out for a request that arrives in part, and holds the locks that its beginning took.
func TestLostTransactionDoesNotKeepItsLocks(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	var armed atomic.Bool
	network := &pgtest.Network{OnRequest: func() pgtest.Silence {
		if armed.Swap(false) {
			return pgtest.WithinRequest
		}
		return pgtest.NoSilence
	}}
	s := openStore(t, Options{Server: Server{DSN: b.URL(b.operator, network.Start(t, b.Cluster))}, Tenant: "tenant-a", GoalID: freshGoal(), Mode: ReadWrite})
	on := commitHistory(t, s, 1)
	limit, reach := context.WithCancel(t.Context())
	go func() {
		defer reach()
		for limit.Err() == nil && b.Text(t, `SELECT count(*)::text FROM pg_stat_activity
			WHERE usename = $1 AND wait_event = 'ClientRead' AND query LIKE '%loopx_migrate_turn%'`, b.operator) == "0" {
		}
	}()
	armed.Store(true)
	err := s.EngageFence(deadline.With(t.Context(), limit), "fence-1", on)
	if _, waited := errors.AsType[*deadline.Error](err); !waited {
		t.Fatalf("on a silent connection: %v", err)
	}
	commit(t, s, on, "after")
}

func TestWritingTransactionSetsWhatItDependsOn(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	b.Exec(t, "ALTER DATABASE "+b.Name+" SET synchronous_commit = off", "ALTER DATABASE "+b.Name+" SET row_security = off")
	s := b.store(t, freshGoal())
	commitHistory(t, s, 1)
	var got string
	err := s.runner.withRolledBackTx(t.Context(), writeTx, func(in *session) error {
		return in.queryRow(t.Context(), []any{&got}, `SELECT concat_ws(' ', current_setting('synchronous_commit'), current_setting('lock_timeout'),
			current_setting('idle_in_transaction_session_timeout'), current_setting('statement_timeout'))`)
	})
	if want := "on 5s 10100ms 35100ms"; err != nil || got != want {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
}

func TestRejectedParameterIsNamed(t *testing.T) {
	t.Parallel()
	url := pgtest.New(t).URL(pgtest.Admin, 0)
	for name, value := range map[string]string{"sslmod": secret, "work_mem": secret, "gssencmode": "require"} {
		_, err := Doctor(t.Context(), Server{DSN: url + "&" + name + "=" + value}, DoctorOptions{})
		if said := fmt.Sprint(err); !strings.Contains(said, name) || strings.Contains(said, secret) {
			t.Errorf("%s: %s", name, said)
		}
	}
}
