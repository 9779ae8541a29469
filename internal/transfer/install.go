package transfer

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/backup"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/transfer/record"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// installation moves a recorded restore from its stage into place.
type installation struct {
	f     *cutover.Flow
	open  *record.Record
	stage backup.Stage
}

// install can be repeated after a kill at any point. The selector comes last.
func install(ctx context.Context, f *cutover.Flow, open *record.Record) (cutover.Result, error) {
	stage, err := stageOf(f, open.ID)
	if err != nil {
		return cutover.Result{}, err
	}
	in := installation{f, open, stage}
	if !in.selected() {
		err = locked(ctx, f, open.StateFile, CommandRestore, func() error {
			if !resumable(ctx, f, open) {
				return hold.Refuse(hold.KindUnproved, "step_unfinished", "its staged store is gone, or the Goal has changed since; run restore again, or abort")
			}
			for _, step := range []func(context.Context) error{in.block, in.register, in.store, in.files, in.stateFile, in.leaveServer, in.closeManifest, in.publish} {
				if err := step(ctx); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err == nil {
		f.Registration, err = fence.ReadRegistry(open.Registry, open.GoalID)
	}
	if err != nil {
		return cutover.Result{}, unfinished(open, err)
	}
	result := cutover.Result{Facts: facts(open), Notes: syncGlobal(ctx, f, open)}
	if pathname.Exists(in.kept("")) {
		result.Facts["quarantine"] = f.Place.Rel(in.kept(""))
	}
	if err = ctx.Err(); err == nil {
		err = faultio.RemoveAll(stages(f))
	}
	if err == nil {
		err = open.Close(f.Folder, record.Restored)
	}
	return result, unfinished(open, err)
}

// resumable reports whether a restore still has its new store, and nothing was written to what it replaces.
func resumable(ctx context.Context, f *cutover.Flow, open *record.Record) bool {
	stage, err := stageOf(f, open.ID)
	in := installation{f, open, stage}
	if in.selected() {
		return true
	}
	if err == nil && !in.frozen() {
		now, err := fingerprint(ctx, f, open.StateFile)
		if err != nil || now != open.Replaces {
			return false
		}
	}
	return err == nil && pathname.Exists(stage.StateFile()) && (in.entered(ctx) || pathname.Exists(stagedStore(stage, "").Path))
}

// reopened is the hand-over that a restore was to end, as it was before.
func reopened(f *cutover.Flow, restoring *record.Record) (*record.Record, error) {
	away, err := record.Closed(f.Folder, restoring.Ends)
	if away != nil {
		away.State = record.HandedOver
	}
	return away, err
}

// abandon closes a restore that has not frozen the Goal, and so has changed nothing.
func abandon(f *cutover.Flow, open *record.Record) error {
	if err := faultio.RemoveAll(stages(f)); err != nil {
		return err
	}
	away, err := reopened(f, open)
	if err != nil {
		return err
	}
	if away != nil {
		return away.Save(f.Folder, record.HandedOver)
	}
	return open.Close(f.Folder, record.Abandoned)
}

func (in installation) frozen() bool {
	frozen := fence.ReadSelector(in.f.Place).Frozen
	return frozen != nil && frozen.MigrationID == in.open.ID
}

func (in installation) selected() bool {
	s := fence.ReadSelector(in.f.Place).Selection
	return s != nil && s.StoreIdentity == in.open.Store.Identity
}

func (in installation) entered(ctx context.Context) bool {
	now, err := in.f.Stores.Glance(ctx, in.f.Goal().Ref(authority.KindSQLite, side.AccessUntouched))
	return err == nil && now.Identity == in.open.Store.Identity
}

// kept is where a file goes that the restore replaces.
func (in installation) kept(name string) string {
	return filepath.Join(in.f.Folder.Quarantine(in.open.ID), name)
}

// block stops every writer: the frozen selector those of a store, the writer fence those of Markdown files.
func (in installation) block(context.Context) error {
	if err := atomicfile.MkdirAll(filepath.Dir(in.f.Place.Selector()), 0o700); err != nil {
		return err
	}
	if err := freeze(in.f, in.open); err != nil {
		return err
	}
	return in.replace(in.stage.Place.WriterFence(), in.f.Place.WriterFence(), filepath.Base(in.f.Place.WriterFence()))
}

func (in installation) register(ctx context.Context) error { return register(ctx, in.f, in.open) }

// register writes a record's entry into the project's registry.
func register(ctx context.Context, f *cutover.Flow, r *record.Record) error {
	return registry.Edit(ctx, r.Registry, f.LockWait, func(project *registry.Registry) {
		named := pathname.Resolve(project.Root(), projectOf(r.Registry))
		if !pathname.Same(named, f.Place.Root()) && !hasOthers(*project, r.GoalID) && (named != "" || r.Command == CommandRestore) {
			project.SetRoot(f.Place.Root())
		}
		project.Put([]byte(r.Entry))
	})
}

// store quarantines the old stores with their logs, and moves the new one into place.
func (in installation) store(ctx context.Context) error {
	if in.entered(ctx) {
		return nil
	}
	place := in.f.Place
	for _, old := range []string{place.Database(), place.Database() + "-wal", place.Database() + "-shm", place.Database() + "-journal", place.Journal()} {
		if err := move(old, in.kept(filepath.Base(old))); err != nil {
			return err
		}
	}
	return move(stagedStore(in.stage, "").Path, place.Database())
}

// move renames a file if it exists. Stores may be on another disk than the migration folder.
func move(from, to string) error {
	if there, err := side.Exists(from); err != nil || !there {
		return err
	}
	if err := atomicfile.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	if err := atomicfile.Move(from, to); !errors.Is(err, syscall.EXDEV) {
		return err
	}
	if err := atomicfile.Copy(from, to); err != nil {
		return err
	}
	return atomicfile.Remove(from)
}

// files installs goals/ID. This host's files are newer than the backup's and stay, unless the Goal was away.
func (in installation) files(ctx context.Context) error {
	from, to := in.stage.Files(), backup.GoalFiles(in.f.Place)
	if !pathname.Exists(from) {
		return nil
	}
	if there, err := side.Exists(to); err != nil {
		return err
	} else if !there {
		if err := atomicfile.MkdirAll(filepath.Dir(to), 0o700); err != nil {
			return err
		}
		if err := atomicfile.Move(from, to); !errors.Is(err, syscall.EXDEV) {
			return err
		}
	}
	return filepath.WalkDir(from, func(staged string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return errors.Join(err, ctx.Err())
		}
		rest := staged[len(from)+1:]
		target := filepath.Join(to, rest)
		info, err := os.Lstat(target)
		switch {
		case linked(to, target), errors.Is(err, syscall.ENOTDIR), err == nil && (in.open.Ends == "" || !info.Mode().IsRegular()):
			return nil
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return err
		}
		return in.replace(staged, target, filepath.Join("goal", rest))
	})
}

// linked reports whether a path, or a folder between it and base, is a link.
func linked(base, path string) bool {
	for ; len(path) > len(base); path = filepath.Dir(path) {
		if info, err := os.Lstat(path); err == nil && info.Mode()&(fs.ModeSymlink|fs.ModeIrregular) != 0 {
			return true
		}
	}
	return false
}

// replace copies a staged file over another, which goes to the quarantine first if it differs.
func (in installation) replace(staged, target, name string) error {
	if same, err := in.keep(staged, target, name); same || err != nil {
		return err
	}
	if err := atomicfile.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		return err
	}
	return atomicfile.Copy(staged, target)
}

func (in installation) keep(staged, target, name string) (same bool, err error) {
	old, _, err := side.DigestFile(target)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if now, _, err := side.DigestFile(staged); err != nil || now == old {
		return true, err
	}
	if err := atomicfile.MkdirAll(filepath.Dir(in.kept(name)), 0o700); err != nil {
		return false, err
	}
	return false, atomicfile.Copy(target, in.kept(name))
}

// stateFile keeps the owner and the mode of a file that is there.
func (in installation) stateFile(context.Context) error {
	if same, err := in.keep(in.stage.StateFile(), in.open.StateFile, filepath.Base(in.open.StateFile)); same || err != nil {
		return err
	}
	state, err := system.ReadFile(in.stage.StateFile())
	if err != nil {
		return err
	}
	if err := side.PutFile(in.open.StateFile, state); err != nil {
		return err
	}
	if back, err := system.ReadFile(in.open.StateFile); err != nil || bytes.Equal(back, state) {
		return err
	}
	return hold.Refuse(hold.KindUnproved, "read_back_differs", "the state file does not read back as it was written")
}

// leaveServer quarantines the rows that a hand-over left in PostgreSQL, so that a later migration can go there.
func (in installation) leaveServer(ctx context.Context) error {
	if in.open.Ends == "" {
		return nil
	}
	away, err := record.Closed(in.f.Folder, in.open.Ends)
	if err != nil || away == nil || away.Store.Tenant == "" {
		return err
	}
	return asOwner(ctx, in.f, away, func(store side.Store) error {
		return inServer(ctx, in.f.Goal(), store, func(server side.Standing) error {
			_, err := server.SetAside(ctx, away.FenceID())
			return err
		})
	})
}

// closeManifest ends what this host knew of the replaced store, and records the new head.
func (in installation) closeManifest(ctx context.Context) error {
	folder := in.f.Folder
	snap, err := folder.Load()
	if _, damaged := errors.AsType[*manifest.TamperedError](err); damaged {
		err = move(filepath.Join(folder.Dir(), "manifest.json"), in.kept("manifest.json"))
	} else if err == nil {
		err = folder.Close(snap)
	}
	if err = errors.Join(err, folder.EndAdoption(), reconcile.Remember(in.f.Goal(), false)); err != nil {
		return err
	}
	last, err := side.Ask(ctx, in.f.Stores, in.f.Goal().Live(in.open.Store, side.AccessUntouched), side.History.Load)
	if err != nil {
		return err
	}
	return folder.Forget(manifest.Seen{Identity: in.open.Store.Identity, Cursor: last.Cursor, Epochs: head.Of(last.Projection).Epochs()})
}

func (in installation) publish(ctx context.Context) error {
	g, store := in.f.Goal(), in.open.Store
	if err := g.EndsAsBound(ctx, g.Live(store, side.AccessUntouched), store); err != nil {
		return err
	}
	return fence.Select(in.f.Place, fence.Selection{Provider: store.Kind, GoalID: in.open.GoalID, StoreIdentity: store.Identity})
}
