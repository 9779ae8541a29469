package check

import (
	"context"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/git"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/side"
)

// projectRegistry returns the registry that agents use in the Goal's project, also if the Goal was found in the
// machine's registry.
func projectRegistry(g *side.Goal) string {
	if filepath.Base(g.Registration.Path) == registry.Global {
		global, _ := registry.Read(g.Registration.Path) // LoopX reports a registry that cannot be read
		if source := global.Entry(g.Place.GoalID()).Text("source_registry"); filepath.IsAbs(source) {
			return source
		}
	}
	return g.Registration.Path
}

// checkSourceRegistry finds faults of the project's registry that quota plan misses when it reads the machine's.
func (c Checker) checkSourceRegistry(ctx context.Context) error {
	switch source := projectRegistry(c.Goal); {
	case source == c.Goal.Registration.Path:
	case !pathname.Exists(source):
		return noTurnError{"the project's registry is missing", "restore " + source}
	case git.Tracks(ctx, source):
		return trackedRegistryError(source)
	}
	return nil
}

// FindTrackedRegistry returns a cause and its remedy if git tracks the project's registry, and otherwise empty
// strings. LoopX gives no turn in such a project.
func FindTrackedRegistry(ctx context.Context, g *side.Goal) (cause, remedy string) {
	path := projectRegistry(g)
	if path == "" || !git.Tracks(ctx, path) {
		return "", ""
	}
	tracked := trackedRegistryError(path)
	return tracked.cause, tracked.remedy
}

func trackedRegistryError(path string) noTurnError {
	return noTurnError{"git tracks its registry", "run `git rm --cached` on " + path + ", and add it to .gitignore. " +
		"Pulling that commit deletes the file in other clones, so have their owners save it"}
}
