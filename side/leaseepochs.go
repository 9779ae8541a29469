package side

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A lease's epoch never falls: a resource that saw a higher one refuses whoever has a lower one. A store that comes back without
// the commits of another one would give epochs out again. So it passes over those that are known, in a transaction of
// its own, before anybody can write to it.

// Return brings a store back to LoopX's place. A journal passes over the epochs where it rests: at LoopX's place LoopX's lock of it
// is held.
func Return(ctx context.Context, g *Goal, m *manifest.Manifest, from Store, pinned manifest.Binding) error {
	if resting, is := from.(journalStore); is && acceptsLoss(m) {
		now, err := resting.Now(AccessWrite)
		if err != nil {
			return err
		}
		if now.Path != g.Place.Journal() { // else it has come back, and did so before
			if err := g.Holds(ctx, now, pinned); err != nil {
				return err
			}
			if err := newEpochSkip(ctx, g, m).commitTo(ctx, now); err != nil {
				return err
			}
		}
	}
	return from.Return(ctx)
}

// GoesOn proves that a store has what was bound of it, and makes it fit to be the authority again.
func GoesOn(ctx context.Context, g *Goal, m *manifest.Manifest, from Store, fence string, pinned manifest.Binding) error {
	inPlace, err := from.Ref(OwnPlace, AccessUntouched)
	if err != nil {
		return err
	}
	if err := g.Holds(ctx, inPlace, pinned); err != nil || !acceptsLoss(m) {
		return err
	}
	switch s := from.(type) {
	case postgresStore:
		return newEpochSkip(ctx, g, m).commitBehindFence(ctx, s, fence)
	case sqliteStore: // the selector is frozen, and LoopX's locks are held
		inPlace.Access = AccessWrite
		if err := g.liftFence(ctx, inPlace, fence); err != nil {
			return err
		}
		if err := newEpochSkip(ctx, g, m).commitTo(ctx, inPlace); err != nil {
			return err
		}
		return g.engageFence(ctx, inPlace, fence)
	}
	return nil // LoopX 0.5 counts by its own files, and forgets a lease that ended
}

// acceptsLoss reports whether the command under way accepted that commits are lost.
func acceptsLoss(m *manifest.Manifest) bool {
	return m.Intent != nil && slices.ContainsFunc(m.Accepted, func(a manifest.Accepted) bool {
		return a.OperationID == m.Intent.OperationID && (a.Hold == hold.CommitsLost || a.Hold == hold.TargetRewound)
	})
}

// issuedEpochs are the epochs that the store which is given up gave out: those in its head, if that can be read, and those
// that were seen there before it lost them.
func issuedEpochs(ctx context.Context, g *Goal, m *manifest.Manifest) map[string]int64 {
	abandoned, pinned := Target, m.Target
	if m.Rollback != nil {
		abandoned, pinned = Source, m.Source
	}
	epochs := map[string]int64{}
	if seen, err := g.Folder.Seen(); err == nil && seen.Identity == pinned.Identity {
		maps.Copy(epochs, seen.Epochs)
	}
	ref, err := g.Store(m, abandoned).Ref(OwnPlace, AccessUntouched)
	if err != nil {
		return epochs
	}
	if last, err := Ask(ctx, g.Stores, ref, History.Load); err == nil {
		for todo, epoch := range head.Of(last.Projection).Epochs() {
			epochs[todo] = max(epochs[todo], epoch)
		}
	}
	return epochs
}

// epochSkip is the transaction that passes over epochs.
type epochSkip struct {
	g         *Goal
	operation string
	epochs    map[string]int64
}

// newEpochSkip is for a store that comes back.
func newEpochSkip(ctx context.Context, g *Goal, m *manifest.Manifest) epochSkip {
	return epochSkip{g, epochSkipID(m.Intent.OperationID), issuedEpochs(ctx, g, m)}
}

func epochSkipID(operation string) string {
	return "loopx-migrate:lease-epochs:" + authority.DigestOf([]byte(operation)).String()[:32]
}

// PassOver is for a store that lost commits and takes writes: whoever commits at the same time goes first.
func PassOver(ctx context.Context, g *Goal, live Ref, operation string, epochs map[string]int64) (err error) {
	const tries = 10
	live.Access = AccessWrite
	for range tries {
		err = epochSkip{g, epochSkipID(operation), epochs}.commitTo(ctx, live)
		if !errors.Is(err, authority.ErrConflict) {
			return err
		}
	}
	return err
}

// buildTransaction is the transaction after a head, and whether there is anything to pass over.
func (e epochSkip) buildTransaction(now authority.Head) (authority.Transaction, bool) {
	next := head.Of(now.Projection)
	if !next.PassOver(e.epochs, e.g.now()) {
		return authority.Transaction{}, false
	}
	event := canonical.Map{}
	event.SetText("schema_version", "loopx_migrate_lease_epochs_v1")
	event.SetText("goal_id", e.g.Place.GoalID())
	event.SetText("operation_id", e.operation)
	events := authority.Canonical(canonical.List(event.Spell()))
	return authority.Transaction{Cursor: now.Cursor + 1, OperationID: e.operation, Events: events, Receipts: events, Projection: next.Spell()}, true
}

func (e epochSkip) commitTo(ctx context.Context, to Ref) error {
	return e.g.With(ctx, to, func(store History) error {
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

// commitBehindFence is commit in a server, where agents of other hosts are kept out by the fence alone: the Goal takes the
// transaction as a candidate does, from the importer only. A run that died may have left it one.
func (e epochSkip) commitBehindFence(ctx context.Context, s postgresStore, fence string) error {
	to := s.defaultRef(AccessWrite)
	to.CandidateID = fence
	return s.withServer(ctx, func(store History, server Standing) error {
		now, err := store.Load(ctx)
		if err != nil {
			return err
		}
		end := now.Cursor
		if tx, needed := e.buildTransaction(now); needed {
			if err := server.RecallCandidate(ctx, fence, authority.Applied{Cursor: now.Cursor, Revision: now.Revision}); err != nil {
				return err
			}
			if err := appendOne(ctx, e.g, to, tx); err != nil {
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

func appendOne(ctx context.Context, g *Goal, to Ref, tx authority.Transaction) (err error) {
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
