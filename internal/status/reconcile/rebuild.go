package reconcile

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Home returns the store that Rebuild replaces. It has the kind, format and identity of the damaged store, so that
// the agents' LoopX can read it and their revisions stay valid. Checksummed rows in a server are never rewritten,
// so a server's history is rebuilt in a local store.
func (r Repair) Home(m *manifest.Manifest) driver.Ref {
	like := r.Store
	if like.Ref.Path == "" {
		like = r.Copy
	}
	if like.Ref.Path == "" || Traits(r.g, like.Ref.Kind).IsMarkdown {
		like = Copy{Ref: driver.Ref{Kind: authority.KindSQLite}}
	}
	home := r.g.Ref(like.Ref.Kind, driver.AccessWrite)
	home.Identity, home.Format = like.Ref.Identity, like.Format
	if m != nil {
		for _, b := range []manifest.Binding{m.Source, m.Target} {
			if b.Kind == home.Kind {
				home.Identity, home.Format = cmp.Or(home.Identity, b.Identity), cmp.Or(home.Format, b.Format)
			}
		}
	}
	if s := fence.ReadSelector(r.g.Place).Selection; s != nil && s.Provider == home.Kind {
		home.Identity = s.StoreIdentity
	}
	if home.Identity == "" {
		home.Identity = storeops.MintIdentity(home.Kind, home.Goal, r.History[0].String())
	}
	return home
}

// Rebuild writes the history into a new store in dir, verifies it, and atomically renames it over home. The
// replaced store is kept in dir. The caller keeps writers out; commits made since Plan are included.
func (r Repair) Rebuild(ctx context.Context, home driver.Ref, dir string) error {
	if err := r.requireIntactStoreUnchanged(ctx); err != nil {
		return err
	}
	built := home
	built.Path = filepath.Join(dir, "rebuilt", filepath.Base(home.Path))
	if err := faultio.RemoveAll(filepath.Dir(built.Path)); err != nil { // left by a run that died
		return err
	}
	if err := errors.Join(atomicfile.MkdirAll(filepath.Dir(built.Path), 0o700), atomicfile.MkdirAll(filepath.Dir(home.Path), 0o700)); err != nil {
		return err
	}
	if r.Store.Ref.Path != "" && !r.Store.rewritten || r.Store.Selected {
		r.tails = append(r.tails[:len(r.tails):len(r.tails)], &tail{Copy: r.Store})
	}
	if err := r.writeStore(ctx, built); err != nil {
		return err
	}
	built.Access = driver.AccessReadOnly
	c, err := Read(ctx, r.g, built)
	if err != nil {
		return err
	}
	if !c.contains(r.History) {
		return failure.Refuse(failure.KindUnproved, "read_back_differs", "the rebuilt store does not hold the commits that were planned")
	}
	if now, err := r.g.Stores.Glance(ctx, r.Store.Ref); err == nil && now.End.Cursor > max(c.End(), r.Store.Claimed) {
		return failure.Refuse(failure.KindConflict, "plan_changed", "the damaged store took a commit after it was read").
			WithRemedy("stop this host's agents")
	}
	transfer := atomicfile.Copy
	if logged, err := storeops.Exists(home.Path + "-wal"); err != nil {
		return err
	} else if logged {
		// The write-ahead log must be moved away before the rename, and a database without its log may lack
		// commits. So a crash must leave no database at the default location, and must leave the verified one
		// where the next adopt finds it.
		verified := filepath.Join(dir, verifiedDir, filepath.Base(home.Path))
		if err := errors.Join(atomicfile.MkdirAll(filepath.Dir(verified), 0o700), atomicfile.Move(built.Path, verified)); err != nil {
			return err
		}
		built.Path, transfer = verified, atomicfile.Move
	}
	if err := moveOrCopyStore(ctx, r.g, home, filepath.Join(dir, filepath.Base(home.Path)), transfer); err != nil {
		return err
	}
	if err := faultio.Rename(built.Path, home.Path); err != nil {
		return err
	}
	return faultio.SyncDir(filepath.Dir(home.Path))
}

// requireIntactStoreUnchanged refuses to replace an intact store that has taken commits since it was compared.
func (r Repair) requireIntactStoreUnchanged(ctx context.Context) error {
	if r.Ref.Kind == "" || r.Ref.Quarantine != "" || Traits(r.g, r.Ref.Kind).IsMarkdown {
		return nil
	}
	now, err := r.g.Stores.Glance(ctx, r.Ref)
	if err == nil && now.End.Cursor > r.baseEnd {
		return failure.Refuse(failure.KindConflict, "plan_changed", "%s took a commit after it was compared", r.Ref.Kind.Called()).
			WithRemedy("stop this host's agents")
	}
	return err
}

// verifiedDir holds a rebuilt database between its verification and its rename.
const verifiedDir = "verified"

var errStopReading = errors.New("the journal takes no more rows")

func (r Repair) writeStore(ctx context.Context, to driver.Ref) (err error) {
	if to.Kind == authority.KindFile {
		if err := r.g.Stores.AdoptIdentity(to); err != nil {
			return err
		}
	}
	if to.Format != authority.FormatFileV0 {
		candidate, failed := r.g.Stores.Candidate(ctx, to)
		if failed != nil {
			return failed
		}
		defer storeops.Closing(candidate, &err)
		_, err = bootstrap.Copy(ctx, r, nil, candidate, nil)
		return err
	}
	to.Access = driver.AccessCreate // a candidate is in format v1, which an early LoopX cannot read
	return r.g.With(ctx, to, func(store authority.History) error {
		journal, able := store.(driver.Appender)
		if !able {
			return failure.Refuse(failure.KindRefused, "source_cannot_append", "the %s store takes no bulk append", to.Kind)
		}
		_, err := journal.Append(ctx, authority.Applied{}, func(yield func(authority.Transaction, error) bool) {
			_, err := r.Audit(ctx, nil, func(row authority.Row) error {
				if !yield(row.Transaction, nil) {
					return errStopReading
				}
				return nil
			})
			if err != nil && !errors.Is(err, errStopReading) {
				yield(authority.Transaction{}, err)
			}
		})
		return err
	})
}

// Move renames a local store, if it exists, after emptying its write-ahead log into it.
func Move(ctx context.Context, g *storeops.Goal, from driver.Ref, to string) error {
	return moveOrCopyStore(ctx, g, from, to, atomicfile.Move)
}

// moveOrCopyStore checkpoints a store and then moves or copies its file with transfer. A damaged or deleted database
// cannot be checkpointed. Its write-ahead log is moved too, or SQLite would apply it to the next database.
func moveOrCopyStore(ctx context.Context, g *storeops.Goal, from driver.Ref, to string, transfer func(from, to string) error) error {
	there, err := storeops.Exists(from.Path)
	if err == nil && there {
		err = settleUnlessDamaged(ctx, g, from)
	}
	if err != nil {
		return err
	}
	return g.MoveStoreFile(from.Path, to, func(path, to string) error {
		isLog := path != from.Path
		if !isLog && !there {
			return nil
		}
		if err := atomicfile.MkdirAll(filepath.Dir(to), 0o700); err != nil {
			return err
		}
		if isLog {
			return atomicfile.Move(path, to)
		}
		return transfer(path, to)
	})
}

func settleUnlessDamaged(ctx context.Context, g *storeops.Goal, store driver.Ref) error {
	store.Access = driver.AccessWrite
	err := g.Stores.Settle(ctx, store)
	_, reason := authority.ReasonOf(err)
	isUnrecognised := reason == authority.ReasonForeignStore // its metadata is damaged
	if err == nil || diagnosis.IsDamagedWhileFrozen(err) || isUnrecognised || isEmptyFile(store) {
		return nil
	}
	return err
}
