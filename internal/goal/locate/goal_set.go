package locate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Set holds the Goals of one registry or runtime root. The registry is read only once for all of
// them.
type Set struct {
	Choice Choice   // completed with LoopX's defaults
	Root   string   // the runtime root, resolved; it may not exist yet
	IDs    []string // in the registry's order, or sorted if there is no registry

	registry *fence.Registry
	// rootRegistry is that of a runtime root that was named alone. IDs then also has the Goals that it lacks.
	rootRegistry *fence.Registry
}

// Environment is the [Looking] for this process: it returns the working directory, the home
// directory and LOOPX_REGISTRY.
func Environment() (fence.Surroundings, error) {
	folder, err := pathname.WorkingDirectory()
	home, _ := os.UserHomeDir() // without a home directory there is no default runtime root
	return fence.Surroundings{Registry: os.Getenv("LOOPX_REGISTRY"), Folder: folder, Home: home}, err
}

// Open finds the Goals that c selects, using LoopX's defaults for the fields that are empty.
func Open(c Choice, look Looking) (*Set, error) {
	s, err := c.resolveRegistryAndRoot()
	for err == nil && s.Root == "" { // runs at most twice: to add a registry, then a runtime root
		if c, _, err = c.Default(c.noRootError(), look); err == nil {
			s, err = c.resolveRegistryAndRoot()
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

// OpenAll is like Open, but if c has neither a registry nor a runtime root, it selects the Goals of
// the whole machine, even inside a project. If the machine has no registry, it selects those of the
// project.
func OpenAll(c Choice, look Looking) (*Set, error) {
	if c.Registry != "" || c.RuntimeRoot != "" {
		return Open(c, look)
	}
	surroundings, err := look()
	if err != nil {
		return nil, err
	}
	if surroundings.Registry == "" {
		surroundings.Folder = os.DevNull // skip the registry of the project in the working directory
	}
	if c.Registry, err = fence.DefaultRegistry(surroundings); err != nil {
		return nil, err
	}
	return Open(c, look)
}

// resolveRegistryAndRoot reads the registry and resolves the runtime root that c names, without
// applying defaults. Root is empty if neither c nor the registry names a runtime root.
func (c Choice) resolveRegistryAndRoot() (s *Set, err error) {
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
		s.Root, err = root, nil // LoopX creates its runtime root on first use
	}
	if err == nil && c.Registry == "" && c.StateFile == "" { // --state-file is the way around a registry
		s.rootRegistry = openRegistryOfRoot(s.Root)
	}
	return s, err
}

// openRegistryOfRoot returns the machine's registry in a runtime root, or nil. In a copy of a root, it still
// describes the original's Goals.
func openRegistryOfRoot(root string) *fence.Registry {
	r, err := fence.OpenRegistry(filepath.Join(root, registry.Global))
	if err != nil { // Open reports one that exists and cannot be read
		return nil
	}
	if named := r.RuntimeRoot(""); named != "" && !pathname.Same(named, root) {
		return nil
	}
	return r
}

// chooseRuntimeRoot returns the runtime root to use with a registry. A given root must match the
// one that the registry names, because a fence in one root would not stop writers that use the
// other. A relative path is tried both ways: a shell resolves it from the working directory, and
// LoopX from the project.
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
		return "", cmp.Or(err, conflictingPathsError("two_runtime_roots", "--runtime-root differs from the registry's common_runtime_root", here, named))
	case pathname.Exists(inProject) && !pathname.Same(here, inProject):
		return "", conflictingPathsError("two_runtime_roots", "--runtime-root resolves to different folders from here and from the project: give an absolute path", here, inProject)
	}
	return here, nil
}

// Home resolves the location of one Goal. An empty id selects the only Goal; if there are several,
// the error is a *Several.
func (s *Set) Home(id string) (h Home, err error) {
	if h, found := s.findUnregisteredGoal(id); found {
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
	} else if s.rootRegistry != nil {
		h.Registration, _ = s.rootRegistry.Goal(id) // a store can be used without a valid entry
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
		return failure.Refuse(failure.KindUsage, RootOpen, "the registry names no runtime root, and there is no default one: give --runtime-root")
	}
	return failure.Refuse(failure.KindUsage, RootOpen, "no runtime root was given, and LoopX has no registry here: go to the project's folder, or give --registry")
}

func conflictingPathsError(reason, sentence, first, second string) error {
	return &failure.Refusal{Kind: failure.KindRefused, Reason: reason, Sentence: sentence, Err: fmt.Errorf("%s\n%s", first, second)}
}
