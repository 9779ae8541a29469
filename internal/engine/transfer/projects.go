package transfer

import (
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
)

// Project is where a Goal of a backup was, and where it belongs under another home folder.
type Project struct {
	GoalID string
	// Old is the path on the machine that wrote the backup, or "".
	Old string
	// New is "" unless Old was in that machine's home folder.
	New    string
	Exists bool
	// Err says why the Goal cannot be read from the backup.
	Err error
}

// FindProject looks for the project of a Goal of a backup under a home folder.
func FindProject(file *backup.File, id, home string) Project {
	goal, err := file.Goal(id)
	p := Project{GoalID: id, Old: goal.Project, Err: err}
	if rest, inside := backup.Below(goal.Home, goal.Project); err == nil && goal.Home != "" && inside && filepath.IsLocal(rest) {
		p.New = filepath.Join(home, filepath.FromSlash(rest))
		p.Exists = isFolder(p.New)
	}
	return p
}
