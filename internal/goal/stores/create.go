package stores

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// Begin opens the store of a new Goal for writing, and creates the store if it does not exist.
func (o Opener) Begin(ctx context.Context, ref driver.Ref) (authority.History, error) {
	ref.Access = driver.AccessWrite
	switch ref.Kind {
	case authority.KindFile:
		ref.Access = driver.AccessCreate
		if err := o.AdoptIdentity(ref); err != nil {
			return nil, err
		}
	case authority.KindSQLite:
		if err := o.createDatabase(ctx, ref); err != nil {
			return nil, err
		}
	}
	return o.Open(ctx, ref)
}

// createDatabase creates an empty database unless one exists. It uses a temporary name and renames the file when
// it is complete, because a database left half-created by a kill could not be opened.
func (o Opener) createDatabase(ctx context.Context, ref driver.Ref) error {
	place := ref.Path
	if there, err := storeops.Exists(place); err != nil || there {
		return err
	}
	ref.Path += ".new"
	candidate, err := o.Candidate(ctx, ref)
	if err != nil {
		return err
	}
	if err := errors.Join(candidate.Seal(ctx), candidate.Close()); err != nil {
		return err
	}
	return atomicfile.Move(ref.Path, place)
}
