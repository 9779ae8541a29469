package reconcile

import (
	"context"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// damageMarkerPath returns the path of an empty file that exists after a command has found a damaged store. The
// file names no store and only makes status verify them all, so no command is needed to clear it after a backup is
// restored.
func damageMarkerPath(g *storeops.Goal) string { return filepath.Join(g.Folder.Dir(), "damaged") }

type thoroughKey struct{}

// Thoroughly makes Suspect true for calls with the returned context.
func Thoroughly(ctx context.Context) context.Context {
	return context.WithValue(ctx, thoroughKey{}, true)
}

// Suspect reports whether the Goal's stores have to be verified in full, however long that takes.
func Suspect(ctx context.Context, g *storeops.Goal) bool {
	marked, _ := storeops.Exists(damageMarkerPath(g)) // an unreadable folder is reported through the manifest
	return marked || ctx.Value(thoroughKey{}) != nil
}

// Remember records whether a verification has found damage, for later calls of Suspect.
func Remember(g *storeops.Goal, damaged bool) error {
	marked, err := storeops.Exists(damageMarkerPath(g))
	switch {
	case err != nil || marked == damaged:
		return err
	case damaged:
		return atomicfile.Replace(damageMarkerPath(g), 0o600, nil)
	}
	return atomicfile.Remove(damageMarkerPath(g))
}
