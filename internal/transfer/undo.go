package transfer

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/transfer/record"
	"github.com/loopx-project/loopx-migrate/side"
)

// A restore can be undone until it selects the new store. The undo puts back what decides whether and
// where agents work. Run history, notes and instructions that were restored by then stay.

// before is what an undo needs to know of this host.
func (x *restore) before() *record.Before {
	b := &record.Before{Root: x.here.registry.Root(), StateFile: x.here.state != nil, WriterFence: pathname.Exists(x.f.Place.WriterFence())}
	if x.here.entry != nil {
		b.Entry = string(x.here.entry.JSON())
	}
	return b
}

// canUndo reports whether a restore has not selected its store. Release 0.4.0 recorded too little to undo one that has frozen the Goal.
func (in installation) canUndo() bool {
	return !in.selected() && (in.open.Before != nil || !in.frozen())
}

// fail undoes a restore after an error, so that a fault which lasts leaves no Goal frozen.
func (in installation) fail(ctx context.Context, cause error) (cutover.Result, error) {
	if !in.canUndo() {
		return cutover.Result{}, unfinished(in.open, cause)
	}
	if err := abandon(context.WithoutCancel(ctx), in.f, in.open); err != nil {
		return cutover.Result{}, unfinished(in.open, errors.Join(cause, err))
	}
	return cutover.Result{Effect: "the restore was undone, except for any logs, notes and instructions that it had written"}, cause
}

func planAbandon(f *cutover.Flow, r cutover.Request, open *record.Record) (cutover.Plan, error) {
	in, p := installation{f: f, open: open}, newPlan(f, r)
	if !in.canUndo() {
		return cutover.Plan{}, open.Refusal()
	}
	if p.Effects = []string{"discard the interrupted restore"}; in.frozen() {
		p.Effects = append(p.Effects, "put back the store, state file and registry entry that it replaced, and unfreeze the Goal")
	}
	return p, nil
}

// abandon undoes a restore and closes its record.
func abandon(ctx context.Context, f *cutover.Flow, open *record.Record) error {
	stage, err := stageOf(f, open.ID)
	if err != nil {
		return err
	}
	if in := (installation{f, open, stage}); in.frozen() {
		// The state file's lock is in the project, which may be what failed. The frozen selector keeps its writers out.
		if err := locked(ctx, f, "", cutover.CommandAbort, func() error { return in.undo(ctx) }); err != nil {
			return err
		}
	}
	switch away, unread := reopened(f, open); {
	case unread != nil:
		return unread
	case away != nil:
		err = away.Save(f.Folder, record.HandedOver)
	default:
		err = open.Close(f.Folder, record.Abandoned)
	}
	if err == nil {
		_ = faultio.RemoveAll(stages(f)) // else the next restore removes it
	}
	return err
}

func (in installation) undo(ctx context.Context) error {
	if err := in.undoStore(ctx); err != nil {
		return err
	}
	// Without the writer fence, restored files that cannot be taken back would be a Goal in Markdown files.
	if errors.Join(in.putBack(in.open.StateFile, in.open.Before.StateFile), in.undoEntry(ctx)) == nil {
		if err := in.putBack(in.f.Place.WriterFence(), in.open.Before.WriterFence); err != nil {
			return err
		}
	}
	return fence.Restore(in.f.Place, in.open.Selector)
}

func (in installation) undoStore(ctx context.Context) error {
	place := in.f.Place
	if in.entered(ctx) && move(place.Database(), stagedStore(in.stage, "").Path) != nil { // in the stage, resume can still use it
		if err := remove(place.Database()); err != nil {
			return err
		}
	}
	for _, old := range storeFiles(place) {
		if kept := in.kept(filepath.Base(old)); move(kept, old) != nil {
			if err := atomicfile.Copy(kept, old); err != nil {
				return err
			}
		}
	}
	return nil
}

// putBack returns a file from the quarantine, or removes one that the restore has added.
func (in installation) putBack(path string, existed bool) error {
	if !existed {
		return remove(path)
	}
	text, err := system.ReadAtMost(in.kept(filepath.Base(path)), system.MaxState)
	if errors.Is(err, fs.ErrNotExist) { // it was not replaced
		return nil
	} else if err != nil {
		return err
	}
	if now, err := system.ReadAtMost(path, system.MaxState); err == nil && string(now) == string(text) {
		return nil
	}
	return side.PutFile(path, text)
}

func (in installation) undoEntry(ctx context.Context) error {
	before, id := in.open.Before, in.open.GoalID
	now, err := registry.Read(in.open.Registry)
	if entry := now.Entry(id); err != nil || entry == nil || string(entry.JSON()) == before.Entry {
		return err
	}
	return registry.Edit(ctx, in.open.Registry, in.f.LockWait, func(project *registry.Registry) {
		if before.Root != "" {
			project.SetRoot(before.Root)
		}
		if before.Entry == "" {
			project.Remove(id)
		} else {
			project.Put([]byte(before.Entry))
		}
	})
}

func remove(path string) error {
	if there, err := side.Exists(path); err != nil || !there {
		return err
	}
	return atomicfile.Remove(path)
}
