// Package goals finds the Goal that a command line means: where LoopX keeps it, which others there
// are, and what LoopX itself would take for whatever the line leaves open.
package goals

import (
	"errors"
	"io/fs"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
)

// Choice is what a line says of the Goal that it means. What the line leaves open is empty.
type Choice struct {
	RuntimeRoot, GoalID, Registry, StateFile string
	// LoopX says that LoopX's own program works on the Goal too. It finds the Goal through the registry.
	LoopX bool

	rootMayBeMissing bool // RuntimeRoot is LoopX's default, and may not exist yet
}

// Refusals by which a command says that the line names no Goal or no place of one.
const (
	GoalOpen     = "goal_id_required"
	RootOpen     = "runtime_root_required"
	RegistryOpen = "registry_required"
)

// Home is where a Goal lives, as the line and the registry say.
type Home struct {
	Place        authority.Place
	Registration fence.Registration
}

// Home resolves the Goal's place. With a registry, its common_runtime_root counts,
// and a runtime root of the line that is another folder is refused: two roots would be two fences.
func (c Choice) Home() (Home, error) {
	if c.GoalID == "" {
		return Home{}, hold.Refuse(hold.KindUsage, GoalOpen, "which goal? LoopX has no registry here: go to the folder of its project, or give --registry")
	}
	if c.LoopX && c.Registry == "" {
		return Home{}, hold.Refuse(hold.KindUsage, RegistryOpen, "--loopx needs --registry: LoopX finds the goal through it")
	}
	s, err := c.resolveSet()
	if err != nil {
		return Home{}, err
	}
	return s.Home(c.GoalID)
}

// setStateFile takes the state file of the line where the registry names none.
func (h *Home) setStateFile(path string) error {
	if path == "" {
		return nil
	}
	real := pathname.Resolve(path, "")
	if _, err := os.Stat(real); err != nil {
		return hold.Unreachable("state_file_unreachable", "--state-file cannot be read", err)
	}
	if named := h.Registration.StateFile; named != "" && !pathname.Same(named, real) {
		return conflictingPathsError("two_state_files", "--state-file is another file than the registry names for this goal", real, named)
	}
	h.Registration.StateFile = real
	return nil
}

// resolveFolder is the absolute path of a folder with every link followed, so that one
// folder has one fence and one set of locks whatever it is called.
func resolveFolder(path string) (string, error) {
	real := pathname.Resolve(path, "")
	info, err := os.Stat(real)
	if err == nil && !info.IsDir() {
		err = &fs.PathError{Op: "stat", Path: real, Err: errors.New("it is not a folder")}
	}
	if err != nil {
		return "", hold.Unreachable("runtime_root_unreachable", "the runtime root cannot be read", err)
	}
	return real, nil
}
