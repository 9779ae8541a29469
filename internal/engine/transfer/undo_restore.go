package transfer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A restore can be undone until it selects the new store. The undo puts back everything that determines whether
// and where agents work. Any run history, notes and instructions that were already restored stay.

// editedFolder holds, in the quarantine, what a person changed between an interrupted restore and its undo.
const editedFolder = "edited"

// stateBeforeRestore returns the state of this host that an undo has to put back.
func (x *restore) stateBeforeRestore() *transferlog.Before {
	b := &transferlog.Before{Root: x.here.registry.Root(), StateFile: x.here.state != nil, WriterFence: pathname.Exists(x.f.Place.WriterFence())}
	selector := fence.ReadSelector(x.f.Place)
	b.Selector = manifest.Selector{Present: selector.State != fence.SelectorAbsent, Text: string(selector.Text)}
	if x.here.entry != nil {
		b.Entry = string(x.here.entry.JSON())
	}
	return b
}

// canUndo reports whether a restore can be undone, which it can until it selects its store. A restore begun by
// release 0.4.0 recorded too little to be undone once it has frozen the Goal.
func (in installation) canUndo() bool {
	return !in.isNewStoreSelected() && (in.open.Before != nil || !in.isSelectorFrozen())
}

// blocksWriters reports whether the restore keeps agents out: by its frozen selector, or by a writer fence that an undo had to leave.
func (in installation) blocksWriters() bool {
	if frozen := in.isSelectorFrozen(); frozen || in.open.Before == nil || in.open.Before.WriterFence {
		return frozen
	}
	// Compare the fences: LoopX may have created a Goal with that id since, which has its own writer fence.
	grown, related, err := compareFilesByPrefix(in.f.Place.WriterFence(), in.stage.Place.WriterFence())
	return err == nil && related && grown == 0
}

// undoAfterError undoes a restore after an error, so that a persistent fault does not leave the Goal frozen.
func (in installation) undoAfterError(ctx context.Context, cause error) (cutover.Result, error) {
	if !in.canUndo() {
		return cutover.Result{}, unfinishedError(in.open, cause)
	}
	result, err := abandonRestore(context.WithoutCancel(ctx), in.f, in.open)
	if err != nil {
		return cutover.Result{}, unfinishedError(in.open, errors.Join(cause, err))
	}
	effect := "the restore was undone, except for any logs, notes and instructions that it had written"
	for _, warning := range result.Notes {
		effect += "; " + warning.Text
	}
	return cutover.Result{Effect: effect}, cause
}

func planAbandon(f *cutover.Flow, r request.Request, open *transferlog.Record) (cutover.Plan, error) {
	stage, err := stageOf(f, open.ID)
	in, p := installation{f, open, stage}, newPlan(f, r)
	if err != nil || !in.canUndo() {
		return cutover.Plan{}, cmp.Or(err, open.Refusal())
	}
	p.Effects = []string{"discard the interrupted restore"}
	if in.blocksWriters() {
		p.Effects = append(p.Effects, "put back the store, state file and registry entry that it replaced, and unfreeze the Goal")
	}
	return p, nil
}

// abandonRestore undoes a restore and closes its record. The notes name what it could not put back.
func abandonRestore(ctx context.Context, f *cutover.Flow, open *transferlog.Record) (result cutover.Result, err error) {
	stage, err := stageOf(f, open.ID)
	if in := (installation{f, open, stage}); err == nil && in.blocksWriters() {
		// Skip the state file's lock: it is in the project folder, which may be what failed. The selector or the
		// writer fence keeps the file's writers out.
		err = withLoopXLocks(ctx, f, "", request.CommandAbort, func() (err error) {
			result.Notes, err = in.undo(ctx)
			return err
		})
	}
	if err != nil {
		return result, err
	}
	switch away, unread := loadEndedHandOver(f, open); {
	case unread != nil:
		return result, unread
	case away != nil:
		err = away.Save(f.Folder, transferlog.HandedOver)
	default:
		err = open.Close(f.Folder, transferlog.Abandoned)
	}
	if err == nil {
		_ = faultio.RemoveAll(stagesDir(f)) // on failure, the next restore removes the stage
	}
	return result, err
}

// undo puts back the store, state file, registry entry, writer fence and selector. It restores the selector even
// if a file in the project cannot be put back.
func (in installation) undo(ctx context.Context) (left []cutover.Note, err error) {
	before := in.open.Before
	if err := in.undoStore(ctx); err != nil {
		return nil, err
	}
	for i, err := range []error{in.putBackFile(in.open.StateFile, in.stage.StateFile(), before.StateFile), in.undoRegistryEntry(ctx), in.putBackRemovedFiles()} {
		if err != nil {
			left = append(left, newNote("Warning", fmt.Sprintf("the %s was not put back (%s), and any earlier one is in %s",
				[]string{"state file", partEntry, "content of the Goal's folders"}[i], failure.FirstLine(err), in.quarantinePath(""))))
		}
	}
	if len(left) > 0 && !before.WriterFence { // without the fence, the restored files would be a Goal in Markdown files
		return nil, errors.Join(fence.Restore(in.f.Place, before.Selector), failure.Refuse(failure.KindUnproved, "step_unfinished", "%s", left[0].Text))
	}
	if err := in.putBackFile(in.f.Place.WriterFence(), in.stage.Place.WriterFence(), before.WriterFence); err != nil {
		return nil, err
	}
	return left, fence.Restore(in.f.Place, before.Selector)
}

func (in installation) undoStore(ctx context.Context) error {
	g, database := in.f.Goal(), in.f.Place.Database()
	staged := stagedStore(in.stage, "").Path // resume can use the new store there
	if in.isNewStoreInPlace(ctx) && g.MoveStoreFile(database, staged, moveIfExists) != nil {
		if err := removeIfExists(database); err != nil {
			return err
		}
	}
	if err := g.MoveStoreFile(in.quarantinePath(filepath.Base(database)), database, moveOrCopyBack); err != nil {
		return err
	}
	for _, old := range storeFiles(in.f.Place) {
		if old == database {
			continue
		}
		if err := moveOrCopyBack(in.quarantinePath(filepath.Base(old)), old); err != nil {
			return err
		}
	}
	return nil
}

// moveOrCopyBack puts back a quarantined file, if it exists. It copies one that cannot be moved.
func moveOrCopyBack(kept, old string) error {
	if moveIfExists(kept, old) == nil {
		return nil
	}
	return atomicfile.Copy(kept, old)
}

// putBackFile restores a file from the quarantine, or removes one that the restore has added. If somebody has
// edited the file since, a copy is quarantined first.
func (in installation) putBackFile(path, staged string, existed bool) error {
	name := filepath.Base(path)
	earlier, err := system.ReadAtMost(in.quarantinePath(name), system.MaxState)
	if existed && errors.Is(err, fs.ErrNotExist) { // the restore did not replace the file
		return nil
	} else if existed && err != nil {
		return err
	}
	now, err := system.ReadAtMost(path, system.MaxState)
	installed, _ := system.ReadAtMost(staged, system.MaxState) // without the stage, any content counts as edited
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil, existed && bytes.Equal(now, earlier):
		return err
	case !bytes.Equal(now, installed):
		if err := storeops.PutFile(in.freeQuarantinePath(editedFolder+"/"+name, authority.DigestOf(now)), now); err != nil {
			return err
		}
	}
	if !existed {
		return removeIfExists(path)
	}
	return storeops.PutFile(path, earlier)
}

func (in installation) undoRegistryEntry(ctx context.Context) error {
	before, id := in.open.Before, in.open.GoalID
	project, err := registry.Read(in.open.Registry)
	entry := project.Entry(id)
	if err != nil || entry == nil || sameJSON(entry.JSON(), before.Entry) {
		return err
	}
	if now := entry.JSON(); !sameJSON(now, in.open.Entry) {
		if err := storeops.PutFile(in.freeQuarantinePath(editedFolder+"/"+entryFile, authority.DigestOf(now)), now); err != nil {
			return err
		}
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

// sameJSON compares two JSON texts and ignores white space, which the registry does not preserve.
func sameJSON(a []byte, b string) bool {
	var first, second bytes.Buffer
	return json.Compact(&first, a) == nil && json.Compact(&second, []byte(b)) == nil && bytes.Equal(first.Bytes(), second.Bytes())
}

func removeIfExists(path string) error {
	if there, err := storeops.Exists(path); err != nil || !there {
		return err
	}
	return atomicfile.Remove(path)
}
