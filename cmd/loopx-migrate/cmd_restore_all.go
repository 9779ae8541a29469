package main

import (
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/dialog"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// markGoalThatHasLeft keeps restore --all from reviving a Goal that was uninstalled here, was handed over, or is served
// by another host. found are the Goals of this machine.
func markGoalThatHasLeft(s *dialog.RestoreSource, found []discovery.Found, c locate.Choice, around fence.Surroundings) {
	i := slices.IndexFunc(found, func(f discovery.Found) bool { return f.ID == s.GoalID && f.Set != nil && !f.IsOutside })
	goal := discovery.Found{IsUninstalled: wasUninstalled(s, c, around)} // a Goal in Markdown files leaves no store
	if i >= 0 && (found[i].Set.Choice.Registry != "" || found[i].ExplainAbsence() != "") {
		goal = found[i]
	}
	if isHandedBack := s.File != nil && s.File.HandOver; isHandedBack {
		return
	}
	s.Absence = goal.ExplainAbsence()
	switch {
	case goal.IsUninstalled:
		s.Code = "goal_not_registered"
	case goal.IsHandedOver:
		s.Code = "handed_over"
	case goal.IsJoined():
		s.Code = hold.LedElsewhere
	}
}

// wasUninstalled asks the machine's registry, and that of the project to which a backup would be restored.
func wasUninstalled(s *dialog.RestoreSource, c locate.Choice, around fence.Surroundings) bool {
	root := pathname.Resolve(c.RuntimeRoot, around.Folder)
	if root == "" {
		root, _ = fence.DefaultRoot(around) // the restore refuses two default roots
	}
	var projects []string
	if s.File != nil {
		if project := transfer.FindProject(s.File, s.GoalID, around.Home); project.Exists {
			projects = append(projects, filepath.Join(project.New, ".loopx", "registry.json"))
		}
	}
	return discovery.WasUninstalled(s.GoalID, root, projects...)
}

// listGoalsWithoutSource returns the machine's own Goals of which a folder has no file.
func listGoalsWithoutSource(found []discovery.Found, sources []dialog.RestoreSource) (others []discovery.Found) {
	for _, goal := range found {
		hasSource := slices.ContainsFunc(sources, func(s dialog.RestoreSource) bool { return s.GoalID == goal.ID })
		if goal.Set != nil && !hasSource && goal.ExplainAbsence() == "" {
			others = append(others, discovery.Found{ID: goal.ID, Excluded: "the folder has no backup or copy of it"})
		}
	}
	return others
}
