package side

import (
	"context"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// LoopX's own migration leaves the store that it came from where it stood. So a target may find
// an old one at its place. One that is a beginning of the source's history, or empty, is displaced: it
// is kept beside the retired source for as long as the target stands there, and comes back afterwards.

func (s baseStore) displacedPath() string {
	return filepath.Join(s.g.Folder.Retired(s.m.MigrationID), "displaced-"+filepath.Base(s.defaultRef(AccessUntouched).Path))
}

// findObstacle names what stands at LoopX's place and cannot be displaced.
func (s baseStore) findObstacle(ctx context.Context, inPlace Ref) (string, error) {
	where, err := s.Taken(ctx)
	if where == "" || err != nil {
		return where, err
	}
	source, err := s.g.Store(s.m, Source).Now(AccessUntouched)
	if err != nil {
		return "", err
	}
	beginning, err := Begins(ctx, s.g, inPlace, source)
	if beginning {
		where = ""
	}
	return where, err
}

// installFrom moves the target from another place to LoopX's, and what stands there out of the way. A target
// that is not at the other place was moved before the step died. A database that somebody has open
// is an error, and stays where it is.
func (s baseStore) installFrom(ctx context.Context, from string) error {
	if there, err := Exists(from); err != nil || !there {
		return err
	}
	inPlace := s.defaultRef(AccessWrite)
	inPlace.Identity = "" // that of the old store
	if there, err := Exists(inPlace.Path); err != nil {
		return err
	} else if there {
		if err := s.g.Stores.Settle(ctx, inPlace); err != nil {
			return err
		}
	}
	if err := moveOnce(inPlace.Path, s.displacedPath()); err != nil {
		return err
	}
	return moveOnce(from, inPlace.Path)
}

// installFromQuarantine brings a target back that was set aside.
func (s baseStore) installFromQuarantine(ctx context.Context) error {
	aside, err := s.pathAt(Quarantine)
	if err != nil {
		return err
	}
	return s.installFrom(ctx, aside)
}

// canDisplace reports whether what stands at LoopX's place beside a target that is somewhere else would
// be displaced. Without a selector, and with one that names the target, LoopX takes it for the authority.
func canDisplace(ctx context.Context, g *Goal, m *manifest.Manifest) bool {
	v := fence.ReadSelector(g.Place)
	if v.State != fence.SelectorFrozen && (v.State != fence.SelectorSelection || v.Selection.StoreIdentity == m.Target.Identity) {
		return false
	}
	where, err := g.Store(m, Target).Taken(ctx)
	return err == nil && where == ""
}

// restoreDisplaced puts the old store back to where it stood.
func (s baseStore) restoreDisplaced() error {
	return moveOnce(s.displacedPath(), s.defaultRef(AccessUntouched).Path)
}

// Begins reports whether one store holds the beginning, or all, of another's history. An empty one does.
func Begins(ctx context.Context, g *Goal, first, whole Ref) (bool, error) {
	beginning, err := g.Prove(ctx, first, nil, authority.Bookmark{})
	if class, _ := authority.ReasonOf(err); class == authority.ClassFailed || class == authority.ClassUnavailable {
		return false, nil // whatever it is, it is not that
	}
	if err != nil {
		return false, err
	}
	end := beginning.End.Cursor
	if end == 0 {
		return true, nil
	}
	through, _, err := g.Through(ctx, whole, end)
	return err == nil && through == beginning.Logical, err
}

// Taken lets a database pass that the target can displace.
func (s sqliteStore) Taken(ctx context.Context) (string, error) {
	inPlace := s.defaultRef(AccessUntouched)
	inPlace.Identity = ""
	return s.findObstacle(ctx, inPlace)
}

// Enter displaces what LoopX had left at the target's place.
func (s sqliteStore) Enter(ctx context.Context) error {
	if s.end == Source {
		return s.baseStore.Enter(ctx)
	}
	staged, err := s.pathAt(Staged)
	if err != nil {
		return err
	}
	return s.installFrom(ctx, staged)
}

// Return displaces it once more.
func (s sqliteStore) Return(ctx context.Context) error {
	if s.end == Source {
		return s.baseStore.Return(ctx)
	}
	return s.installFromQuarantine(ctx)
}
