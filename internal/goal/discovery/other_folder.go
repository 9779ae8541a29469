package discovery

import (
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// IsInCopyOfProject reports whether folder is in a project whose own registry places the Goal in another folder. That
// is so in a copy of the project, and in a git worktree. A project that was renamed has no original.
func IsInCopyOfProject(folder string, goal locate.Home) bool {
	path := registry.Enclosing(folder)
	if path == "" || !pathname.Exists(goal.Registration.Project) {
		return false
	}
	entries, _ := registry.Read(path) // an unreadable registry has not selected the Goal
	entry := entries.Entry(goal.Place.GoalID())
	if entry.Text("repo") == "" || namesOwnProject(path, entry) {
		return false
	}
	project := pathname.Resolve(entry.Text("repo"), projectOf(path))
	isInProject := pathname.Same(folder, project) || pathname.Within(folder, project) && pathname.Within(project, projectOf(path))
	return !isInProject && pathname.Same(project, goal.Registration.Project)
}
