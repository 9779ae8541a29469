package stores

import (
	"cmp"
	"context"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/moment"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
)

// Memoized wraps stores so that each status query and each head is fetched from PostgreSQL only once. Use it for a
// single report whose parts repeat the same queries. The cached results go stale, so never base a change on them.
func Memoized(stores driver.Drivers) driver.Drivers {
	return &memoizedStores{Drivers: stores, glances: map[memoKey]*glanceResult{}, heads: map[memoKey]authority.Head{}}
}

type memoizedStores struct {
	driver.Drivers
	mu      sync.Mutex
	glances map[memoKey]*glanceResult
	heads   map[memoKey]authority.Head
}

// Unwrap returns the stores whose answers are cached.
func (m *memoizedStores) Unwrap() driver.Drivers { return m.Drivers }

type memoKey struct {
	server, tenant, goal, quarantine string
	marked                           authority.Cursor
	reading                          *moment.Moment // a repeated reading must ask again
}

type glanceResult struct {
	glance authority.Glance
	err    error
	done   chan struct{} // closed once the others are set
}

// Glance caches failures too, so that an unresponsive server is waited for only once. Such a server delays neither
// the queries of another server nor a caller with less time.
func (m *memoizedStores) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	if ref.Kind != authority.KindPostgreSQL {
		return m.Drivers.Glance(ctx, ref)
	}
	asked := memoKey{ref.Server, ref.Tenant, ref.Goal, ref.Quarantine, ref.Marked, moment.Of(ctx)}
	answer, isNew := m.findOrAddGlance(asked)
	if isNew {
		answer.glance, answer.err = m.Drivers.Glance(ctx, ref)
		close(answer.done)
	}
	select {
	case <-answer.done:
	case <-ctx.Done():
	}
	select {
	case <-answer.done:
		return answer.glance, answer.err
	default:
		return m.Drivers.Glance(ctx, ref) // it fails at once, with the store's own error
	}
}

func (m *memoizedStores) findOrAddGlance(asked memoKey) (answer *glanceResult, isNew bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.glances[asked] != nil {
		return m.glances[asked], false
	}
	m.glances[asked] = &glanceResult{done: make(chan struct{})}
	unmarked := asked
	unmarked.marked = 0 // the answer serves that question too
	m.glances[unmarked] = cmp.Or(m.glances[unmarked], m.glances[asked])
	return m.glances[asked], true
}

// Open opens the store, and adds the cache of heads if it is a read-only PostgreSQL store.
func (m *memoizedStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	opened, err := m.Drivers.Open(ctx, ref)
	if server, is := opened.(*pgstore.Store); is && ref.Access != driver.AccessWrite {
		return memoizedPostgres{server, m, ref}, err
	}
	return opened, err
}

type memoizedPostgres struct {
	*pgstore.Store
	memo *memoizedStores
	ref  driver.Ref
}

// Load returns the cached head if it has the expected store identity. Otherwise it asks the store, which refuses a
// wrong identity.
func (s memoizedPostgres) Load(ctx context.Context) (authority.Head, error) {
	s.memo.mu.Lock()
	defer s.memo.mu.Unlock()
	asked := memoKey{s.ref.Server, s.ref.Tenant, s.ref.Goal, s.ref.Quarantine, 0, moment.Of(ctx)}
	if head, known := s.memo.heads[asked]; known && strings.HasPrefix(string(head.Revision), string(s.ref.Identity)) {
		return head, nil
	}
	head, err := s.Store.Load(ctx)
	if err == nil {
		s.memo.heads[asked] = head
		clear(s.memo.glances) // a later Glance must see commits made since this head
	}
	return head, err
}
