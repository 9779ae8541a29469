// Package discovery finds the Goals of a machine, for every command that takes --all.
package discovery

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Found is a Goal. If Set is nil, it cannot be opened, and ID may be the name of a file.
type Found struct {
	ID  string
	Set *locate.Set
	Err error
	// Excluded says why Select did not select it, unless Err does.
	Excluded string
	// InOtherProject is set if the command was typed in a project that does not register this Goal.
	InOtherProject bool
	// Original is the Goal's project, if the command was typed in a copy of that project.
	Original string
	// IsOutOfSync is set if the machine's registry has another state file for the Goal. Set is then the project's.
	IsOutOfSync bool
	// IsOutside is set if the Goal is left out because it is not of the runtime root or the named location.
	IsOutside     bool
	IsUninstalled bool
	IsHandedOver  bool

	includedFrom Purpose // the narrowest purpose that includes it
}

// IsJoined reports whether another host serves the Goal.
func (f Found) IsJoined() bool {
	if f.Set == nil {
		return false
	}
	place, err := authority.NewPlace(f.Set.Root, f.ID)
	if err != nil {
		return false
	}
	selected := fence.ReadSelector(place).Selection
	return selected != nil && selected.TenantID == storename.ServiceTenant
}

// ExplainAbsence says why this machine has only the remains of a Goal, or uses another host's. It is "" for the
// machine's own Goals.
func (f Found) ExplainAbsence() string {
	switch {
	case f.IsUninstalled:
		return "it was uninstalled"
	case f.IsHandedOver:
		return "it was handed over"
	case f.IsJoined():
		return "another host serves it"
	}
	return ""
}

// goalSearch collects the Goals of a machine.
type goalSearch struct {
	surroundings locate.Looking
	home         homeSearch
	found        []Found
	opened       map[string]bool    // paths of the registries already read
	listed       map[[3]string]bool // by runtime root, id and project, and with "" for any project
}

func newSearch(around fence.Surroundings) *goalSearch {
	return &goalSearch{
		surroundings: func() (fence.Surroundings, error) { return around, nil },
		home:         newHomeSearch(around.Home, runtime.GOOS),
		opened:       map[string]bool{},
		listed:       map[[3]string]bool{},
	}
}

// addMachine adds the Goals of a runtime root, and of the enclosing project unless c names a location. The machine's
// registry is not enough: loopx project register does not write it.
func (s *goalSearch) addMachine(root string, c locate.Choice, around fence.Surroundings) {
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

func (s *goalSearch) add(set *locate.Set) {
	s.opened[set.Choice.Registry] = true
	for _, id := range set.IDs {
		found := Found{ID: id, Set: set, Excluded: "the machine's registry does not list it", includedFrom: ToMonitor}
		if project := s.findProjectOfStaleEntry(set, id); project != nil {
			found.Set, found.IsOutOfSync = project, true
		}
		if key := goalKey(found.Set, id); !s.listed[key] {
			s.listed[key], s.listed[[3]string{set.Root, id}] = true, true
			s.found = append(s.found, found)
		}
	}
}

// findProjectOfStaleEntry returns the Goals of a project's registry, which agents follow, if the machine's registry
// contradicts it about one Goal of the same runtime root. Otherwise it returns nil.
func (s *goalSearch) findProjectOfStaleEntry(machine *locate.Set, id string) *locate.Set {
	if filepath.Base(machine.Choice.Registry) != registry.Global {
		return nil
	}
	if _, err := machine.Home(id); err == nil || failure.AsRefusal(err).Reason != "registry_ambiguous" {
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
	project, err := locate.Open(locate.Choice{Registry: path}, s.surroundings)
	if err != nil || !pathname.Same(project.Root, machine.Root) {
		return nil
	}
	return project
}

// goalKey identifies a Goal by its runtime root, id and project.
func goalKey(set *locate.Set, id string) [3]string {
	home, _ := set.Home(id) // the Goal's command reports the error
	return [3]string{set.Root, id, home.Registration.Project}
}

// addRegistry adds the Goals of a registry, if it exists and root is "" or its runtime root.
func (s *goalSearch) addRegistry(path, root, given string) {
	if s.opened[path] || path == "" || !pathname.Exists(path) {
		return
	}
	s.opened[path] = true
	switch set, err := locate.Open(locate.Choice{Registry: path, RuntimeRoot: given}, s.surroundings); {
	case err != nil:
		s.found = append(s.found, Found{ID: path, Err: err, includedFrom: ToMonitor})
	case root == "" || pathname.Same(set.Root, root):
		s.add(set)
	}
}

// addStores adds the Goals that have files in the runtime root, but were not found in any registry so far.
func (s *goalSearch) addStores(root string) {
	stores := map[string]bool{}
	for _, pattern := range []string{"authority/sqlite-v0/authority-*.sqlite", "authority/file-v0/authority-store-*.json", "authority/provider-*.json"} {
		names, _ := fs.Glob(os.DirFS(root), pattern) // Glob fails only on a malformed pattern
		for _, name := range names {
			stores[filepath.Join(root, filepath.FromSlash(name))] = true
		}
	}
	var unlisted []authority.Place
	hasStore := map[string]bool{}
	for _, id := range append(s.idsUnder(root), goalIDsInRoot(root)...) {
		place, err := authority.NewPlace(root, id)
		if err != nil {
			continue
		}
		for _, path := range []string{place.Database(), place.Journal(), place.Selector()} {
			hasStore[id] = hasStore[id] || stores[path]
			delete(stores, path)
		}
		if !s.listed[[3]string{root, id}] {
			unlisted = append(unlisted, place)
			s.searchProject(place, hasStore[id])
		}
	}
	for _, place := range unlisted {
		if !s.listed[[3]string{root, place.GoalID()}] { // another Goal may have led to its project
			s.addUnregistered(place, hasStore[place.GoalID()])
		}
	}
	for _, path := range slices.Sorted(maps.Keys(stores)) {
		err := failure.Refuse(failure.KindRefused, "goal_not_registered", "nothing says which Goal %s belongs to", path).
			WithRemedy("run this command in its project, or move the file away")
		s.found = append(s.found, Found{ID: filepath.Base(path), Err: err, includedFrom: ToMonitor})
	}
}

// searchProject adds the project of a Goal that has files in the runtime root, if it can be found.
func (s *goalSearch) searchProject(place authority.Place, hasStore bool) {
	if transfer, _ := transferlog.Open(manifest.Open(place)); transfer != nil { // the Goal's command reports a damaged record
		return
	}
	if !s.addProjectOf(place, s.listPossibleRegistries(place)) && hasStore {
		s.addProjectOf(place, s.home.private())
	}
}

// addUnregistered adds a Goal that no registry lists, with the reason for that.
func (s *goalSearch) addUnregistered(place authority.Place, hasStore bool) {
	root, id := place.Root(), place.GoalID()
	transfer, _ := transferlog.Open(manifest.Open(place)) // the Goal's command reports a damaged record
	found := Found{ID: id, Set: &locate.Set{Choice: locate.Choice{RuntimeRoot: root}, Root: root, IDs: []string{id}}}
	found.includedFrom = ToPreserve
	found.IsHandedOver = transfer != nil && transfer.State == transferlog.HandedOver
	found.IsUninstalled = transfer == nil && WasUninstalled(id, root, s.listPossibleRegistries(place)...)
	switch {
	case found.IsHandedOver || found.IsUninstalled:
		found.Excluded = found.ExplainAbsence()
	case transfer != nil:
		found.Excluded, found.includedFrom = "its restore or hand-over has not finished", ToMonitor
	default:
		found.Excluded = "no registry that was found lists it"
	}
	if !hasStore {
		if transfer != nil || found.IsUninstalled { // nothing of it is left for a command
			return
		}
		found.Set, found.includedFrom = nil, never
		found.Excluded += "; if it is still in use, run `loopx sync-global` in its project"
	}
	s.found = append(s.found, found)
}

// listPossibleRegistries returns the registries through which a Goal was moved, which may be anywhere, and then those
// in the home folder.
func (s *goalSearch) listPossibleRegistries(place authority.Place) []string {
	host, _ := manifest.Open(place).LoadHost() // the Goal's command reports a damaged record
	recorded := []string{host.Registry}
	if host.StateFile != "" { // earlier releases recorded only this
		recorded = append(recorded, registry.Enclosing(filepath.Dir(host.StateFile)))
	}
	return append(slices.DeleteFunc(recorded, func(path string) bool { return path == "" }), s.home.open()...)
}

// addOtherProjects adds, only to be named, the Goals in the home folder of which the runtime root has no trace.
// Another root may be a test copy, whose backup would displace the real one.
func (s *goalSearch) addOtherProjects(root string) {
	for _, path := range s.home.open() {
		info, err := os.Stat(path)
		if s.opened[path] || err != nil || system.Foreign(path, info) {
			continue
		}
		set, err := locate.Open(locate.Choice{Registry: path}, s.surroundings)
		if err != nil {
			s.found = append(s.found, Found{ID: path, Err: err, IsOutside: true, includedFrom: never})
			continue
		}
		entries, _ := registry.Read(path) // the set was read from it
		for _, id := range set.IDs {
			if s.listed[goalKey(set, id)] || !namesOwnProject(path, entries.Entry(id)) {
				continue
			}
			found := Found{ID: id, Set: set, Excluded: "it has another runtime root", IsOutside: true, includedFrom: never}
			if pathname.Same(set.Root, root) {
				found.Excluded = "the machine's registry does not list it"
			}
			s.listed[goalKey(set, id)] = true
			s.found = append(s.found, found)
		}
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
		if !folder.Type().IsRegular() && !strings.HasPrefix(folder.Name(), ".") { // as fence.GoalsUnder decides
			ids = append(ids, folder.Name())
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// addProjectOf adds a Goal if one of the registries has its entry. A copy of that registry in a clone of the
// project names another folder, and is skipped.
func (s *goalSearch) addProjectOf(place authority.Place, registries []string) (wasAdded bool) {
	for _, path := range registries {
		info, err := os.Stat(path)
		project, _ := registry.Read(path) // an unreadable registry may be an unrelated project's
		entry := project.Entry(place.GoalID())
		if err != nil || system.Foreign(path, info) || entry == nil || !namesOwnProject(path, entry) {
			continue
		}
		if set, err := locate.Open(locate.Choice{Registry: path}, s.surroundings); err == nil && pathname.Same(set.Root, place.Root()) {
			s.add(set)
			return true
		}
	}
	return false
}

// namesOwnProject reports whether an entry of a project's registry is about the project that holds that registry.
func namesOwnProject(path string, entry registry.Object) bool {
	project := projectOf(path)
	return pathname.Same(pathname.Resolve(entry.Text("repo"), project), project)
}

func projectOf(registryPath string) string {
	return pathname.Resolve(filepath.Dir(filepath.Dir(registryPath)), "")
}
