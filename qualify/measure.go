package qualify

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/evidence"
)

// Operations that are timed.
const (
	opHead          = "head"
	opReceipt       = "receipt"
	opScan          = "scan_of_100"
	opCommit        = "commit"
	opOpen          = "open_and_first_read"
	opCommand       = "store_part_of_a_command"
	opRecovery      = "recovery_after_a_kill"
	opWork          = "operation_of_an_agent"
	opSeparateTodos = "four_writers_four_todos"
	opSameTodo      = "four_writers_one_todo"
	opBurst         = "commit_in_a_burst" // from the moment at which it was due
)

// Names of values.
const (
	valueWritten   = "written_x"        // bytes written for each byte that is committed
	valueMemory    = "memory_growth_x"  // resident at the end against the first fifth of the work
	valueResident  = "resident_bytes"   // at the end
	valueStore     = "store_bytes"      // on disk
	valueRefused   = "refused"          // operations that agents were refused
	valueConflicts = "conflicts"        // operations that had to be decided again
	valueLockWait  = "lock_wait_p95_ms" // a commit of four writers against the median of one alone
	valueCaughtUp  = "consumer_ms"      // until a consumer that was a day behind had read everything
	valueBehind    = "consumer_behind"  // transactions that it had to read
	valueLoaded    = "load_ms"          // the bulk load of the history, where this part made it
	valueCommitted = "committed_bytes"  // of a commit, on average
	valueBurstRate = "commits_a_second" // that a burst asks for
)

// stopwatch collects how long operations took. Several goroutines may use it.
type stopwatch struct {
	mu        sync.Mutex
	durations map[string][]time.Duration
}

// measure does work and notes how long it took, also when it fails.
func (s *stopwatch) measure(operation string, work func() error) error {
	began := time.Now()
	err := work()
	s.add(operation, time.Since(began))
	return err
}

func (s *stopwatch) add(operation string, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.durations == nil {
		s.durations = map[string][]time.Duration{}
	}
	s.durations[operation] = append(s.durations[operation], took)
}

// latencies are those of each operation.
func (s *stopwatch) latencies(part string) []evidence.Latency {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []evidence.Latency
	for _, operation := range slices.Sorted(maps.Keys(s.durations)) {
		all = append(all, evidence.LatencyOf(part, operation, s.durations[operation]))
	}
	return all
}

// timedStore is a store whose operations are timed.
type timedStore struct {
	authority.Store
	watch *stopwatch
}

// Load times the store's.
func (t timedStore) Load(ctx context.Context) (h authority.Head, err error) {
	err = t.watch.measure(opHead, func() error { h, err = t.Store.Load(ctx); return err })
	return h, err
}

// Receipt times the store's.
func (t timedStore) Receipt(ctx context.Context, operation string) (r authority.Receipt, err error) {
	err = t.watch.measure(opReceipt, func() error { r, err = t.Store.Receipt(ctx, operation); return err })
	return r, err
}

// Commit times the store's.
func (t timedStore) Commit(ctx context.Context, r authority.CommitRequest) (a authority.Applied, err error) {
	err = t.watch.measure(opCommit, func() error { a, err = t.Store.Commit(ctx, r); return err })
	return a, err
}

// ignoreMissing drops the answer that there is no such thing.
func ignoreMissing(err error) error {
	if errors.Is(err, authority.ErrMissing) {
		return nil
	}
	return err
}

// clamp limits a number to a range.
func clamp[T cmp.Ordered](low, n, high T) T { return max(low, min(n, high)) }
