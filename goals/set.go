package goals

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
)

// Set is the Goals of one registry or runtime root. The registry is read once for all of them.
type Set struct {
	Choice Choice   // completed with LoopX's defaults
	Root   string   // the runtime root, resolved; it may not exist yet
	IDs    []string // in the registry's order, or sorted where there is none

	registry *fence.Registry
}

// Environment is the Looking of this process: its working directory, home and LOOPX_REGISTRY.
func Environment() (fence.Surroundings, error) {
	folder, err := os.Getwd()
	home, _ := os.UserHomeDir() // without a home there is no default runtime root
	return fence.Surroundings{Registry: os.Getenv("LOOPX_REGISTRY"), Folder: folder, Home: home}, err
}

// Open finds the Goals that a choice means, taking LoopX's defaults for what it leaves open.
func Open(c Choice, look Looking) (*Set, error) {
	s, err := c.resolveSet()
	for err == nil && s.Root == "" { // at most twice: a registry, then a runtime root
		if c, _, err = c.Default(c.noRootError(), look); err == nil {
			s, err = c.resolveSet()
		}
	}
	if err == nil && s.registry == nil {
		s.IDs, err = fence.GoalsUnder(s.Root)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// OpenAll is Open, except that a choice without a place means the Goals of the whole machine,
// also inside a project. Where the machine has no registry it means those of the project.
func OpenAll(c Choice, look Looking) (*Set, error) {
	if c.Registry != "" || c.RuntimeRoot != "" {
		return Open(c, look)
	}
	surroundings, err := look()
	if err != nil {
		return nil, err
	}
	if surroundings.Registry == "" {
		surroundings.Folder = os.DevNull // holds no project
	}
	if c.Registry, err = fence.DefaultRegistry(surroundings); err != nil {
		return nil, err
	}
	return Open(c, look)
}

// resolveSet resolves what the choice itself names. Root is empty where nothing does.
func (c Choice) resolveSet() (s *Set, err error) {
	s = &Set{Choice: c}
	root, mayBeMissing := c.RuntimeRoot, c.rootMayBeMissing
	if c.Registry != "" {
		if s.registry, err = fence.OpenRegistry(c.Registry); err != nil {
			return nil, err
		}
		s.IDs = s.registry.IDs()
		if root, err = chooseRuntimeRoot(s.registry, c.RuntimeRoot); err != nil {
			return nil, err
		}
		mayBeMissing = mayBeMissing || s.registry.RuntimeRoot("") != ""
	}
	if root == "" {
		return s, nil
	}
	if s.Root, err = resolveFolder(root); mayBeMissing && errors.Is(err, fs.ErrNotExist) {
		s.Root, err = root, nil // LoopX makes its runtime root when it first needs it
	}
	return s, err
}

// chooseRuntimeRoot chooses the runtime root of a registry. Two roots would be two fences, so a given one
// must be the registry's. A shell starts a relative one at the working directory, LoopX at the project.
func chooseRuntimeRoot(registry *fence.Registry, given string) (string, error) {
	named := registry.RuntimeRoot("")
	here, inProject := pathname.Resolve(given, ""), registry.RuntimeRoot(given)
	switch {
	case pathname.Same(inProject, named) || pathname.Same(here, named):
		return named, nil
	case !pathname.Exists(here) && named == "":
		return inProject, nil
	case named != "":
		_, err := resolveFolder(here)
		return "", cmp.Or(err, conflictingPathsError("two_runtime_roots", "--runtime-root is another folder than the registry's common_runtime_root", here, named))
	case pathname.Exists(inProject) && !pathname.Same(here, inProject):
		return "", conflictingPathsError("two_runtime_roots", "--runtime-root names one folder from here and another from the project: give an absolute path", here, inProject)
	}
	return here, nil
}

// Home resolves one Goal. An empty id means the only one; among several the error is *Several.
func (s *Set) Home(id string) (h Home, err error) {
	if h, found := s.findUnregistered(id); found {
		return h, nil
	}
	if id == "" {
		if id, err = s.Choice.onlyGoalID(s.IDs); err != nil {
			return h, err
		}
	}
	if s.registry != nil {
		if h.Registration, err = s.registry.Goal(id); err != nil {
			return h, err
		}
	}
	if s.Root == "" {
		return h, s.Choice.noRootError()
	}
	if h.Place, err = authority.NewPlace(s.Root, id); err != nil {
		return h, err
	}
	err = h.setStateFile(s.Choice.StateFile)
	return h, err
}

func (c Choice) noRootError() error {
	if c.Registry != "" {
		return hold.Refuse(hold.KindUsage, RootOpen, "the registry names no runtime root, and there is no default one: give --runtime-root")
	}
	return hold.Refuse(hold.KindUsage, RootOpen, "where is the goal? LoopX has no registry here: go to the folder of its project, or give --registry")
}

func conflictingPathsError(reason, sentence, first, second string) error {
	return &hold.Refusal{Kind: hold.KindRefused, Reason: reason, Sentence: sentence, Err: fmt.Errorf("%s\n%s", first, second)}
}
