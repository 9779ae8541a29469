package preflight

import (
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// AskGoal examines a Goal that nobody has named. It returns a refusal if the user is in another LoopX project than the
// Goal's, and otherwise nil. A clone that has the Goal's state file is no other project.
func AskGoal(around fence.Surroundings, goalID, project string) error {
	if around.Registry != "" {
		return nil
	}
	for below, folder := "", around.Folder; folder != below; below, folder = folder, filepath.Dir(folder) {
		if pathname.LeadToSameFile(folder, around.Home) || pathname.LeadToSameFile(folder, project) {
			return nil
		}
		ids := listGoalsOfProject(folder)
		if len(ids) > 0 && !slices.Contains(ids, goalID) {
			return failure.Refuse(failure.KindUsage, "goal_id_required",
				"this project has the Goal %s, but LoopX's defaults lead to %s of another project", ids[0], goalID).
				WithRemedy("name the Goal with --goal-id")
		}
		if len(ids) > 0 || pathname.Exists(filepath.Join(folder, ".git")) {
			return nil
		}
	}
	return nil
}

// listGoalsOfProject returns the Goals in a folder's registry, and those with a state file at a default location.
func listGoalsOfProject(folder string) (ids []string) {
	if own, err := fence.OpenRegistry(filepath.Join(folder, ".loopx", "registry.json")); err == nil {
		ids = own.IDs()
	}
	for _, file := range registry.ListDefaultStateFiles(folder) {
		ids = append(ids, filepath.Base(filepath.Dir(file)))
	}
	return ids
}
