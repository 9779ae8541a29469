package side

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/damage"
)

// sqliteStore is a file that has a fence of its own and may have a log beside it.
type sqliteStore struct{ baseStore }

// Close engages the triggers.
func (s sqliteStore) Close(ctx context.Context, fence string, _ func() error) error {
	return s.g.engageFence(ctx, s.defaultRef(AccessWrite), fence)
}

// Open drops the triggers.
func (s sqliteStore) Open(ctx context.Context, fence string) error {
	inPlace := s.defaultRef(AccessWrite)
	if there, err := Exists(inPlace.Path); err != nil || !there || fence == "" {
		return err
	}
	return s.g.liftFence(ctx, inPlace, fence)
}

// Load of a source that comes back takes the rows into a copy of the retired database. The
// copy's fence is lifted: it is behind the frozen selector, in a place where nobody looks.
func (s sqliteStore) Load(ctx context.Context, rows Rows) (authority.Lineage, error) {
	if s.end == Target {
		return s.baseStore.Load(ctx, rows)
	}
	export, err := s.stageRetiredCopy()
	if err == nil && export.Access != AccessCreate {
		err = s.g.liftFence(ctx, export, "")
	}
	if err != nil {
		return authority.Lineage{}, err
	}
	return authority.Lineage{}, s.g.appendInto(ctx, export, rows)
}

// stageRetiredCopy puts a copy of the retired store where the returning one is built. A retired store
// that was accepted as written to is not used.
func (s baseStore) stageRetiredCopy() (Ref, error) {
	ref, err := s.Ref(Staged, AccessWrite)
	if err != nil {
		return ref, err
	}
	if Rebuilds(s.m) || rewritesJournal(s.m) {
		ref.Access = AccessCreate
		return ref, atomicfile.MkdirAll(filepath.Dir(ref.Path), 0o700)
	}
	if there, err := Exists(ref.Path); err != nil || there {
		return ref, err
	}
	retired, err := s.pathAt(Retired)
	if err != nil {
		return ref, err
	}
	return ref, copyFile(retired, ref.Path)
}

// Leave empties the log first: one file is moved, and holds everything.
func (s sqliteStore) Leave(ctx context.Context, to Place) error {
	mine := to == Retired
	if !mine && !s.binding.Elsewhere {
		var err error
		if mine, err = s.isInstalled(ctx); err != nil {
			return err
		}
	}
	inPlace := s.defaultRef(AccessWrite)
	if there, err := Exists(inPlace.Path); err != nil {
		return err
	} else if mine && there {
		if err := s.g.Stores.Settle(ctx, inPlace); err != nil && (to == Retired || !damage.Is(err)) { // a damaged one moves with its log
			return explainOpenDatabase(inPlace.Path, err)
		}
	}
	if err := s.baseStore.Leave(ctx, to); err != nil || s.end == Source || s.binding.Elsewhere {
		return err
	}
	return s.restoreDisplaced()
}

// withFencer opens a store that can be fenced inside, and closes it.
func (g *Goal) withFencer(ctx context.Context, ref Ref, do func(History, Fencer) error) error {
	return g.With(ctx, ref, func(store History) error {
		fencer, able := store.(Fencer)
		if !able {
			return hold.Refuse(hold.KindRefused, "store_cannot_be_fenced", "the %s store has no fence of its own", ref.Kind)
		}
		return do(store, fencer)
	})
}

// engageFence engages a fence at the head the store has now. A writer that commits between the
// look and the fence makes the first try fail, and is then in the head.
func (g *Goal) engageFence(ctx context.Context, ref Ref, fence string) error {
	return g.withFencer(ctx, ref, func(store History, fencer Fencer) (err error) {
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

// liftFence takes a fence away, whichever stands when none is named.
func (g *Goal) liftFence(ctx context.Context, ref Ref, fence string) error {
	return g.withFencer(ctx, ref, func(_ History, fencer Fencer) error {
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
