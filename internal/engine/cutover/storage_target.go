package cutover

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// If LoopX created a Goal in a store, `loopx connect` looks for the receipt of that creation. A store that is rebuilt
// from the state file lacks it, as do the Markdown files, so the registry must stop asking for it.

const registryLabel = "Registry"

// previewNotesOnStorageTarget announces dropStorageTarget.
func (f *Flow) previewNotesOnStorageTarget() []Note {
	if registry.FindCreationTarget(f.Registration.Path, f.Place.GoalID()) == "" {
		return nil
	}
	const text = "coordination.storage_target will be removed, since loopx connect would look for the former store"
	return []Note{{registryLabel, text}}
}

// dropStorageTargetAfterImport runs when the Goal already takes writes. Agents do not depend on it, so a failure is
// only a warning.
func (f *Flow) dropStorageTargetAfterImport(ctx context.Context, r request.Request, result Result) []Note {
	if !r.Execute || result.Phase != manifest.PhasePromoted {
		return nil
	}
	now, _ := f.Folder.Load() // the result's health reports an unreadable manifest
	if m := now.Manifest; m == nil || m.Kept == nil || m.MigrationID != result.MigrationID {
		return nil
	}
	return f.dropStorageTarget(ctx)
}

func (f *Flow) dropStorageTarget(ctx context.Context) []Note {
	path := registry.FindCreationTarget(f.Registration.Path, f.Place.GoalID())
	if path == "" {
		return nil
	}
	if err := registry.DropStorageTarget(ctx, path, f.Place.GoalID(), f.LockWait); err != nil {
		const text = "loopx connect fails until you remove coordination.storage_target from the project's registry, which could not be changed: "
		return []Note{{human.WarningLabel, text + failure.AsRefusal(err).Sentence}}
	}
	return []Note{{registryLabel, "coordination.storage_target was removed"}}
}
