package discovery

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// UnlistedFile is a state file that no registry lists, as in a new clone of a project.
type UnlistedFile struct {
	GoalID  string
	Project string
	Name    string // relative to Project, unless the file is outside it
	// Root is the runtime root that the Goal would get, or "" if this machine has none yet.
	Root string
	// ShowsStore says that the file was rendered from a store, and HasStore that Root has a store for this id.
	ShowsStore, HasStore bool
}

// FindUnlistedFiles returns the state file that c names, or else those at LoopX's default locations in the enclosing
// project, if the registries know neither the file nor its Goal's id. It finds none if a registry cannot be read.
func FindUnlistedFiles(c locate.Choice, around fence.Surroundings) (unlisted []UnlistedFile) {
	project := findProjectFolder(around)
	paths := registry.ListDefaultStateFiles(project)
	if c.StateFile != "" {
		paths = []string{pathname.Resolve(c.StateFile, around.Folder)}
	}
	if len(paths) == 0 {
		return nil
	}
	root, registries, err := openKnownRegistries(c, around)
	if err != nil {
		return nil
	}
	for _, path := range paths {
		file := UnlistedFile{GoalID: filepath.Base(filepath.Dir(path)), Project: project, Name: path, Root: root}
		if c.StateFile != "" {
			file.GoalID = cmp.Or(c.GoalID, file.GoalID)
		}
		isKnown := func(r *fence.Registry) bool { return listsGoalOrFile(r, file.GoalID, path) }
		if c.GoalID != "" && c.GoalID != file.GoalID || slices.ContainsFunc(registries, isKnown) {
			continue
		}
		state, err := markdown.ReadState(path)
		if err != nil {
			continue
		}
		marks, _ := markdown.Watermarks(state) // a file with broken markers still has them
		file.ShowsStore = len(marks) > 0
		file.HasStore = hasWriterFence(root, file.GoalID)
		if name, err := filepath.Rel(project, path); err == nil && filepath.IsLocal(name) {
			file.Name = name
		}
		unlisted = append(unlisted, file)
	}
	return unlisted
}

// findProjectFolder returns the nearest folder with a registry, a state file or a git repository, and otherwise the
// working directory. The home folder is not taken for the project of the folders below it.
func findProjectFolder(around fence.Surroundings) string {
	for below, folder := "", around.Folder; folder != below; below, folder = folder, filepath.Dir(folder) {
		if around.Home != "" && pathname.Same(folder, around.Home) {
			break
		}
		has := func(name string) bool { return pathname.Exists(filepath.Join(folder, name)) }
		if has(".loopx/registry.json") || has(".git") || len(registry.ListDefaultStateFiles(folder)) > 0 {
			return folder
		}
	}
	return around.Folder
}

// openKnownRegistries opens the registry that was named, the project's and the machine's, as far as they exist. It
// also returns their runtime root.
func openKnownRegistries(c locate.Choice, around fence.Surroundings) (root string, all []*fence.Registry, err error) {
	open := func(path string) error {
		if path == "" || !pathname.Exists(path) {
			return nil
		}
		r, err := fence.OpenRegistry(path)
		if err == nil {
			all = append(all, r)
			root = cmp.Or(root, r.RuntimeRoot(""))
		}
		return err
	}
	root = pathname.Resolve(c.RuntimeRoot, around.Folder)
	named := pathname.Resolve(cmp.Or(c.Registry, around.Registry), around.Folder)
	nearest, _ := registry.Nearest(around.Folder)
	if err = cmp.Or(open(named), open(nearest)); err == nil && root == "" {
		root, err = fence.DefaultRoot(around)
	}
	if err == nil && root != "" {
		err = open(filepath.Join(root, registry.Global))
	}
	return root, all, err
}

func listsGoalOrFile(r *fence.Registry, goal, path string) bool {
	return slices.ContainsFunc(r.IDs(), func(id string) bool {
		entry, _ := r.Goal(id) // an ambiguous entry names no file
		return id == goal || entry.StateFile != "" && pathname.Same(entry.StateFile, path)
	})
}

func hasWriterFence(root, goal string) bool {
	place, err := authority.NewPlace(root, goal)
	return root != "" && err == nil && pathname.Exists(place.WriterFence())
}
