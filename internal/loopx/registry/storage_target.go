package registry

import (
	"context"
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
