package side

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// An agent whose commit was lost may hold a receipt for it, or ask again. A server that goes on without that
// commit refuses the operation then: run as if it were new, it would be done twice. Files and SQLite cannot.

// rememberedOperations is how many operations a host knows by their ids when a server loses them.
const rememberedOperations = 100

// Remember keeps the newest commit that was seen in a store, with its leases, and the last operations of a server.
// It reads the lease epochs unless newest has them.
func Remember(ctx context.Context, g *Goal, newest manifest.Seen) error {
	before, err := g.Folder.Seen()
	if err == nil && before.Covers(newest) {
		return nil
	}
	hasEpochs := newest.Epochs != nil
	if err == nil && before.Identity == newest.Identity && !hasEpochs {
		newest.Epochs = before.Epochs // where the head cannot be read now, these are known still
	}
	if s := fence.ReadSelector(g.Place).Selection; s != nil && s.Provider != authority.KindFile { // loading a journal reads all of it
		live := Beside(g, manifest.Binding{Kind: s.Provider, Identity: s.StoreIdentity, Tenant: s.TenantID})
		if !hasEpochs {
			if now, err := Ask(ctx, g.Stores, live, History.Load); err == nil {
				newest.Epochs = head.Of(now.Projection).Epochs()
			}
		}
		_ = Outcomes{g}.withTrail(ctx, s.TenantID, authority.Lead{}, AccessUntouched, func(ctx context.Context, t Trail) (err error) {
			newest.Operations, err = t.Newest(ctx, rememberedOperations)
			return err
		})
	}
	return g.Folder.Remember(newest)
}

// Reserve has a server refuse operations whose commits it lost. It returns how many were not refused before.
func Reserve(ctx context.Context, g *Goal, survivor Ref, operations []string) (n int, err error) {
	if survivor.Kind != authority.KindPostgreSQL || len(operations) == 0 {
		return 0, nil
	}
	survivor.Access = AccessWrite
	err = g.With(ctx, survivor, func(store History) (err error) {
		t, able := store.(Trail)
		if !able {
			return hold.Refuse(hold.KindRefused, "store_cannot_reserve", "the %s store cannot refuse operations", survivor.Kind)
		}
		n, err = t.Reserve(ctx, operations)
		return err
	})
	return n, err
}

// ReserveRest reserves, in the store that goes on, what the other end of a migration took after it was opened and
// is given up with. One that cannot be read keeps its operations to itself.
func ReserveRest(ctx context.Context, g *Goal, m *manifest.Manifest) (int, error) {
	surviving, abandoned, pinned := Source, Target, m.Target.Cursor
	if m.Rollback != nil {
		surviving, abandoned, pinned = Target, Source, m.Rollback.RolledBackFrom.Cursor
	}
	survivor, err := g.Store(m, surviving).Ref(OwnPlace, AccessWrite)
	if err != nil || survivor.Kind != authority.KindPostgreSQL {
		return 0, err
	}
	lost, err := g.Store(m, abandoned).Ref(OwnPlace, AccessUntouched)
	if err != nil {
		return 0, err
	}
	operations := operationsAfter(ctx, g, lost, pinned)
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	return Reserve(ctx, g, survivor, operations)
}

// operationsAfter are the operations of a store after a cursor, as far as they can be read.
func operationsAfter(ctx context.Context, g *Goal, ref Ref, cursor authority.Cursor) (operations []string) {
	_ = g.With(ctx, ref, func(store History) error {
		for more := true; more; {
			page, err := store.Scan(ctx, cursor, rememberedOperations)
			if err != nil {
				return err
			}
			for _, t := range page.Transactions {
				operations = append(operations, t.OperationID)
			}
			cursor, more = page.Next, page.HasMore
		}
		return nil
	})
	return operations
}
