package discovery

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/hiddenstore"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Purpose is what a command does with its Goals. Each purpose includes the Goals of those before it.
type Purpose int

const (
	// ToChange includes the Goals of the machine's registry and of the enclosing project, or of a named location.
	ToChange Purpose = iota
	// ToMonitor adds the runtime root's Goals that another registry lists, and whatever cannot be read.
	ToMonitor
	// ToPreserve adds every store of the runtime root.
	ToPreserve
	never
)

// Select finds the same Goals for every command. It returns those that the purpose includes, and the others, which
// the command has to name. It searches the home folder only for the project of a Goal that has files in the runtime
// root and no entry in its registry.
func Select(c locate.Choice, around fence.Surroundings, purpose Purpose) (selected, others []Found, err error) {
	s := newSearch(around)
	if _, err := s.addKnownGoals(c, around, purpose); err != nil {
		return nil, nil, err
	}
	selected, others = s.split(purpose)
	for i := range others {
		others[i].IsOutside = IsLocationNamed(c, around)
	}
	if c.RuntimeRoot != "" && c.Registry == "" && purpose == ToChange {
		slices.SortStableFunc(selected, func(a, b Found) int { return cmp.Compare(a.ID, b.ID) })
	}
	return selected, others, nil
}

// SearchHome returns the Goals that a plain --all does not change, with those of every project in the home folder.
// A dead network drive there blocks it, and macOS asks for consent, so no work on a Goal may wait for it.
func SearchHome(around fence.Surroundings) (others []Found) {
	s := newSearch(around)
	root, _ := s.addKnownGoals(locate.Choice{}, around, ToChange) // the command reports the error
	s.addOtherProjects(root)
	_, others = s.split(ToChange)
	return others
}

// IsLocationNamed reports whether a flag or LOOPX_REGISTRY says where the Goals are.
func IsLocationNamed(c locate.Choice, around fence.Surroundings) bool {
	return c.Registry != "" || c.RuntimeRoot != "" || around.Registry != ""
}

// addKnownGoals adds the Goals to which the registries and the runtime root lead, and returns that root.
func (s *goalSearch) addKnownGoals(c locate.Choice, around fence.Surroundings, purpose Purpose) (string, error) {
	if c.RuntimeRoot != "" { // a flag overrides LOOPX_REGISTRY
		around.Registry = ""
	}
	named := cmp.Or(c.Registry, around.Registry)
	isNamed := IsLocationNamed(c, around)
	isOneProject := named != "" && filepath.Base(named) != registry.Global
	scope, err := locate.OpenAll(c, s.surroundings)
	hasNoRoot := !isNamed && err != nil && failure.AsRefusal(err).Reason == locate.RootOpen
	if project := registry.Enclosing(around.Folder); hasNoRoot && project != "" {
		scope, err = locate.Open(locate.Choice{Registry: project}, s.surroundings) // from a subfolder
	} else if hasNoRoot {
		return "", err
	}
	root := findRoot(scope, c, around)
	if err != nil && (purpose == ToChange || isOneProject || !pathname.Exists(root)) {
		return root, err
	}
	if err == nil && scope.Choice.Registry != "" { // it is not in the root that it names if a home folder has moved
		s.add(scope)
	}
	if !isOneProject {
		s.addMachine(root, c, around)
	}
	if purpose == ToChange {
		s.includeScope(scope)
	}
	if !isNamed {
		s.includeEnclosingProject(around)
	}
	return root, nil
}

func (s *goalSearch) split(purpose Purpose) (selected, others []Found) {
	for _, found := range s.found {
		if found.includedFrom <= purpose {
			found.Excluded = ""
			selected = append(selected, found)
		} else {
			others = append(others, found)
		}
	}
	return selected, others
}

// findRoot returns the runtime root to search, or "". scope is nil if the registry cannot be read.
func findRoot(scope *locate.Set, c locate.Choice, around fence.Surroundings) string {
	switch named := cmp.Or(c.Registry, around.Registry); {
	case scope != nil:
		return scope.Root
	case named != "":
		return filepath.Dir(pathname.Resolve(named, around.Folder))
	case c.RuntimeRoot != "":
		return pathname.Resolve(c.RuntimeRoot, around.Folder)
	}
	root, _ := fence.DefaultRoot(around) // OpenAll has failed with the same error
	return root
}

// includeScope lets a command change the Goals of the registry or runtime root that the flags select. A runtime root
// has one Goal for each id, registered or not, which keeps the registry that was found for it.
func (s *goalSearch) includeScope(scope *locate.Set) {
	if scope.Choice.Registry != "" {
		for i, found := range s.found {
			if found.Set == scope || found.IsOutOfSync {
				s.found[i].includedFrom = ToChange
			}
		}
		return
	}
	for _, id := range scope.IDs {
		i := slices.IndexFunc(s.found, func(f Found) bool {
			return f.ID == id && (f.Set == nil || pathname.Same(f.Set.Root, scope.Root))
		})
		if i < 0 {
			i, s.found = len(s.found), append(s.found, Found{ID: id})
		}
		s.found[i].Set = cmp.Or(s.found[i].Set, scope)
		s.found[i].includedFrom = ToChange
	}
}

// includeEnclosingProject lets every command act on the Goals of the project in which it was typed, unless that
// project's registry belongs to another machine, folder or user.
func (s *goalSearch) includeEnclosingProject(around fence.Surroundings) {
	project, isForeign := registry.Nearest(around.Folder)
	if isForeign && !s.opened[project] {
		const why = "it belongs to another user, so it was not read; run this command as that user"
		s.found = append(s.found, Found{ID: project, Excluded: why, includedFrom: never})
	}
	if project == "" || isForeign {
		return
	}
	for i := range s.found {
		found := &s.found[i]
		switch {
		case found.Set == nil || found.Set.Choice.Registry != project:
		case isCopyFromElsewhere(*found, around.Home):
			found.includedFrom = ToMonitor
			found.Excluded = "this project's registry has the paths of another machine or folder"
			found.Original = findOriginalProject(*found, around.Folder)
		default:
			found.includedFrom = ToChange
		}
	}
	s.markOtherProjects(project)
}

// markOtherProjects marks the Goals that are not in a project's registry. If that cannot be read, none is in it.
func (s *goalSearch) markOtherProjects(project string) {
	own := map[[3]string]bool{}
	if set, err := locate.Open(locate.Choice{Registry: project}, s.surroundings); err == nil {
		for _, id := range set.IDs {
			own[goalKey(set, id)] = true
		}
	}
	for i, found := range s.found {
		s.found[i].InOtherProject = found.Set != nil && !own[goalKey(found.Set, found.ID)]
	}
}

// SplitOffTwins keeps one Goal for each id: that of the enclosing project, or else the first.
func SplitOffTwins(selected []Found) (unique, twins []Found) {
	indexByID := map[string]int{}
	for _, found := range selected {
		i, isTwin := indexByID[found.ID]
		if !isTwin {
			indexByID[found.ID] = len(unique)
			unique = append(unique, found)
			continue
		}
		if unique[i].InOtherProject && !found.InOtherProject {
			unique[i], found = found, unique[i]
		}
		found.Excluded = "another Goal has the same id"
		twins = append(twins, found)
	}
	return unique, twins
}

// findOriginalProject returns the project on this machine of which folder is a copy, or "".
func findOriginalProject(found Found, folder string) string {
	goal, err := found.Set.Home(found.ID)
	if err != nil || !IsInCopyOfProject(folder, goal) {
		return ""
	}
	return goal.Registration.Project
}

// isCopyFromElsewhere reports whether a Goal's registry was written for another folder, as in a git clone. A project
// that has moved together with its store is no copy.
func isCopyFromElsewhere(found Found, home string) bool {
	if goal, err := found.Set.Home(found.ID); err == nil && hiddenstore.Exists(goal.Place, goal.Registration) {
		return false
	}
	path, root := found.Set.Choice.Registry, found.Set.Root
	entries, _ := registry.Read(path) // the set was read from it
	isRootLocal := pathname.Exists(root) || pathname.Within(root, home) || pathname.Within(root, projectOf(path))
	return !isRootLocal || !namesOwnProject(path, entries.Entry(found.ID))
}
