package cutover

import (
	"context"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// checkStoreNotReplaced refuses to replay a successful outcome if its store has been replaced by
// one with another identity. The outcome stays valid if the store was only retired or quarantined,
// or is unreachable. m may be nil.
func (op Operation) checkStoreNotReplaced(ctx context.Context, m *manifest.Manifest, facts map[string]string) error {
	g := op.f.Goal()
	for _, named := range op.storesOfOutcome(m, facts) {
		if reconcile.Traits(g, named.Kind).InServer && named.Tenant == "" {
			named.Tenant = storeops.LocateInServer(g, m).Tenant
		}
		now, err := g.Stores.Glance(ctx, g.Live(named, driver.AccessReadOnly))
		if err != nil || now.Identity == "" || now.Identity == named.Identity {
			continue
		}
		const replaced = "the outcome of operation %s is for the store %s, which has been replaced by %s"
		if seen, err := op.f.ReadState(ctx); err == nil && seen.Verdict.Reason == "selected_store_mismatch" {
			return failure.Refuse(failure.KindUnproved, seen.Verdict.Reason,
				replaced, op.OperationID, named.Identity, now.Identity)
		}
		return failure.Refuse(failure.KindConflict, "operation_identity_mismatch",
			replaced, op.OperationID, named.Identity, now.Identity)
	}
	return nil
}

// storesOfOutcome returns the stores that an outcome refers to, leaving out those that are not expected at
// their default locations.
func (op Operation) storesOfOutcome(m *manifest.Manifest, facts map[string]string) []manifest.Binding {
	if id := fact.StoreIdentity(facts); id != "" {
		kind, _, _ := strings.Cut(string(id), ":")
		return []manifest.Binding{{Kind: authority.Kind(kind), Identity: id}}
	}
	if m == nil {
		return nil
	}
	var named []manifest.Binding
	for _, b := range []manifest.Binding{m.Source, m.Target} {
		// Leave out a local target unless the outcome names it as the authority. Until then it is kept in the
		// migration folder, and an unrelated store may be at its default location.
		counts := b.Kind == m.Source.Kind || b.Tenant != ""
		if live := fact.Authority(facts); live != "" {
			counts = live == b.Kind
		}
		if counts && b.Identity != "" {
			named = append(named, b)
		}
	}
	return named
}
