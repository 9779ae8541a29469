package pgstore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// TestStatementTimeout_Slow: a server that ends long statements ends a commit that waits for
// its turn, before COMMIT: nothing was written, it is told so, and the store goes on.
func TestStatementTimeout_Slow(t *testing.T) {
	b := newTestDB(t)
	s := b.store(t, freshGoal())
	on := commitHistory(t, s, 1)
	w := b.newLoopXWriter(t, s.GoalID(), "") // keeps ours waiting for its lock
	if err := w.run(stepBegin, stepOperation, 2, "holder"); err != nil {
		t.Fatal(err)
	}
	b.Exec(t, "ALTER ROLE "+b.operator+" SET statement_timeout = '2s'")
	strict := b.store(t, s.GoalID())
	_, err := strict.Commit(t.Context(), newCommitRequest(on, "op-2"))
	requireReason(t, "commit", err, authority.ClassFailed, authority.ReasonTransactionFailed)
	_, err = strict.Receipt(t.Context(), "op-2")
	requireReason(t, "receipt", err, authority.ClassMissing, authority.ReasonNone)
	if err := w.run(stepOperation, stepsEnd, 2, "holder"); err != nil {
		t.Fatal(err)
	}
	commit(t, strict, lastApplied(requireAudit(t, strict)), "op-2")
}

// TestIdleInTransactionTimeout_Slow: a server that ends idle transactions does not end a view,
// which may lie idle for as long as the other side of a comparison takes.
func TestIdleInTransactionTimeout_Slow(t *testing.T) {
	b := newTestDB(t)
	b.Exec(t, "ALTER ROLE "+b.operator+" SET idle_in_transaction_session_timeout = '100ms'")
	s := b.store(t, freshGoal())
	commitHistory(t, s, 3)
	view, err := s.View(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	looker := b.Connect(t, pgtest.Admin)
	for idle := false; !idle; {
		err := looker.QueryRow(t.Context(), `SELECT coalesce(bool_or(clock_timestamp() - state_change > interval '1s'), FALSE) FROM pg_stat_activity
			WHERE datname = current_database() AND usename = $1 AND state = 'idle in transaction'`, b.operator).Scan(&idle)
		if err != nil {
			t.Fatal(err)
		}
	}
	if page, err := view.Scan(t.Context(), 0, 10); err != nil || len(page.Transactions) != 3 {
		t.Errorf("the view shows %d rows, %v", len(page.Transactions), err)
	}
	plain := b.Connect(t, b.operator) // the limit is in force where nobody lifts it
	if _, err := plain.Exec(t.Context(), "BEGIN"); err != nil {
		t.Fatal(err)
	}
	if err := plain.PgConn().Conn().SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := plain.PgConn().Conn().Read(make([]byte, 1)); err != nil {
		t.Errorf("the server did not end an idle transaction: %v", err)
	}
}

func TestOnlyTheReadOfAHistoryLiftsTheTransactionTimeout(t *testing.T) {
	b := newTestDB(t)
	const query = "SELECT coalesce(current_setting('transaction_timeout', TRUE), 'none')"
	want := map[txOptions]string{streamingTx: "none", writeTx: "none"} // before PostgreSQL 17
	if b.Text(t, query) != "none" {
		b.Exec(t, "ALTER ROLE "+b.operator+" SET transaction_timeout = '1h'")
		want = map[txOptions]string{streamingTx: "0", writeTx: "1h"}
	}
	s := b.store(t, freshGoal())
	for _, how := range []txOptions{streamingTx, writeTx} {
		var limit string
		require.NoError(t, s.runner.withRolledBackTx(t.Context(), how, func(in *session) error {
			return in.queryRow(t.Context(), []any{&limit}, query)
		}))
		assert.Equal(t, want[how], limit)
	}
}
