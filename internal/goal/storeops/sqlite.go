package storeops

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// sqliteStore is a SQLite database: a file that has a fence of its own and may have a write-ahead
// log.
type sqliteStore struct{ baseStore }

// Fence fences the database with triggers.
func (s sqliteStore) Fence(ctx context.Context, fence string, _ func() error) error {
	return s.g.engageStoreFence(ctx, s.defaultLocationRef(driver.AccessWrite), fence)
}

// Unfence drops the fence's triggers.
func (s sqliteStore) Unfence(ctx context.Context, fence string) error {
	inPlace := s.defaultLocationRef(driver.AccessWrite)
	if exists, err := Exists(inPlace.Path); err != nil || !exists || fence == "" {
		return err
	}
	return s.g.liftStoreFence(ctx, inPlace, fence)
}

// CopyInto copies into a staged target or, in a rollback, appends to a copy of the retired database.
// Lifting that copy's fence is safe, because LoopX never opens a file in staging.
func (s sqliteStore) CopyInto(ctx context.Context, request CopyRequest) (authority.Lineage, error) {
	if s.role == Target {
		return s.baseStore.CopyInto(ctx, request)
	}
	export, err := s.stageRetiredCopy()
	if err == nil && export.Access != driver.AccessCreate {
		err = s.g.liftStoreFence(ctx, export, "")
	}
	if err != nil {
		return authority.Lineage{}, err
	}
	return authority.Lineage{}, s.g.appendCommitsToDatabase(ctx, export, request)
}

// stageRetiredCopy copies the retired source to staging for a rollback, unless the copy exists. If
// the source is to be rebuilt or written in another format, it copies nothing and returns a
// reference with AccessCreate.
func (s baseStore) stageRetiredCopy() (driver.Ref, error) {
	ref, err := s.Ref(Staged, driver.AccessWrite)
	if err != nil {
		return ref, err
	}
	if MustRebuildSource(s.m) || rollbackConvertsJournal(s.m) {
		ref.Access = driver.AccessCreate
		return ref, atomicfile.MkdirAll(filepath.Dir(ref.Path), 0o700)
	}
	if exists, err := Exists(ref.Path); err != nil || exists {
		return ref, err
	}
	retired, err := s.pathAt(Retired)
	if err != nil {
		return ref, err
	}
	return ref, copyFile(retired, ref.Path)
}

// Retire checkpoints the write-ahead log first, so that the one file that is moved contains every
// commit. Idle connections may remain open: the fence refuses their writes.
func (s sqliteStore) Retire(ctx context.Context, to Location) error {
	isOurs := to == Retired
	if !isOurs && !s.binding.Elsewhere {
		var err error
		if isOurs, err = s.isInstalled(ctx); err != nil {
			return err
		}
	}
	inPlace := s.defaultLocationRef(driver.AccessWrite)
	if exists, err := Exists(inPlace.Path); err != nil {
		return err
	} else if !exists { // an interrupted run may have moved only the database
		if _, err := removeIndexAndEmptyLog(inPlace.Path); err != nil {
			return err
		}
	} else if isOurs {
		if err := s.g.Stores.Settle(ctx, inPlace); err != nil && (to == Retired || !diagnosis.IsDamaged(err)) { // a damaged database moves with its log
			return explainOpenDatabase(inPlace.Path, err)
		}
	}
	if err := s.baseStore.Retire(ctx, to); err != nil || s.role == Source || s.binding.Elsewhere {
		return err
	}
	return s.restoreDisplacedStore()
}

// withFenceableStore opens a store that has a fence of its own, calls do and closes the store.
func (g *Goal) withFenceableStore(ctx context.Context, ref driver.Ref, do func(authority.History, driver.Fencer) error) error {
	return g.With(ctx, ref, func(store authority.History) error {
		fencer, ok := store.(driver.Fencer)
		if !ok {
			return failure.Refuse(failure.KindRefused, "store_cannot_be_fenced", "the %s store has no fence of its own", ref.Kind)
		}
		return do(store, fencer)
	})
}

// engageStoreFence engages a store's own fence at its current head. If a writer commits between reading
// the head and engaging the fence, it tries again with the new head.
func (g *Goal) engageStoreFence(ctx context.Context, ref driver.Ref, fence string) error {
	return g.withFenceableStore(ctx, ref, func(store authority.History, fencer driver.Fencer) (err error) {
		const tries = 10
		for range tries {
			head, failed := store.Load(ctx)
			if failed != nil && !errors.Is(failed, authority.ErrMissing) {
				return failed
			}
			err = fencer.EngageFence(ctx, fence, authority.Applied{Cursor: head.Cursor, Revision: head.Revision})
			if _, reason := authority.ReasonOf(err); reason != authority.ReasonRevisionMismatch {
				return err
			}
		}
		return err
	})
}

// liftStoreFence lifts the fence with the given id, or any engaged fence if the id is empty.
func (g *Goal) liftStoreFence(ctx context.Context, ref driver.Ref, fence string) error {
	return g.withFenceableStore(ctx, ref, func(_ authority.History, fencer driver.Fencer) error {
		id, engaged, err := fencer.Fence(ctx)
		if err != nil || !engaged {
			return err
		}
		if fence != "" {
			id = fence
		}
		return fencer.LiftFence(ctx, id)
	})
}
