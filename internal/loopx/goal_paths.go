package loopx

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
)

// ListGoalPaths returns the folders and files in which LoopX keeps a Goal.
func ListGoalPaths(place authority.Place, registration fence.Registration) []string {
	paths := []string{place.Root()}
	if registration.Path != "" {
		paths = append(paths, registration.Path)
	}
	if registration.StateFile != "" {
		paths = append(paths, filepath.Dir(registration.StateFile))
	}
	return slices.AppendSeq(paths, maps.Values(registration.EventLogs))
}
