package storeops

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A lease epoch must never decrease, because a resource that has seen a higher epoch refuses a holder
// with a lower one. Suppose that a store becomes the authority again without the commits that the
// other store took meanwhile. It would then issue the epochs of those commits a second time. So
// before the store is opened for writes, an extra commit raises its epochs above all that are known
// to have been issued.

// MoveBack moves a store back to its default location, like [Endpoint.MoveBack]. If commits are being given
// up and the store is a journal, MoveBack first skips the lease epochs that those commits issued. The
// journal could not take that commit after the move, because the caller holds LoopX's lock on the
// default location.
func MoveBack(ctx context.Context, g *Goal, m *manifest.Manifest, from Endpoint, pinned manifest.Binding) error {
	if journal, is := from.(journalStore); is && acceptsLossOfCommits(m) {
		now, err := journal.CurrentRef(driver.AccessWrite)
		if err != nil {
			return err
		}
		if now.Path != g.Place.Journal() { // otherwise an earlier run has skipped the epochs and moved the journal
			if err := g.VerifyContains(ctx, now, pinned); err != nil {
				return err
			}
			if err := newEpochSkip(ctx, g, m).commitTo(ctx, now); err != nil {
				return err
			}
		}
	}
	return from.MoveBack(ctx)
}

// PrepareReactivation prepares a store to be the authority again after an undo. It verifies the store against its
// entry in the manifest (pinned). If commits are being given up, it also skips the lease epochs that
// those commits issued.
func PrepareReactivation(ctx context.Context, g *Goal, m *manifest.Manifest,
	from Endpoint, fence string, pinned manifest.Binding) error {
	inPlace, err := from.Ref(DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return err
	}
	if err := g.VerifyContains(ctx, inPlace, pinned); err != nil || !acceptsLossOfCommits(m) {
		return err
	}
	switch s := from.(type) {
	case postgresStore:
		return newEpochSkip(ctx, g, m).commitBehindFence(ctx, s, fence)
	case sqliteStore: // lifting the fence is safe: the selector is frozen, and LoopX's locks are held
		inPlace.Access = driver.AccessWrite
		if err := g.liftStoreFence(ctx, inPlace, fence); err != nil {
			return err
		}
		if err := newEpochSkip(ctx, g, m).commitTo(ctx, inPlace); err != nil {
			return err
		}
		return g.engageStoreFence(ctx, inPlace, fence)
	}
	// The other stores need nothing here. A journal skipped its epochs earlier, in the function
	// [MoveBack]. With Markdown files, LoopX 0.5 counts epochs itself and forgets ended leases.
	return nil
}

// acceptsLossOfCommits reports whether the operator accepted a loss of commits for the running command.
func acceptsLossOfCommits(m *manifest.Manifest) bool {
	return m.Intent != nil && slices.ContainsFunc(m.Accepted, func(a manifest.Accepted) bool {
		return a.OperationID == m.Intent.OperationID && (a.Hold == hold.CommitsLost || a.Hold == hold.TargetRewound)
	})
}

// highestEpochsOfAbandonedStore returns the highest lease epoch of each Todo in the store that is being
// abandoned. It combines the store's head, if readable, with the epochs that this host saw there
// earlier.
func highestEpochsOfAbandonedStore(ctx context.Context, g *Goal, m *manifest.Manifest) map[string]int64 {
	abandoned, pinned := Target, m.Target
	if m.Rollback != nil {
		abandoned, pinned = Source, m.Source
	}
	epochs := map[string]int64{}
	if seen, err := g.Folder.Seen(); err == nil && seen.Identity == pinned.Identity {
		maps.Copy(epochs, seen.Epochs)
	}
	ref, err := g.Endpoint(m, abandoned).Ref(DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return epochs
	}
	if last, err := Query(ctx, g.Stores, ref, authority.History.Load); err == nil {
		for todo, epoch := range head.Of(last.Projection).Epochs() {
			epochs[todo] = max(epochs[todo], epoch)
		}
	}
	return epochs
}

// epochSkip is a commit that raises lease epochs above those that were already issued.
type epochSkip struct {
	g         *Goal
	operation string
	epochs    map[string]int64
	// releases is set if the lost commits continued this very head, so that their leases have replaced its own.
	releases bool
}

// newEpochSkip returns the commit that skips the lease epochs of the store that is being abandoned.
func newEpochSkip(ctx context.Context, g *Goal, m *manifest.Manifest) epochSkip {
	epochs := highestEpochsOfAbandonedStore(ctx, g, m)
	return epochSkip{g: g, operation: epochSkipID(m.Intent.OperationID), epochs: epochs, releases: true}
}

func epochSkipID(operation string) string {
	return fenceid.LeaseEpochsPrefix + authority.DigestOf([]byte(operation)).String()[:32]
}

// RaiseLeaseEpochs raises the lease epochs in a live store above the given epochs, which were issued in
// commits that the store lacks. Running leases stay with their holders. It retries if an agent commits at the
// same time.
func RaiseLeaseEpochs(ctx context.Context, g *Goal, live driver.Ref, operation string, epochs map[string]int64) error {
	return epochSkip{g: g, operation: epochSkipID(operation), epochs: epochs}.commitBesideAgents(ctx, live)
}

// SupersedeLeases is [RaiseLeaseEpochs] for a store whose head the lost commits continued. A running lease with a
// lower epoch has ended in those commits, and is released.
func SupersedeLeases(ctx context.Context, g *Goal, live driver.Ref, operation string, epochs map[string]int64) error {
	skip := epochSkip{g: g, operation: epochSkipID(operation), epochs: epochs, releases: true}
	return skip.commitBesideAgents(ctx, live)
}

func (e epochSkip) commitBesideAgents(ctx context.Context, live driver.Ref) (err error) {
	const tries = 10
	live.Access = driver.AccessWrite
	for range tries {
		err = e.commitTo(ctx, live)
		if !errors.Is(err, authority.ErrConflict) {
			return err
		}
	}
	return err
}

// buildTransaction returns the commit that follows the given head, and false if no epoch needs to
// be skipped.
func (e epochSkip) buildTransaction(now authority.Head) (authority.Transaction, bool) {
	next := head.Of(now.Projection)
	if e.releases {
		e.releaseSupersededLeases(&next)
	}
	if !next.RaiseEpochs(e.epochs, e.g.now()) {
		return authority.Transaction{}, false
	}
	event := canonical.Map{}
	event.SetText("schema_version", "loopx_migrate_lease_epochs_v1")
	event.SetText("goal_id", e.g.Place.GoalID())
	event.SetText("operation_id", e.operation)
	events := authority.Canonical(canonical.List(event.Spell()))
	return authority.Transaction{Cursor: now.Cursor + 1, OperationID: e.operation, Events: events, Receipts: events, Projection: next.Spell()}, true
}

// releaseSupersededLeases keeps a former holder from becoming the newest one when its lease's epoch is raised.
func (e epochSkip) releaseSupersededLeases(h *head.Head) {
	now := e.g.now().UTC().Format(time.RFC3339)
	for todo, epoch := range h.Epochs() {
		if lease := h.Leases.Of(todo); epoch < e.epochs[todo] && lease.Text("status") == "active" {
			lease.SetText("status", "released")
			lease.SetText("released_at", now)
			lease.SetText("updated_at", now)
			h.Leases.Put(todo, lease.Spell())
		}
	}
}

func (e epochSkip) commitTo(ctx context.Context, to driver.Ref) error {
	return e.g.With(ctx, to, func(store authority.History) error {
		now, err := store.Load(ctx)
		if err != nil {
			return err
		}
		tx, needed := e.buildTransaction(now)
		if !needed {
			return nil
		}
		_, err = store.Commit(ctx, authority.CommitRequest{Expected: now.Revision, OperationID: tx.OperationID,
			Events: tx.Events, Projection: tx.Projection, Receipts: tx.Receipts})
		return err
	})
}

// commitBehindFence is commitTo for a server, where the fence must not be lifted: nothing else
// keeps out agents on other hosts. The Goal becomes a candidate, takes the commit from the
// importer, and is fenced again. An interrupted run may have left it a candidate.
func (e epochSkip) commitBehindFence(ctx context.Context, s postgresStore, fence string) error {
	to := s.defaultLocationRef(driver.AccessWrite)
	to.CandidateID = fence
	return s.withServer(ctx, func(store authority.History, server driver.ServerStore) error {
		now, err := store.Load(ctx)
		if err != nil {
			return err
		}
		end := now.Cursor
		if tx, needed := e.buildTransaction(now); needed {
			if err := server.RecallCandidate(ctx, fence, authority.Applied{Cursor: now.Cursor, Revision: now.Revision}); err != nil {
				return err
			}
			if err := appendOneCommit(ctx, e.g, to, tx); err != nil {
				return err
			}
			end = tx.Cursor
		}
		glance, err := e.g.Stores.Glance(ctx, to)
		if err != nil || glance.Candidate != fence {
			return err
		}
		return server.FenceCandidateOf(ctx, fence, end)
	})
}

func appendOneCommit(ctx context.Context, g *Goal, to driver.Ref, tx authority.Transaction) (err error) {
	candidate, err := g.Stores.Candidate(ctx, to)
	if err != nil {
		return err
	}
	defer Closing(candidate, &err)
	if _, _, err := candidate.Head(ctx); err != nil {
		return err
	}
	if err := candidate.Append(ctx, authority.Row{Transaction: tx, StateDigest: authority.DigestOf(tx.Projection)}); err != nil {
		return err
	}
	return candidate.Seal(ctx)
}
