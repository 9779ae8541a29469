// Package discovery finds the Goals of a machine, for every command that takes --all.
package discovery

import (
	"cmp"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx/registry"
	"github.com/loopx-project/loopx-migrate/internal/recovery/transfer/record"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Found is a Goal. If Set is nil, it cannot be opened, and ID may be the name of a file.
type Found struct {
	ID  string
	Set *goals.Set
	Err error
	// Excluded says why SelectGoals did not select it, unless Err does.
	Excluded string
	// InOtherProject is set by SelectGoals if the command was typed in a project that does not register this Goal.
	InOtherProject bool
	// Original is the Goal's project, if SelectGoals has excluded the Goal in a copy of that project.
	Original string
	// IsOutOfSync is set if the machine's registry has another state file for the Goal. Set is then the project's.
	IsOutOfSync bool

	inTransfer   bool // it was handed over, or is being restored
	isHandedOver bool
}

// goalSearch collects the Goals of a machine.
type goalSearch struct {
	surroundings goals.Looking
	home         homeSearch
	found        []Found
	opened       map[string]bool    // paths of the registries already read
	listed       map[[3]string]bool // by runtime root, id and project, and with "" for any project
}

// FindGoals lists every Goal that has a store or a registry entry, or only those of a project's registry
// that c names. The machine's registry is not enough: loopx project register does not write it.
func FindGoals(c goals.Choice, around fence.Surroundings) ([]Found, error) {
	s := newSearch(around)
	first, err := goals.OpenAll(c, s.surroundings)
	root := pathname.Resolve(c.RuntimeRoot, around.Folder)
	if named := cmp.Or(c.Registry, around.Registry); named != "" && filepath.Base(named) != registry.Global {
		if err != nil {
			return nil, err
		}
		s.add(first)
		return s.found, nil
	} else if err == nil {
		root = first.Root
	} else if named != "" {
		root = filepath.Dir(pathname.Resolve(named, around.Folder))
	} else if root == "" {
		root, _ = fence.DefaultRoot(around) // on failure, the error of OpenAll is returned below
	}
	if err != nil && !pathname.Exists(root) {
		return nil, err
	}
	s.addMachine(root, c, around)
	if err == nil && first.Choice.Registry != "" { // it is not in the root that it names if a home folder has moved
		s.add(first)
	}
	return s.found, nil
}

func newSearch(around fence.Surroundings) *goalSearch {
	return &goalSearch{
		surroundings: func() (fence.Surroundings, error) { return around, nil },
		home:         newHomeSearch(around.Home, runtime.GOOS),
		opened:       map[string]bool{},
		listed:       map[[3]string]bool{},
	}
}

// addMachine adds the Goals of a runtime root, and of the enclosing project unless c names a location.
func (s *goalSearch) addMachine(root string, c goals.Choice, around fence.Surroundings) {
	machine := filepath.Join(root, registry.Global)
	s.addRegistry(machine, root, c.RuntimeRoot)
	if c.Registry == "" && c.RuntimeRoot == "" {
		s.addRegistry(registry.Enclosing(around.Folder), "", "")
	}
	entries, _ := registry.Read(machine) // addRegistry has reported any error
	for _, entry := range entries.Entries {
		if own := entry.Text("source_registry"); own != "" { // the project's registry may have Goals that the machine's lacks
			s.addRegistry(pathname.Resolve(own, entry.Text("repo")), root, "")
		}
	}
	s.addStores(root)
}

func (s *goalSearch) add(set *goals.Set) {
	s.opened[set.Choice.Registry] = true
	for _, id := range set.IDs {
		found := Found{ID: id, Set: set}
		if project := s.findProjectOfStaleEntry(set, id); project != nil {
			found = Found{ID: id, Set: project, IsOutOfSync: true}
		}
		if key := goalKey(found.Set, id); !s.listed[key] {
			s.listed[key], s.listed[[3]string{set.Root, id}] = true, true
			s.found = append(s.found, found)
		}
	}
}

// findProjectOfStaleEntry returns the Goals of a project's registry, which agents follow, if the machine's registry
// contradicts it about one Goal of the same runtime root. Otherwise it returns nil.
func (s *goalSearch) findProjectOfStaleEntry(machine *goals.Set, id string) *goals.Set {
	if filepath.Base(machine.Choice.Registry) != registry.Global {
		return nil
	}
	if _, err := machine.Home(id); err == nil || hold.AsRefusal(err).Reason != "registry_ambiguous" {
		return nil
	}
	entries, _ := registry.Read(machine.Choice.Registry) // the set was read from it
	entry := entries.Entry(id)
	ids := entries.IDs()
	hasTwin := slices.Contains(ids[slices.Index(ids, id)+1:], id) // it may be another project's Goal
	if hasTwin || entry.Text("source_registry") == "" {
		return nil
	}
	path := pathname.Resolve(entry.Text("source_registry"), entry.Text("repo"))
	project, err := goals.Open(goals.Choice{Registry: path}, s.surroundings)
	if err != nil || !pathname.Same(project.Root, machine.Root) {
		return nil
	}
	return project
}

// goalKey identifies a Goal by its runtime root, id and project.
func goalKey(set *goals.Set, id string) [3]string {
	home, _ := set.Home(id) // the Goal's command reports the error
	return [3]string{set.Root, id, home.Registration.Project}
}

// addRegistry adds the Goals of a registry, if it exists and root is "" or its runtime root.
func (s *goalSearch) addRegistry(path, root, given string) {
	if s.opened[path] || path == "" || !pathname.Exists(path) {
		return
	}
	s.opened[path] = true
	switch set, err := goals.Open(goals.Choice{Registry: path, RuntimeRoot: given}, s.surroundings); {
	case err != nil:
		s.found = append(s.found, Found{ID: path, Err: err})
	case root == "" || pathname.Same(set.Root, root):
		s.add(set)
	}
}

// addStores adds the Goals that have files in the runtime root, but were not found in any registry so far. One
// whose project is not found either counts only if it has a store or a selector, as a Goal that was handed over does.
func (s *goalSearch) addStores(root string) {
	stores := map[string]bool{}
	for _, pattern := range []string{"authority/sqlite-v0/authority-*.sqlite", "authority/file-v0/authority-store-*.json", "authority/provider-*.json"} {
		names, _ := fs.Glob(os.DirFS(root), pattern) // Glob fails only on a malformed pattern
		for _, name := range names {
			stores[filepath.Join(root, filepath.FromSlash(name))] = true
		}
	}
	for _, id := range append(s.idsUnder(root), goalIDsInRoot(root)...) {
		place, err := authority.NewPlace(root, id)
		if err != nil {
			continue
		}
		hasStore := stores[place.Database()] || stores[place.Journal()] || stores[place.Selector()]
		for _, path := range []string{place.Database(), place.Journal(), place.Selector()} {
			delete(stores, path)
		}
		if s.listed[[3]string{root, id}] {
			continue
		}
		transfer, _ := record.Open(manifest.Open(place)) // the Goal's command reports a damaged record
		if transfer == nil {
			s.addProjectOf(place, s.home.open())
		}
		if transfer == nil && hasStore && !s.listed[[3]string{root, id}] {
			s.addProjectOf(place, s.home.private())
		}
		if hasStore && !s.listed[[3]string{root, id}] {
			s.add(&goals.Set{Choice: goals.Choice{RuntimeRoot: root}, Root: root, IDs: []string{id}})
			added := &s.found[len(s.found)-1]
			added.inTransfer = transfer != nil
			added.isHandedOver = transfer != nil && transfer.State == record.HandedOver
		}
	}
	for _, path := range slices.Sorted(maps.Keys(stores)) {
		s.found = append(s.found, Found{ID: filepath.Base(path), Err: hold.Refuse(hold.KindRefused, "goal_not_registered",
			"nothing says which Goal %s belongs to", path).
			WithRemedy("run this command in its project, or move the file away")})
	}
}

func (s *goalSearch) idsUnder(root string) (ids []string) {
	for _, found := range s.found {
		if found.Set != nil && found.Set.Root == root {
			ids = append(ids, found.ID)
		}
	}
	return ids
}

// goalIDsInRoot lists the Goal ids in a runtime root's selectors, fences and folders. Unlike fence.GoalsUnder, it
// needs no registry.
func goalIDsInRoot(root string) (ids []string) {
	for _, pattern := range []string{"authority/provider-*.json", "authority-transition/file-v0/legacy-writer-fence-*.json"} {
		names, _ := fs.Glob(os.DirFS(root), pattern) // Glob fails only on a malformed pattern
		for _, name := range names {
			// If this file is unreadable, another may name the Goal.
			text, _ := system.ReadAtMost(filepath.Join(root, filepath.FromSlash(name)), system.MaxMarker)
			fields, _ := registry.ParseObject(text)
			ids = append(ids, fields.Text("goal_id"))
		}
	}
	folders, _ := os.ReadDir(filepath.Join(root, "goals"))
	for _, folder := range folders {
		if !folder.Type().IsRegular() { // Finder leaves .DS_Store here
			ids = append(ids, folder.Name())
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// addProjectOf adds a Goal if one of the registries has its entry. A copy of that registry in a clone of the
// project names another folder, and is skipped.
func (s *goalSearch) addProjectOf(place authority.Place, registries []string) {
	for _, path := range registries {
		info, err := os.Stat(path)
		project, _ := registry.Read(path) // an unreadable registry may be an unrelated project's
		entry := project.Entry(place.GoalID())
		if err != nil || system.Foreign(path, info) || entry == nil || !namesOwnProject(path, entry) {
			continue
		}
		if set, err := goals.Open(goals.Choice{Registry: path}, s.surroundings); err == nil && pathname.Same(set.Root, place.Root()) {
			s.add(set)
			return
		}
	}
}

// namesOwnProject reports whether an entry of a project's registry is about the project that holds that registry.
func namesOwnProject(path string, entry registry.Object) bool {
	project := projectOf(path)
	return pathname.Same(pathname.Resolve(entry.Text("repo"), project), project)
}

func projectOf(registryPath string) string {
	return pathname.Resolve(filepath.Dir(filepath.Dir(registryPath)), "")
}
