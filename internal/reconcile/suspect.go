package reconcile

import (
	"context"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/side"
)

// marker is an empty file that exists after a command has found a store damaged. It names no store: it only makes
// status verify them, so that restoring a backup needs no command to clear it.
func marker(g *side.Goal) string { return filepath.Join(g.Folder.Dir(), "damaged") }

type thorough struct{}

// Thoroughly makes Suspect true for calls with the returned context.
func Thoroughly(ctx context.Context) context.Context { return context.WithValue(ctx, thorough{}, true) }

// Suspect reports whether the Goal's stores have to be verified in full, however long that takes.
func Suspect(ctx context.Context, g *side.Goal) bool {
	marked, _ := side.Exists(marker(g)) // an unreadable folder is reported through the manifest
	return marked || ctx.Value(thorough{}) != nil
}

// Remember keeps for Suspect whether a verification has found damage.
func Remember(g *side.Goal, damaged bool) error {
	marked, err := side.Exists(marker(g))
	switch {
	case err != nil || marked == damaged:
		return err
	case damaged:
		return atomicfile.Replace(marker(g), 0o600, nil)
	}
	return atomicfile.Remove(marker(g))
}
