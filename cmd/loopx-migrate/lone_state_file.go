package main

import (
	"io/fs"
	"os"
	"path"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/loopx/registry"
	"github.com/loopx-project/loopx-migrate/legacy"
)

// adviseOnLoneStateFile says how to continue in a project that has a state file but no registry, as a new clone does.
// It returns "" in any other folder.
func (e *env) adviseOnLoneStateFile() string {
	around, err := e.readSurroundings()
	if err != nil || around.Registry != "" {
		return ""
	}
	if nearest, _ := registry.Nearest(around.Folder); nearest != "" {
		return ""
	}
	for _, folder := range []string{".loopx", ".codex"} {
		names, _ := fs.Glob(os.DirFS(around.Folder), folder+"/goals/*/ACTIVE_GOAL_STATE.md") // Glob fails only on a malformed pattern
		for _, name := range names {
			state, err := legacy.ReadState(name)
			if err != nil {
				continue
			}
			id := path.Base(path.Dir(name))
			found := "this project has the state file of " + id + ", but no registry. "
			if marks, _ := legacy.Watermarks(state); len(marks) > 0 { // a file with broken markers still has them
				return found + "The file only displays a store: `restore` a backup here, or `join` the machine that has the Goal"
			}
			return found + "Register it with LoopX 1.2.0, since current releases refuse to: `" +
				screen.Shell([]string{"loopx", "connect", "--goal-id=" + id, "--project=.", "--state-file=" + name}) + "`"
		}
	}
	return ""
}

// explainMissingRegistry replaces a refusal's advice to go to the project's folder, if this is that folder.
func (e *env) explainMissingRegistry(refusal error) error {
	if advice := e.adviseOnLoneStateFile(); advice != "" {
		return usageError(hold.AsRefusal(refusal).Reason, "%s", advice)
	}
	return refusal
}
