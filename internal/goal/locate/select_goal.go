// Package locate finds the runtime root, registry and state file of a command's Goals, with LoopX's defaults for
// whatever the flags leave out.
package locate

import (
	"errors"
	"io/fs"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Choice holds the flags that select a Goal. A field is empty if its flag was not given.
type Choice struct {
	RuntimeRoot, GoalID, Registry, StateFile string
	// LoopX is set if the command also runs LoopX on the Goal. That requires a registry, through
	// which LoopX finds the Goal.
	LoopX bool

	rootMayBeMissing bool // RuntimeRoot is LoopX's default, and may not exist yet
}

// Reason codes of a command whose flags do not identify the Goal, its runtime root or its registry.
const (
	GoalOpen     = "goal_id_required"
	RootOpen     = "runtime_root_required"
	RegistryOpen = "registry_required"
)

// Home is the location of a Goal: the paths of its files in the runtime root, and its entry in the
// registry.
type Home struct {
	Place        authority.Place
	Registration fence.Registration
}

// Home resolves the location of the chosen Goal. A registry's common_runtime_root takes precedence,
// and a different RuntimeRoot is refused, because a fence in one root would not stop writers that
// use the other.
func (c Choice) Home() (Home, error) {
	if c.GoalID == "" {
		return Home{}, failure.Refuse(failure.KindUsage, GoalOpen, "no Goal was named, and LoopX has no registry here: go to the project's folder, or give --registry")
	}
	if c.LoopX && c.Registry == "" {
		return Home{}, failure.Refuse(failure.KindUsage, RegistryOpen, "--loopx needs --registry: LoopX finds the Goal through it")
	}
	s, err := c.resolveRegistryAndRoot()
	if err != nil {
		return Home{}, err
	}
	return s.Home(c.GoalID)
}

// setStateFile applies --state-file. It refuses a path that differs from the state file in the
// registry.
func (h *Home) setStateFile(path string) error {
	if path == "" {
		return nil
	}
	real := pathname.Resolve(path, "")
	if _, err := os.Stat(real); err != nil {
		return failure.Unreachable("state_file_unreachable", "--state-file cannot be read", err)
	}
	if named := h.Registration.StateFile; named != "" && !pathname.Same(named, real) {
		return conflictingPathsError("two_state_files", "--state-file differs from the file that the registry names for this Goal", real, named)
	}
	h.Registration.StateFile = real
	return nil
}

// resolveFolder returns the absolute path of a folder with all symbolic links resolved, so that
// every path to the folder leads to the same fence and the same locks.
func resolveFolder(path string) (string, error) {
	real := pathname.Resolve(path, "")
	info, err := os.Stat(real)
	if err == nil && !info.IsDir() {
		err = &fs.PathError{Op: "stat", Path: real, Err: errors.New("it is not a folder")}
	}
	if err != nil {
		return "", failure.Unreachable("runtime_root_unreachable", "the runtime root cannot be read", err)
	}
	return real, nil
}
