package storeops

import (
	"context"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// LoopX's own migration leaves its source at the default location. A later migration to the same kind
// of store may therefore find an old store where its target belongs. The target may displace that
// store if it is empty or its history is a prefix of the source's. The old store is then kept next to
// the retired source, and is put back when the target is taken out of use.

func (s baseStore) displacedStorePath() string {
	name := filepath.Base(s.defaultLocationRef(driver.AccessReadOnly).Path)
	return filepath.Join(s.g.Folder.Retired(s.m.MigrationID), "displaced-"+name)
}

// findStoreBlockingInstall returns the path of a store that occupies the target's default location
// and may not be displaced, or "" if there is none. A store may be displaced only if its history is a
// prefix of the source's.
func (s baseStore) findStoreBlockingInstall(ctx context.Context, inPlace driver.Ref) (string, error) {
	where, err := s.FindOccupant(ctx)
	if where == "" || err != nil {
		return where, err
	}
	source, err := s.g.Endpoint(s.m, Source).CurrentRef(driver.AccessReadOnly)
	if err != nil {
		return "", err
	}
	beginning, err := IsPrefix(ctx, s.g, inPlace, source)
	if beginning {
		where = ""
	}
	return where, err
}

// installFrom moves the target from the given path to the default location, after moving any old
// store there aside. If the path does not exist, an interrupted run has already moved the target.
func (s baseStore) installFrom(ctx context.Context, from string) error {
	if exists, err := Exists(from); err != nil || !exists {
		return err
	}
	inPlace := s.defaultLocationRef(driver.AccessWrite)
	inPlace.Identity = "" // the old store has another identity
	if exists, err := Exists(inPlace.Path); err != nil {
		return err
	} else if exists {
		if err := s.g.Stores.Settle(ctx, inPlace); err != nil {
			return explainOpenDatabase(inPlace.Path, err)
		}
	}
	if err := s.moveStoreFile(inPlace.Path, s.displacedStorePath()); err != nil {
		return err
	}
	return s.moveStoreFile(from, inPlace.Path)
}

// installFromQuarantine moves a quarantined target back to the default location.
func (s baseStore) installFromQuarantine(ctx context.Context) error {
	aside, err := s.pathAt(Quarantine)
	if err != nil {
		return err
	}
	return s.installFrom(ctx, aside)
}

// targetMayDisplaceOldStore reports whether the file at the target's default location is an old store
// that the target may displace. It returns false if there is no selector or the selector names the
// target, because LoopX then uses that file as the authority.
func targetMayDisplaceOldStore(ctx context.Context, g *Goal, m *manifest.Manifest) bool {
	v := fence.ReadSelector(g.Place)
	if v.State != fence.SelectorFrozen && (v.State != fence.SelectorSelection || v.Selection.StoreIdentity == m.Target.Identity) {
		return false
	}
	where, err := g.Endpoint(m, Target).FindOccupant(ctx)
	return err == nil && where == ""
}

// restoreDisplacedStore moves the old store that the target displaced back to the default location.
func (s baseStore) restoreDisplacedStore() error {
	return s.moveStoreFile(s.displacedStorePath(), s.defaultLocationRef(driver.AccessReadOnly).Path)
}

// IsPrefix reports whether the history of the first store is a prefix of the second store's history, or
// equal to it. An empty history is a prefix of every history.
func IsPrefix(ctx context.Context, g *Goal, prefix, full driver.Ref) (bool, error) {
	beginning, err := g.Verify(ctx, prefix, nil, authority.Bookmark{})
	if class, _ := authority.ReasonOf(err); !diagnosis.IsUnread(err) && (class == authority.ClassFailed || class == authority.ClassUnavailable) {
		return false, nil // a damaged store does not count as a prefix
	}
	if err != nil {
		return false, err
	}
	end := beginning.End.Cursor
	if end == 0 {
		return true, nil
	}
	through, _, err := g.DigestThrough(ctx, full, end)
	return err == nil && through == beginning.Logical, err
}

// FindOccupant returns the path of a database that occupies the default location, or "" if there is none or
// the target may displace it.
func (s sqliteStore) FindOccupant(ctx context.Context) (string, error) {
	inPlace := s.defaultLocationRef(driver.AccessReadOnly)
	inPlace.Identity = ""
	return s.findStoreBlockingInstall(ctx, inPlace)
}
