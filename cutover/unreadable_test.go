package cutover_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// failingStores cannot open or query one kind of store from the call with the number from on.
type failingStores struct {
	side.Stores
	kind  authority.Kind
	from  int64
	calls atomic.Int64
}

func (s *failingStores) fail(ref side.Ref) error {
	if ref.Kind != s.kind || s.calls.Add(1) < s.from {
		return nil
	}
	return &authority.Error{Verb: "load", Kind: ref.Kind, Class: authority.ClassUnavailable, Reason: authority.ReasonReadUnavailable, Err: syscall.EIO}
}

func (s *failingStores) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	if err := s.fail(ref); err != nil {
		return nil, err
	}
	return s.Stores.Open(ctx, ref)
}

func (s *failingStores) Glance(ctx context.Context, ref side.Ref) (authority.Glance, error) {
	if err := s.fail(ref); err != nil {
		return authority.Glance{}, err
	}
	return s.Stores.Glance(ctx, ref)
}

// Wherever a store stops answering, the command says so. It finds no difference, no write and no other authority.
func TestAStoreThatCannotBeReadNeverDiffers(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	named := []string{"provider_read_unavailable", "selected_store_unreadable"}
	for name, c := range map[string]struct {
		prepare func(*rig)
		request cutover.Request
	}{
		"cutover":  {func(*rig) {}, cutoverTo(authority.KindSQLite)},
		"rollback": {(*rig).migrateToSQLite, rollbackRequest()},
		"promote": {func(r *rig) {
			r.run(freezeToSQLite())
			r.run(cutover.Request{Command: cutover.CommandImport})
			r.run(cutover.Request{Command: cutover.CommandCompare})
		}, cutover.Request{Command: cutover.CommandPromote}},
	} {
		for _, kind := range []authority.Kind{authority.KindFile, authority.KindSQLite} {
			t.Run(fmt.Sprint(name, "/", kind), func(t *testing.T) {
				t.Parallel()
				prepared := newTinyRig(t)
				c.prepare(prepared)
				for from := int64(1); ; from++ {
					r := prepared.copyRoot()
					stores := &failingStores{Stores: r.flow.Stores, kind: kind, from: from}
					r.flow.Stores, r.hasConcurrentWriter = stores, true
					_, err := r.tryRun(c.request)
					if refusal := hold.AsRefusal(err); err != nil && !slices.Contains(named, refusal.Reason) {
						t.Errorf("from call %d on: %v", from, err)
					}
					if stores.calls.Load() < from {
						return
					}
				}
			})
		}
	}
}

func TestAnUnreadableRetiredStoreIsOnlyAWarning(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	r.flow.Stores = &failingStores{Stores: r.flow.Stores, kind: authority.KindFile}
	status, err := r.flow.Status(t.Context())
	require.NoError(t, err)
	warned := slices.ContainsFunc(status.Health.Warnings, func(w cutover.Warning) bool { return w.Reason == "retired_store_lost" })
	if len(status.Tripped) != 0 || status.Health.Err() != nil || !warned {
		t.Errorf("writes %v, error %v, warnings %v", status.Tripped, status.Health.Err(), status.Health.Warnings)
	}
}
