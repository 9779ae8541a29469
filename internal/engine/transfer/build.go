package transfer

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// stageFilesForInstall durably writes to the stage everything that runInstallation needs. The backup is not read again
// afterwards.
func (x *restore) stageFilesForInstall(ctx context.Context, op cutover.Operation) (manifest.Binding, error) {
	proof, err := x.verifyStagedStore(ctx)
	if err != nil {
		return manifest.Binding{}, err
	}
	if err := x.stageRenderedStateFile(proof.Newest()); err != nil {
		return manifest.Binding{}, err
	}
	if err := x.stageWriterFence(op); err != nil {
		return manifest.Binding{}, err
	}
	return proof.Binding(manifest.Binding{Kind: x.store.Kind}), x.finishStaging()
}

func (x *restore) stageRenderedStateFile(now authority.Head) error {
	state, err := x.renderStateFile(now)
	if err != nil {
		return err
	}
	return storeops.PutFile(x.stage.StateFile(), state)
}

// verifyStagedStore verifies the staged store. It then advances the store's lease epochs past those that this host
// has seen, and verifies it again.
func (x *restore) verifyStagedStore(ctx context.Context) (storeops.Verification, error) {
	g, ref := x.f.Goal(), x.store
	proof, err := g.VerifyCandidate(ctx, ref, nil)
	if err == nil {
		err = bootstrap.CheckEqual(x.history.Lineage, proof.Lineage)
	}
	if err != nil || len(x.here.epochs) == 0 {
		return proof, err
	}
	if err := storeops.SupersedeLeases(ctx, g, ref, x.r.OperationID, x.here.epochs); err != nil {
		return proof, err
	}
	if err := g.Stores.Settle(ctx, ref); err != nil {
		return proof, err
	}
	return g.VerifyCandidate(ctx, ref, &proof)
}

// stageWriterFence stages a writer fence: the backup's, or else this host's, or else a new one derived from the
// first commit.
func (x *restore) stageWriterFence(op cutover.Operation) error {
	staged, first := x.stage.Place, x.history.firstEvent
	switch fence.ReadWriterFence(staged).State {
	case fence.WriterFenceEngaged:
		return nil
	case fence.WriterFenceUnreadable:
		if err := faultio.Remove(staged.WriterFence()); err != nil {
			return err
		}
	}
	if err := atomicfile.MkdirAll(staged.Transition(), 0o700); err != nil {
		return err
	}
	if fence.ReadWriterFence(x.f.Place).State == fence.WriterFenceEngaged && !x.here.unrelatedStore {
		return atomicfile.Copy(x.f.Place.WriterFence(), staged.WriterFence())
	}
	created := x.finalEntry().Text("creation_operation_id")
	if created == "" {
		return fence.ColdImport{OperationID: op.OperationID, Plan: op.Fingerprint}.EngageOldest(staged)
	}
	text, err := manifest.Encode(map[string]any{"schema_version": fence.NewGoalFenceSchema, "state": "engaged", "goal_id": x.goal.ID,
		"fence_id": "new-goal:" + created, "creation_operation_id": created, "creation_identity_sha256": first.Text("creation_identity_sha256"), "creation_completed": true})
	if err == nil {
		err = atomicfile.Replace(staged.WriterFence(), 0o600, text)
	}
	if err == nil && fence.ReadWriterFence(staged).State != fence.WriterFenceEngaged {
		err = failure.Refuse(failure.KindRefused, "backup_invalid", "the first commit in the backup is not the Goal's creation")
	}
	return err
}

// finishStaging adds the unchosen versions to the stage, syncs the extracted files, and removes any lock files that
// an import left among them.
func (x *restore) finishStaging() error {
	for _, name := range slices.Sorted(maps.Keys(x.unchosen)) {
		folder := replacedFolder
		if strings.HasPrefix(name, declinedFolder+"/") {
			folder = ""
		}
		if err := storeops.PutFile(filepath.Join(x.stage.Dir, folder, filepath.FromSlash(name)), x.unchosen[name]); err != nil {
			return err
		}
	}
	return filepath.WalkDir(x.stage.Dir, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name == x.stage.Place.Migration(), name == filepath.Join(x.stage.Place.Root(), "authority"):
			return fs.SkipDir // these held only the store that was copied from
		case entry.IsDir():
			return faultio.SyncDir(name)
		case name == x.contents.Archive, backup.Transient(name):
			return faultio.Remove(name)
		}
		file, err := faultio.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		return errors.Join(file.Sync(), file.Close())
	})
}
