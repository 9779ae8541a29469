package storetest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

// testTwoHandles checks that a commit through one handle is at once visible to the other, and causes conflicts
// there.
func testTwoHandles(t testing.TB, h Harness) {
	one := openEmpty(t, h)
	two := reopen(t, h, one)
	m := &model{}
	m.checkLoad(t, two)
	for i := range 6 {
		writer, reader := one, two
		if i%2 == 1 {
			writer, reader = two, one
		}
		stale := m.request(sampleRow(fmt.Sprintf("op-stale-%d", i)))
		m.commit(t, writer, sampleRow(fmt.Sprintf("op-%d", i)))
		m.checkReads(t, reader)
		if i > 0 {
			requireConflict(t, "a commit on what the other handle moved", commitError(reader, stale), authority.ReasonRevisionMismatch, m.currentHead())
		}
		again := m.request(sampleRow(fmt.Sprintf("op-%d", i)))
		requireConflict(t, "the id of the other handle's commit", commitError(reader, again), authority.ReasonOperationExists, m.currentHead())
	}
	m.checkAudit(t, two, nil)
	identity, err := one.Identity(context.Background())
	if err != nil {
		t.Fatalf("identity: %v", err)
	}
	if other, err := two.Identity(context.Background()); err != nil || other != identity {
		t.Fatalf("the two handles have identities %q and %q (%v)", identity, other, err)
	}
}

// committers is the number of goroutines that commit concurrently on the same revision.
const committers = 16

func testConcurrentCommitsOneHandle(t testing.TB, h Harness) {
	store := openEmpty(t, h)
	raceCommits(t, store, func(int) authority.Store { return store })
}

func testConcurrentCommitsManyHandles(t testing.TB, h Harness) {
	store := openEmpty(t, h)
	var handles []authority.Store
	for range committers {
		handles = append(handles, reopen(t, h, store))
	}
	raceCommits(t, store, func(i int) authority.Store { return handles[i] })
}

// raceCommits starts all committers at once, first on the empty store and then on an existing head. Exactly one
// must succeed, and all others must get a conflict that names the winner's commit.
func raceCommits(t testing.TB, store authority.Store, handle func(int) authority.Store) {
	m := &model{}
	for round := range 3 {
		rows := make([]row, committers)
		outcomes := make([]error, committers)
		applied := make([]authority.Applied, committers)
		var start, done sync.WaitGroup
		start.Add(1)
		for i := range committers {
			rows[i] = sampleRow(fmt.Sprintf("op-%d-%d", round, i))
			request := m.request(rows[i])
			done.Go(func() {
				start.Wait()
				applied[i], outcomes[i] = handle(i).Commit(context.Background(), request)
			})
		}
		start.Done()
		done.Wait()
		m.requireOneWinner(t, rows, applied, outcomes)
		m.checkReads(t, store)
		for _, r := range rows {
			m.checkReceiptsAbsent(t, store, r.operation)
		}
	}
	m.checkAudit(t, store, nil)
}

func (m *model) requireOneWinner(t testing.TB, rows []row, applied []authority.Applied, outcomes []error) {
	t.Helper()
	winner := -1
	for i, err := range outcomes {
		if err == nil && winner >= 0 {
			t.Fatalf("both %q and %q were applied from one revision", rows[winner].operation, rows[i].operation)
		}
		if err == nil {
			winner = i
		}
	}
	if winner < 0 {
		t.Fatalf("no commit was applied: %v", errors.Join(outcomes...))
	}
	rows[winner].revision = applied[winner].Revision
	m.rows = append(m.rows, rows[winner])
	for i, err := range outcomes {
		if i != winner {
			requireConflict(t, "the commit that came too late", err, authority.ReasonRevisionMismatch, m.currentHead())
		}
	}
}

// testCancelledContext checks that every operation fails under a cancelled context and changes nothing.
func testCancelledContext(t testing.TB, h Harness) {
	store := openEmpty(t, h)
	m := &model{}
	m.commit(t, store, sampleRow("op-1"))
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	verbs := map[string]func() error{
		"identity": func() error { _, err := store.Identity(ctx); return err },
		"load":     func() error { _, err := store.Load(ctx); return err },
		"receipt":  func() error { _, err := store.Receipt(ctx, "op-1"); return err },
		"scan":     func() error { _, err := store.Scan(ctx, 0, 10); return err },
		"commit":   func() error { _, err := store.Commit(ctx, m.request(sampleRow("op-2"))); return err },
		"check":    func() error { return store.CheckCommit(ctx, m.request(sampleRow("op-2"))) },
		"audit":    func() error { _, err := store.(authority.Auditor).Audit(ctx, nil, nil); return err },
		"view":     func() error { _, err := store.(authority.Viewer).View(ctx); return err },
	}
	for name, verb := range verbs {
		err := verb()
		if class, _ := authority.ReasonOf(err); !errors.Is(err, context.Canceled) || class == "" {
			t.Fatalf("%s under a cancelled context: %v, want an *authority.Error that wraps context.Canceled", name, err)
		}
	}
	m.checkReads(t, store)
	m.checkReceiptsAbsent(t, store, "op-2")
}
