package transfer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"syscall"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// installation moves a recorded restore from its stage into place.
type installation struct {
	f     *cutover.Flow
	open  *transferlog.Record
	stage backup.Stage
}

// runInstallation installs a staged restore, and can be repeated after a kill at any point. The steps that cannot
// be undone come after the selector is published.
func runInstallation(ctx context.Context, f *cutover.Flow, open *transferlog.Record) (cutover.Result, error) {
	stage, err := stageOf(f, open.ID)
	if err != nil {
		return cutover.Result{}, err
	}
	in := installation{f, open, stage}
	if !in.isNewStoreSelected() {
		changed := false
		err := withInstallLocks(ctx, f, open.StateFile, func() error {
			if changed = in.destinationChanged(ctx); changed {
				return failure.Refuse(failure.KindUnproved, "step_unfinished", "the Goal has changed since; run restore again, or abort")
			}
			if !in.hasStage(ctx) {
				return failure.Refuse(failure.KindConflict, "plan_changed", "the store that the restore had staged is gone; run restore again")
			}
			return runInOrder(ctx, in.blockWriters, in.installRegistryEntry, in.quarantineUnchosenVersions, in.installFiles, in.installInstructions, in.installStateFile, in.installStore, in.publishSelector)
		})
		if changed {
			return cutover.Result{}, unfinishedError(open, err)
		} else if err != nil {
			return in.undoAfterError(ctx, err)
		}
	}
	err = runInOrder(ctx, in.installCounters, in.installProjectRecord, in.installOfferedValidations,
		in.quarantineServerRows, in.removeServiceToken, in.closeManifest)
	if err != nil {
		return cutover.Result{}, unfinishedError(open, err)
	}
	result, err := in.finishRestore(ctx)
	if err == nil {
		err = open.Close(f.Folder, transferlog.Restored)
	}
	return result, unfinishedError(open, err)
}

// finishRestore adds the Goal to the machine's registry, removes the stage, and returns the command's result.
func (in installation) finishRestore(ctx context.Context) (result cutover.Result, err error) {
	f, open := in.f, in.open
	if f.Registration, err = fence.ReadRegistry(open.Registry, open.GoalID); err != nil {
		return result, err
	}
	result = cutover.Result{Facts: recordFacts(open), Notes: syncGlobalRegistryOrWarn(ctx, f, open)}
	if len(open.OtherVersions) > 0 {
		text, _ := json.Marshal(open.OtherVersions) // strings always encode
		result.Facts[factOtherVersions] = string(text)
	}
	if pathname.Exists(in.quarantinePath("")) {
		result.Facts["quarantine"] = f.Place.Rel(in.quarantinePath(""))
	}
	if err := ctx.Err(); err != nil {
		return result, err
	}
	return result, faultio.RemoveAll(stagesDir(f))
}

// canResumeRestore reports whether an interrupted restore still has its new store, and nothing was written to the
// Goal that it replaces.
func canResumeRestore(ctx context.Context, f *cutover.Flow, open *transferlog.Record) bool {
	stage, err := stageOf(f, open.ID)
	in := installation{f, open, stage}
	return in.isNewStoreSelected() || err == nil && !in.destinationChanged(ctx) && in.hasStage(ctx)
}

// destinationChanged reports whether this host's selector, state file or store was written to after the restore
// recorded their fingerprint, and before it froze the Goal.
func (in installation) destinationChanged(ctx context.Context) bool {
	if in.blocksWriters() {
		return false
	}
	now, err := destinationFingerprint(ctx, in.f, in.open.StateFile)
	return err != nil || now != in.open.Replaces
}

func (in installation) hasStage(ctx context.Context) bool {
	return pathname.Exists(in.stage.StateFile()) && (in.isNewStoreInPlace(ctx) || pathname.Exists(stagedStore(in.stage, "").Path))
}

// loadEndedHandOver returns the record of the hand-over that a restore was going to end, in its earlier state
// HandedOver.
func loadEndedHandOver(f *cutover.Flow, restoring *transferlog.Record) (*transferlog.Record, error) {
	away, err := transferlog.Closed(f.Folder, restoring.Ends)
	if away != nil {
		away.State = transferlog.HandedOver
	}
	return away, err
}

func (in installation) isSelectorFrozen() bool {
	frozen := fence.ReadSelector(in.f.Place).Frozen
	return frozen != nil && frozen.MigrationID == in.open.ID
}

func (in installation) isNewStoreSelected() bool {
	s := fence.ReadSelector(in.f.Place).Selection
	return s != nil && s.StoreIdentity == in.open.Store.Identity
}

func (in installation) isNewStoreInPlace(ctx context.Context) bool {
	now, err := in.f.Stores.Glance(ctx, in.f.Goal().Ref(authority.KindSQLite, driver.AccessReadOnly))
	return err == nil && now.Identity == in.open.Store.Identity
}

// blockWriters stops all writers: the frozen selector stops those of a store, and the writer fence stops those of
// Markdown files.
func (in installation) blockWriters(ctx context.Context) error {
	if err := atomicfile.MkdirAll(filepath.Dir(in.f.Place.Selector()), 0o700); err != nil {
		return err
	}
	if err := freezeSelector(in.f, in.open); err != nil {
		return err
	}
	return in.installWriterFence(ctx)
}

func (in installation) installWriterFence(context.Context) error {
	return in.replaceFile(in.stage.Place.WriterFence(), in.f.Place.WriterFence(), filepath.Base(in.f.Place.WriterFence()))
}

// installRegistryEntry quarantines the project's entry if the restore changes it, and writes the new one.
func (in installation) installRegistryEntry(ctx context.Context) error {
	project, err := registry.Read(in.open.Registry)
	if err != nil {
		return err
	}
	entry, _ := registry.ParseObject([]byte(in.open.Entry)) // the entry was parsed before it was recorded
	if old := project.Entry(in.open.GoalID); old != nil && !bytes.Equal(settingsLines(old), settingsLines(entry)) {
		if err := storeops.PutFile(in.freeQuarantinePath(entryFile, authority.DigestOf(old.JSON())), old.JSON()); err != nil {
			return err
		}
	}
	return registerGoal(ctx, in.f, in.open)
}

// registerGoal writes a record's entry into the project's registry.
func registerGoal(ctx context.Context, f *cutover.Flow, r *transferlog.Record) error {
	return registry.Edit(ctx, r.Registry, f.LockWait, func(project *registry.Registry) {
		named := pathname.Resolve(project.Root(), projectOf(r.Registry))
		if !pathname.Same(named, f.Place.Root()) && !isUsedByOtherGoals(*project, r.GoalID, projectOf(r.Registry)) && (named != "" || r.Command == CommandRestore) {
			project.SetRoot(f.Place.Root())
		}
		project.Put([]byte(r.Entry))
	})
}

// installStore quarantines the old stores with their logs, and moves the new store to its default location.
func (in installation) installStore(ctx context.Context) error {
	if in.isNewStoreInPlace(ctx) {
		return nil
	}
	place := in.f.Place
	for _, old := range storeFiles(place) {
		if err := moveIfExists(old, in.quarantinePath(filepath.Base(old))); err != nil {
			return err
		}
	}
	return moveIfExists(stagedStore(in.stage, "").Path, place.Database())
}

func storeFiles(place authority.Place) []string {
	return []string{place.Database(), place.Database() + "-wal", place.Database() + "-shm", place.Database() + "-journal", place.Journal()}
}

// moveIfExists renames a file if it exists. It falls back to copying, since stores may be on another disk than the
// migration folder.
func moveIfExists(from, to string) error {
	if there, err := storeops.Exists(from); err != nil || !there {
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

// installStateFile quarantines the old state file and writes the staged one, keeping the old file's owner and
// mode.
func (in installation) installStateFile(context.Context) error {
	if same, err := in.quarantineIfDifferent(in.stage.StateFile(), in.open.StateFile, filepath.Base(in.open.StateFile)); same || err != nil {
		return err
	}
	state, err := system.ReadFile(in.stage.StateFile())
	if err != nil {
		return err
	}
	if err := storeops.PutFile(in.open.StateFile, state); err != nil {
		return err
	}
	if back, err := system.ReadFile(in.open.StateFile); err != nil || bytes.Equal(back, state) {
		return err
	}
	return failure.Refuse(failure.KindUnproved, "read_back_differs", "the state file does not read back as it was written")
}

// quarantineServerRows quarantines the rows that a hand-over left in PostgreSQL, so that a later migration can go there.
// It leaves the server alone if another runtime root has taken ownership.
func (in installation) quarantineServerRows(ctx context.Context) error {
	if in.open.Ends == "" {
		return nil
	}
	away, err := transferlog.Closed(in.f.Folder, in.open.Ends)
	if err != nil || away == nil || away.Store.Tenant == "" || records.IsLostIdentity(in.f.Folder, away.Store.Identity, away.Store.Tenant) {
		return err
	}
	if err := checkStillFenced(ctx, in.f, away); err != nil && failure.AsRefusal(err).Reason == hold.LedElsewhere {
		return nil
	}
	return changeFenceAsOwner(ctx, in.f, away, func(store storeops.Endpoint) error {
		return changeServerStore(ctx, in.f.Goal(), store, func(server driver.ServerStore) error {
			_, err := server.SetAside(ctx, away.FenceID())
			return err
		})
	})
}

// removeServiceToken removes this host's token if it had joined the service that handed the Goal over.
func (in installation) removeServiceToken(context.Context) error {
	if !pathname.Exists(gateway.LinkPath(in.f.Place)) {
		return nil
	}
	return gateway.RemoveLink(in.f.Place)
}

// closeManifest closes the manifest and clears this host's other records of the replaced store. It then records
// the new head.
func (in installation) closeManifest(ctx context.Context) error {
	folder := in.f.Folder
	snap, err := folder.Load()
	if _, damaged := errors.AsType[*manifest.TamperedError](err); damaged {
		err = moveIfExists(filepath.Join(folder.Dir(), "manifest.json"), in.quarantinePath("manifest.json"))
	} else if err == nil {
		err = folder.CloseMigration(snap)
	}
	if err = errors.Join(err, folder.EndAdoption(), reconcile.Remember(in.f.Goal(), false)); err != nil {
		return err
	}
	last, err := storeops.Query(ctx, in.f.Stores, storeops.QuickReadRef(in.f.Goal(), in.open.Store), authority.History.Load)
	if err != nil {
		return err
	}
	epochs := head.Of(last.Projection).Epochs()
	return folder.ResetSeen(manifest.Seen{Identity: in.open.Store.Identity, Cursor: last.Cursor, Epochs: epochs})
}

func (in installation) publishSelector(ctx context.Context) error {
	g, store := in.f.Goal(), in.open.Store
	if err := g.CheckLastCommit(ctx, g.Live(store, driver.AccessReadOnly), store); err != nil {
		return err
	}
	return fence.Select(in.f.Place, fence.Selection{Provider: store.Kind, GoalID: in.open.GoalID, StoreIdentity: store.Identity})
}
