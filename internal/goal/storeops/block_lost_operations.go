package storeops

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/moment"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// An agent whose commit was lost may hold a receipt for it, or may retry it. If the store treated
// the retry as new, the operation would take effect twice. A server that continues without the
// commit therefore reserves the operation id, and refuses it from then on. Journals and SQLite
// cannot do that.

// SaveLastSeen saves the newest commit that this host has seen in the authority, so that a later loss of
// commits is noticed. It also saves the lease epochs, which it reads from the store if
// lastSeen.Epochs is nil. For PostgreSQL it saves the ids of the most recent operations as well.
func SaveLastSeen(ctx context.Context, g *Goal, lastSeen manifest.Seen) error {
	before, err := g.Folder.Seen()
	if err == nil && before.Covers(lastSeen) {
		return nil
	}
	hasEpochs := lastSeen.Epochs != nil
	if s := fence.ReadSelector(g.Place).Selection; s != nil && s.Provider != authority.KindFile {
		live := QuickReadRef(g, manifest.Binding{Kind: s.Provider, Identity: s.StoreIdentity, Tenant: s.TenantID})
		if !hasEpochs {
			if now, err := Query(ctx, g.Stores, live, authority.History.Load); err == nil {
				lastSeen.Epochs = head.Of(now.Projection).Epochs()
			}
		}
		_ = Outcomes{g}.withServerCommandLog(ctx, s.TenantID, authority.Lead{}, driver.AccessReadOnly,
			func(ctx context.Context, t CommandLog) (err error) {
				lastSeen.Operations, err = t.Newest(ctx, driver.RememberedOperations)
				return err
			})
	} else if !hasEpochs {
		if newest, err := peekAtJournal(ctx, g); err == nil && newest != nil {
			lastSeen.Epochs = head.Of(newest).Epochs()
		}
	}
	if reading := moment.Of(ctx); reading != nil {
		if err := reading.CheckQuiet(); err != nil { // the other command records its own store
			return err
		}
	}
	return g.Folder.AdvanceSeen(lastSeen)
}

// peekAtJournal returns the journal's head without verifying it. Loading a journal would read all of it.
func peekAtJournal(ctx context.Context, g *Goal) (newest authority.Canonical, err error) {
	err = g.With(ctx, g.Ref(authority.KindFile, driver.AccessReadOnly), func(store authority.History) (err error) {
		if journal, is := store.(driver.Peeker); is {
			_, newest, err = journal.Peek(ctx)
		}
		return err
	})
	return newest, err
}

// BlockOperations makes a server refuse the operations whose commits were lost. It returns how many were
// not reserved before.
func BlockOperations(ctx context.Context, g *Goal, survivor driver.Ref, operations []string) (n int, err error) {
	if survivor.Kind != authority.KindPostgreSQL || len(operations) == 0 {
		return 0, nil
	}
	survivor.Access = driver.AccessWrite
	err = g.With(ctx, survivor, func(store authority.History) (err error) {
		t, ok := store.(CommandLog)
		if !ok {
			return failure.Refuse(failure.KindRefused, "store_cannot_reserve", "the %s store cannot refuse operations", survivor.Kind)
		}
		n, err = t.Reserve(ctx, operations)
		return err
	})
	return n, err
}

// BlockAbandonedOperations makes the surviving store refuse the operations of commits that are being given up.
// These are the commits that the abandoned store took after it was opened for writes. BlockAbandonedOperations
// does nothing unless the surviving store is a server, and it skips operations that cannot be read
// from the abandoned store.
func BlockAbandonedOperations(ctx context.Context, g *Goal, m *manifest.Manifest) (int, error) {
	surviving, abandoned, pinned := Source, Target, m.Target.Cursor
	if m.Rollback != nil {
		surviving, abandoned, pinned = Target, Source, m.Rollback.RolledBackFrom.Cursor
	}
	survivor, err := g.Endpoint(m, surviving).Ref(DefaultLocation, driver.AccessWrite)
	if err != nil || survivor.Kind != authority.KindPostgreSQL {
		return 0, err
	}
	lost, err := g.Endpoint(m, abandoned).Ref(DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return 0, err
	}
	operations := operationIDsAfterCursor(ctx, g, lost, pinned)
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	return BlockOperations(ctx, g, survivor, operations)
}

// operationIDsAfterCursor returns the operation ids of a store's commits after cursor, as far as
// they can be read.
func operationIDsAfterCursor(ctx context.Context, g *Goal, ref driver.Ref, cursor authority.Cursor) (operations []string) {
	_ = g.With(ctx, ref, func(store authority.History) error {
		for more := true; more; {
			page, err := store.Scan(ctx, cursor, driver.RememberedOperations)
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
