package workload_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/selftest/workload"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
)

const goal = "harbour-crane"

// empty is a database without a transaction.
func empty(t testing.TB) *sqlitestore.Store {
	t.Helper()
	path := filepath.Join(t.TempDir(), "goal.sqlite")
	c, err := sqlitestore.CreateCandidate(t.Context(), sqlitestore.CandidateOptions{Path: path, GoalID: goal, Identity: "sqlite:0123456789abcdef0123456789abcdef"})
	require.NoError(t, err)
	require.NoError(t, c.Seal(t.Context()))
	require.NoError(t, c.Close())
	store, err := sqlitestore.Open(sqlitestore.Options{Path: path, GoalID: goal, Mode: sqlitestore.ReadWrite})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	return store
}

// world is a crew whose clock moves on by ten seconds with each operation.
type world struct {
	*workload.Crew
	now      time.Time
	verbs    map[coordination.Verb]int
	reasons  map[coordination.Reason]int
	receipts map[string]string // of every operation that was acknowledged
}

func newWorld(t testing.TB, seed uint64, store authority.Store) *world {
	t.Helper()
	w := &world{now: time.Date(2026, 9, 1, 8, 0, 0, 0, time.UTC), verbs: map[coordination.Verb]int{}, reasons: map[coordination.Reason]int{}, receipts: map[string]string{}}
	a := &coordination.Authority{Store: store, Clock: func() time.Time { return w.now }, Grace: 5 * time.Second, Delegates: []string{"agent-a"}}
	w.Crew = &workload.Crew{Authority: a, Goal: goal, Run: "run-1", Seed: seed, Agents: []string{"agent-a", "agent-b", "agent-c"},
		Size: workload.Size{Bytes: 8 << 10, Active: 12, Payload: 512}, Leased: 3, TTL: 5 * time.Minute, Renew: 2 * time.Minute, Lapse: 30}
	require.NoError(t, workload.Begin(t.Context(), store, goal, w.Size))
	return w
}

func (w *world) work(t testing.TB, turns int) {
	t.Helper()
	for i := range turns {
		e, err := w.Next(t.Context(), w.Agents[i%len(w.Agents)])
		require.NoError(t, err)
		result, err := w.Do(t.Context(), e)
		require.NoError(t, err)
		w.now = w.now.Add(10 * time.Second)
		if result.Refusal != nil {
			w.reasons[result.Refusal.Reason]++
			continue
		}
		w.verbs[e.Command.Type]++
		if before, again := w.receipts[e.OperationID]; again && before != string(result.ReceiptText) {
			t.Fatalf("%s got another receipt when it was repeated", e.OperationID)
		}
		w.receipts[e.OperationID] = string(result.ReceiptText)
	}
}

// A crew does everything that it can choose, each operation that was acknowledged has its
// receipt, and the head keeps its size.
func TestCrewMeetsEveryCommand_Slow(t *testing.T) {
	store := empty(t)
	w := newWorld(t, 1, store)
	w.work(t, 700)
	for _, verb := range []coordination.Verb{coordination.ClaimWork, coordination.RenewWork, coordination.ReleaseWork, coordination.ReclaimWork,
		coordination.CompleteWork, coordination.CreateTodo, coordination.UpdateTodo, coordination.SupersedeTodo, coordination.ArchiveTodo, coordination.OverrideClaim} {
		if w.verbs[verb] == 0 {
			t.Errorf("%s never occurred: %v", verb, w.verbs)
		}
	}
	for _, reason := range []coordination.Reason{coordination.ReasonIdentity, coordination.ReasonStale, coordination.ReasonStaleFence} {
		if w.reasons[reason] == 0 {
			t.Errorf("%s never occurred: %v", reason, w.reasons)
		}
		delete(w.reasons, reason)
	}
	if len(w.reasons) > 0 {
		t.Errorf("refusals that nobody asked for: %v", w.reasons)
	}
	for operation, receipt := range w.receipts {
		stored, err := store.Receipt(t.Context(), operation)
		require.NoError(t, err)
		if string(stored.Receipts) != "["+receipt+"]" {
			t.Errorf("%s: the store has another receipt", operation)
		}
	}
	now, err := store.Load(t.Context())
	require.NoError(t, err)
	require.NoError(t, head.Check(now.Projection))
	if size := len(now.Projection); size > w.Size.Bytes*5/4 || size < w.Size.Bytes/2 {
		t.Errorf("the projection has %d bytes, wanted about %d", size, w.Size.Bytes)
	}
}

// The same seed gives the same history, also when the crew starts anew in the middle;
// another seed gives another one.
func TestSeedDecides_Slow(t *testing.T) {
	history := func(seed uint64, restart bool) string {
		store := empty(t)
		w := newWorld(t, seed, store)
		w.Mix = workload.Mix{workload.Update: 3, workload.Complete: 2, workload.Create: 1}
		w.work(t, 30)
		if restart {
			now := w.now
			w = newWorld(t, seed, store)
			w.now, w.Mix = now, workload.Mix{workload.Update: 3, workload.Complete: 2, workload.Create: 1}
		}
		w.work(t, 30)
		return digest(t, store)
	}
	first := history(7, false)
	if history(7, false) != first || history(7, true) != first {
		t.Error("the same seed gave another history")
	}
	if history(8, false) == first {
		t.Error("another seed gave the same history")
	}
}

func digest(t testing.TB, store authority.Store) string {
	t.Helper()
	page, err := store.Scan(t.Context(), 0, 1000)
	require.NoError(t, err)
	sum := sha256.New()
	for _, row := range page.Transactions {
		_, err := fmt.Fprintf(sum, "%s %s %s %s\n", row.OperationID, row.Events, row.Projection, row.Receipts)
		require.NoError(t, err)
	}
	return fmt.Sprintf("%d %x", len(page.Transactions), sum.Sum(nil))
}

// deaf is a store that commits and does not answer, once.
type deaf struct {
	authority.Store
	once bool
}

func (d *deaf) Commit(ctx context.Context, r authority.CommitRequest) (authority.Applied, error) {
	applied, err := d.Store.Commit(ctx, r)
	if d.once {
		d.once = false
		return applied, authority.ErrUnavailable
	}
	return applied, err
}

// After an error the agent asks for the same operation, and gets the receipt that it missed.
func TestUnansweredOperationIsAskedAgain(t *testing.T) {
	store := &deaf{Store: empty(t)}
	w := newWorld(t, 3, store)
	asked, err := w.Next(t.Context(), "agent-a")
	require.NoError(t, err)
	store.once = true
	if _, err := w.Do(t.Context(), asked); err == nil {
		t.Fatal("an operation without an answer was none the worse")
	}
	again, err := w.Next(t.Context(), "agent-a")
	require.NoError(t, err)
	result, err := w.Do(t.Context(), again)
	require.NoError(t, err)
	if again.OperationID != asked.OperationID || result.Outcome != coordination.AlreadyApplied {
		t.Errorf("%s was followed by %s, %s", asked.OperationID, again.OperationID, result.Outcome)
	}
	next, err := w.Next(t.Context(), "agent-a")
	require.NoError(t, err)
	if next.OperationID == asked.OperationID {
		t.Error("it was asked for ever")
	}
}

func TestProjectionHasItsSize(t *testing.T) {
	for _, size := range []workload.Size{{Bytes: 8 << 10}, {Bytes: 64 << 10}, {Bytes: 1 << 20}, {Bytes: 512 << 10, Active: 1000}} {
		text, err := workload.Projection(goal, size)
		require.NoError(t, err)
		require.NoError(t, head.Check(text))
		if len(text) < size.Bytes*4/5 || len(text) > size.Bytes*11/10 {
			t.Errorf("%+v: %d bytes", size, len(text))
		}
	}
	if _, err := workload.Projection(goal, workload.Size{Bytes: 64 << 10, Active: 1000}); err == nil {
		t.Error("1,000 Todos went into 64 KiB")
	}
}
