package discovery

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx/registry"
	"github.com/loopx-project/loopx-migrate/internal/stores/hiddenstore"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// SelectGoals divides the Goals of FindGoals. A command may change those of the machine's registry and of the
// enclosing project, and has to name the others. A registry or runtime root that the user names is the whole scope.
func SelectGoals(c goals.Choice, around fence.Surroundings) (selected, others []Found, err error) {
	s := newSearch(around)
	first, err := goals.OpenAll(c, s.surroundings)
	isNamed := c.Registry != "" || c.RuntimeRoot != "" || around.Registry != ""
	project, isForeign := registry.Nearest(around.Folder)
	if !isNamed && err != nil && hold.AsRefusal(err).Reason == goals.RootOpen && project != "" && !isForeign {
		first, err = goals.Open(goals.Choice{Registry: project}, s.surroundings) // in a subfolder, on a machine without a registry
	}
	if err != nil {
		return nil, nil, err
	}
	if first.Choice.Registry == "" && !isNamed && !isForeign {
		s.addRegistry(project, "", "") // it knows more about its Goals than a bare runtime root does
	}
	s.add(first)
	if isNamed {
		return s.found, nil, nil
	}
	s.addMachine(first.Root, c, around)
	for _, found := range slices.DeleteFunc(s.found, func(f Found) bool { return f.inTransfer }) {
		switch {
		case found.Err != nil:
		case found.Set.Choice.Registry == project && project != "" && isCopyFromElsewhere(found, around.Home):
			found.Excluded = "this project's registry has the paths of another machine or folder"
			found.Original = findOriginalProject(found, around.Folder)
		case found.Set == first, found.IsOutOfSync,
			found.Set.Choice.Registry == project && project != "" && !isForeign:
			selected = append(selected, found)
			continue
		default:
			found.Excluded = "the machine's registry does not list it"
		}
		others = append(others, found)
	}
	if isForeign && !s.opened[project] {
		others = append(others, Found{ID: project, Excluded: "it belongs to another user, so it was not read; run this command as that user"})
	}
	if project != "" && !isForeign {
		s.markOtherProjects(selected, project)
	}
	return selected, others, nil
}

// SelectGoalsToMonitor divides the Goals of FindGoals for a monitor, which changes nothing and must miss none. It
// leaves out only those on which no agent is meant to work: a Goal that was handed over, or that no registry lists.
func SelectGoalsToMonitor(c goals.Choice, around fence.Surroundings) (selected, others []Found, err error) {
	all, err := FindGoals(c, around)
	for _, found := range all {
		switch {
		case found.isHandedOver:
		case found.Set != nil && found.Set.Choice.Registry == "" && !found.inTransfer:
			found.Excluded = "no registry that was found lists it"
			others = append(others, found)
		default:
			selected = append(selected, found)
		}
	}
	return selected, others, err
}

// markOtherProjects marks the Goals that are not in a project's registry. If that cannot be read, none is in it.
func (s *goalSearch) markOtherProjects(selected []Found, project string) {
	own := map[[3]string]bool{}
	if set, err := goals.Open(goals.Choice{Registry: project}, s.surroundings); err == nil {
		for _, id := range set.IDs {
			own[goalKey(set, id)] = true
		}
	}
	for i, found := range selected {
		selected[i].InOtherProject = !own[goalKey(found.Set, found.ID)]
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
