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
	"github.com/loopx-project/loopx-migrate/internal/evidence"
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
	opBurst         = "commit_in_a_burst" // timed from the moment at which it was scheduled
)

// The keys of Part.Values.
const (
	valueWritten   = "written_x"        // bytes written for each byte that is committed
	valueMemory    = "memory_growth_x"  // resident memory at the end, divided by that after the first fifth of the work
	valueResident  = "resident_bytes"   // resident memory at the end
	valueStore     = "store_bytes"      // the store's size on disk
	valueRefused   = "refused"          // agents' operations that were refused
	valueConflicts = "conflicts"        // operations that were retried after a conflict
	valueLockWait  = "lock_wait_p95_ms" // p95 commit time with four writers, minus the median with one
	valueCaughtUp  = "consumer_ms"      // time for a consumer that was a day behind to catch up
	valueBehind    = "consumer_behind"  // transactions that this consumer had to read
	valueLoaded    = "load_ms"          // time to load the history, if this part loaded it
	valueCommitted = "committed_bytes"  // the average size of a commit
	valueBurstRate = "commits_a_second" // the commit rate that the burst aims for
)

// stopwatch collects the durations of operations. It is safe for concurrent use.
type stopwatch struct {
	mu        sync.Mutex
	durations map[string][]time.Duration
}

// measure runs work and records its duration, even if it fails.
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

// latencies returns the statistics of each operation, sorted by its name.
func (s *stopwatch) latencies(part string) []evidence.Latency {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []evidence.Latency
	for _, operation := range slices.Sorted(maps.Keys(s.durations)) {
		all = append(all, evidence.LatencyOf(part, operation, s.durations[operation]))
	}
	return all
}

// timedStore wraps a store and records the duration of its Load, Receipt and Commit calls.
type timedStore struct {
	authority.Store
	watch *stopwatch
}

// Load calls the store's Load and records its duration.
func (t timedStore) Load(ctx context.Context) (h authority.Head, err error) {
	err = t.watch.measure(opHead, func() error { h, err = t.Store.Load(ctx); return err })
	return h, err
}

// Receipt calls the store's Receipt and records its duration.
func (t timedStore) Receipt(ctx context.Context, operation string) (r authority.Receipt, err error) {
	err = t.watch.measure(opReceipt, func() error { r, err = t.Store.Receipt(ctx, operation); return err })
	return r, err
}

// Commit calls the store's Commit and records its duration.
func (t timedStore) Commit(ctx context.Context, r authority.CommitRequest) (a authority.Applied, err error) {
	err = t.watch.measure(opCommit, func() error { a, err = t.Store.Commit(ctx, r); return err })
	return a, err
}

// ignoreMissing returns nil for authority.ErrMissing, and any other error unchanged.
func ignoreMissing(err error) error {
	if errors.Is(err, authority.ErrMissing) {
		return nil
	}
	return err
}

// clamp limits a number to a range.
func clamp[T cmp.Ordered](low, n, high T) T { return max(low, min(n, high)) }
