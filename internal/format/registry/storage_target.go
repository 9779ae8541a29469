package registry

import (
	"context"
	"path/filepath"
	"time"
)

// DropStorageTarget removes coordination.storage_target from a Goal's entry. The key says that this
// host created the Goal's store. loopx connect then looks for the receipt of that creation, which a
// Goal that was joined does not have.
func DropStorageTarget(ctx context.Context, path, goal string, wait time.Duration) error {
	drop := func(r *Registry) (had bool) {
		entry := r.Entry(goal)
		coordination, err := ParseObject(entry.Get("coordination"))
		if err != nil || coordination.Get("storage_target") == nil {
			return false
		}
		coordination.Delete("storage_target")
		entry.Set("coordination", coordination.JSON())
		r.Put(entry.JSON())
		return true
	}
	if r, err := Read(path); err != nil || !drop(&r) {
		return err
	}
	return Edit(ctx, path, wait, func(r *Registry) { drop(r) })
}

// creationTarget is the schema of the storage target of a Goal that LoopX created in a store. The older schema only
// selects a kind of store.
const creationTarget = "loopx_new_goal_storage_target_v1"

// FindCreationTarget returns the project's registry if its entry says that LoopX created the Goal in a store, and
// otherwise "". path is that registry, or the machine's.
func FindCreationTarget(path, goal string) (project string) {
	r, _ := Read(path) // an unreadable registry says nothing
	if source := r.Entry(goal).Text("source_registry"); filepath.Base(path) == Global && filepath.IsAbs(source) {
		path = source
		r, _ = Read(path)
	}
	coordination, _ := ParseObject(r.Entry(goal).Get("coordination")) // a value that is not an object has no keys
	if target, _ := ParseObject(coordination.Get("storage_target")); target.Text("schema_version") != creationTarget {
		return ""
	}
	return path
}
