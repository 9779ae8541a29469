package transfer

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// Locate finds the Goal in a backup and the place to restore it to. Neither the project's registry nor the runtime
// root has to exist. No destination path is taken from the backup.
func Locate(file *backup.File, c locate.Choice, around fence.Surroundings) (h locate.Home, err error) {
	at, err := locateRegistry(c, around)
	if err != nil {
		return h, err
	}
	id, err := chooseGoal(file, c.GoalID, at.Project)
	if err != nil {
		return h, err
	}
	// A backup may be meant for a new checkout, whereas a history alone needs the Goal's project.
	isMeantForOwnProject := file.Portable || (c.GoalID != "" && !file.HandOver && !mayBeProject(at))
	return locateGoal(id, at, c, around, isMeantForOwnProject)
}

// LocateHistory is [Locate] for a file that has only the history of the Goal c.GoalID.
func LocateHistory(c locate.Choice, around fence.Surroundings) (locate.Home, error) {
	at, err := locateRegistry(c, around)
	if err != nil {
		return locate.Home{}, err
	}
	return locateGoal(c.GoalID, at, c, around, true)
}

// KeepGoalsOfProject returns those of the ids that the project into which [Locate] restores has registered.
func KeepGoalsOfProject(ids []string, c locate.Choice, around fence.Surroundings) []string {
	at, err := locateRegistry(c, around)
	if err != nil {
		return nil
	}
	project, _ := registry.Read(at.Path) // a damaged registry lists nothing
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return project.Entry(id) == nil })
}

// CheckNamesakes refuses a folder in which two projects have backups under one Goal id, unless the newest one is of
// the project into which [Locate] restores.
func CheckNamesakes(newest backup.Choice, c locate.Choice, around fence.Surroundings) error {
	if newest.OtherProject == "" {
		return nil
	}
	at, err := locateRegistry(c, around)
	if err != nil {
		return err
	}
	project := FindProject(newest.File, newest.GoalID, around.Home)
	isHere := func(path string) bool { return path != "" && pathname.Same(path, at.Project) }
	if isHere(project.Old) || isHere(project.New) {
		return nil
	}
	return failure.Refuse(failure.KindRefused, "backup_ambiguous",
		"the folder has backups of a Goal %s from two projects, and the newest is not of this one", newest.GoalID).
		WithRemedy("give a file instead of the folder: " + cmdline.Shell([]string{newest.OtherFile}) + " for " +
			newest.OtherProject + ", or " + cmdline.Shell([]string{newest.Path}) + " for " + project.Old)
}

// locateRegistry returns the registry that the user has named, or else that of the working directory.
func locateRegistry(c locate.Choice, around fence.Surroundings) (at fence.Registration, err error) {
	if c.StateFile != "" {
		return at, failure.Refuse(failure.KindUsage, "flag_without_effect",
			"restore takes no --state-file; it uses the one in the project or in the backup")
	}
	path := filepath.Join(around.Folder, ".loopx", "registry.json")
	if given := cmp.Or(c.Registry, around.Registry); given != "" {
		path = pathname.Resolve(given, around.Folder)
	}
	at = registrationAt(path)
	if !pathname.Exists(at.Project) {
		return at, failure.Refuse(failure.KindRefused, "folder_missing",
			"the folder of the project that --registry names does not exist").
			WithRemedy("check the project out there, or correct --registry")
	}
	return at, nil
}

func registrationAt(path string) fence.Registration {
	return fence.Registration{Path: pathname.Resolve(path, ""), Project: pathname.Resolve(projectOf(path), "")}
}

// mayBeProject reports whether a registry exists, or its folder is the top of a repository.
func mayBeProject(at fence.Registration) bool {
	return pathname.Exists(at.Path) || slices.ContainsFunc(repositoryFolders, func(name string) bool {
		return pathname.Exists(filepath.Join(at.Project, name))
	})
}

var repositoryFolders = []string{".git", ".hg", ".jj"}

// locateGoal prefers the project that has the Goal on this machine if at is the machine's registry, or if
// isMeantForOwnProject and no registry was named.
func locateGoal(
	id string, at fence.Registration, c locate.Choice, around fence.Surroundings, isMeantForOwnProject bool,
) (h locate.Home, err error) {
	givenRoot := pathname.Resolve(c.RuntimeRoot, around.Folder)
	root, err := chooseRoot(at, givenRoot, around)
	if err != nil {
		return h, err
	}
	machineRoot := root
	isMachineRegistry := filepath.Base(at.Path) == registry.Global
	if isMachineRegistry {
		machineRoot = filepath.Dir(at.Path)
	}
	here, _ := registry.Read(at.Path) // chooseRoot has read it
	isElsewhere := cmp.Or(c.Registry, around.Registry) == "" && here.Entry(id) == nil
	if isMachineRegistry || (isMeantForOwnProject && isElsewhere) {
		if own, isListed := findOwnRegistry(id, machineRoot); isListed {
			// A copy of a runtime root lists the original's projects.
			if ownRoot, err := chooseRoot(own, givenRoot, around); err == nil && pathname.Same(ownRoot, machineRoot) {
				at, root = own, ownRoot
			}
		}
	}
	h.Registration = at
	h.Place, err = authority.NewPlace(root, id)
	return h, err
}

// findOwnRegistry follows the machine's registry to that of the Goal's project, if the Goal is still there.
func findOwnRegistry(id, root string) (own fence.Registration, isListed bool) {
	machine, _ := registry.Read(filepath.Join(root, registry.Global)) // a damaged registry lists nothing
	entry := machine.Entry(id)
	if entry.Text("source_registry") == "" {
		return own, false
	}
	own = registrationAt(pathname.Resolve(entry.Text("source_registry"), entry.Text("repo")))
	project, _ := registry.Read(own.Path)
	return own, project.Entry(id) != nil
}

// projectOf returns the project folder, against which a registry's relative paths are resolved.
func projectOf(registryPath string) string {
	dir := filepath.Dir(registryPath)
	if filepath.Base(dir) == ".loopx" {
		return filepath.Dir(dir)
	}
	return dir
}

// chooseGoal returns the Goal that the user named, or else the backup's only Goal, or else the only one whose
// project had this path.
func chooseGoal(file *backup.File, id, project string) (string, error) {
	const listed = 20
	candidates := file.IDs
	switch {
	case id != "":
		candidates = []string{id}
	case len(candidates) > 1 && len(candidates) <= listed:
		candidates = slices.DeleteFunc(slices.Clone(candidates), func(id string) bool {
			g, err := file.Goal(id)
			return err != nil || g.Project != project
		})
	}
	names := strings.Join(file.IDs[:min(len(file.IDs), listed)], ", ")
	if len(file.IDs) > listed {
		names += " and others"
	}
	switch {
	case len(candidates) != 1:
		return "", failure.Refuse(failure.KindUsage, locate.GoalOpen, "the backup has %d Goals; choose one with --goal-id: %.2000s", len(file.IDs), names)
	case !slices.Contains(file.IDs, candidates[0]):
		return "", failure.Refuse(failure.KindRefused, "backup_lacks_goal", "the backup has no Goal %q, only %.2000s", id, names).
			WithRemedy("give one of these ids as --goal-id, or use another backup")
	}
	_, err := file.Goal(candidates[0])
	return candidates[0], err
}

// chooseRoot chooses the runtime root by LoopX's rules, except that it ignores a root named by a registry that was
// copied from another machine or user.
func chooseRoot(at fence.Registration, given string, around fence.Surroundings) (string, error) {
	r, err := readRegistry(at.Path)
	if err != nil {
		return "", err
	}
	named := pathname.Resolve(r.Root(), at.Project)
	copied := len(r.IDs()) > 0 && !isProjectsOwnRegistry(r, at.Project)
	lost := !pathname.Exists(named) && (given != "" || !isProjectsOwnRegistry(r, at.Project) || !pathname.Exists(filepath.Dir(named)))
	if lost || copied && (given != "" || inAnotherHome(named, around.Home)) {
		named = ""
	}
	switch {
	case named != "" && given != "" && !pathname.Same(named, given):
		return "", failure.Refuse(failure.KindRefused, "two_runtime_roots", "--runtime-root differs from the registry's common_runtime_root")
	case named != "" || given != "":
		return cmp.Or(named, given), nil
	case around.Home == "":
		return "", failure.Refuse(failure.KindUsage, locate.RootOpen, "there is no home folder: give --runtime-root")
	}
	root, err := fence.DefaultRoot(around)
	root = cmp.Or(root, filepath.Join(around.Home, ".loopx"))
	return pathname.Resolve(root, ""), err
}

// homeOfDefaultRoot returns the home folder for which root is one of LoopX's default runtime roots, or "".
func homeOfDefaultRoot(root string) string {
	for _, name := range []string{".loopx", filepath.Join(".codex", "loopx")} {
		if home, is := strings.CutSuffix(root, string(filepath.Separator)+name); is {
			return home
		}
	}
	return ""
}

func inAnotherHome(root, home string) bool {
	return homeOfDefaultRoot(root) != "" && !pathname.Same(homeOfDefaultRoot(root), pathname.Resolve(home, ""))
}

// isProjectsOwnRegistry reports whether a registry was written for this project, and not copied from another path.
func isProjectsOwnRegistry(r registry.Registry, project string) bool {
	return isUsedByOtherGoals(r, "", project)
}

// isUsedByOtherGoals reports whether a Goal other than id uses this registry. A Goal whose entry was copied from
// another path does not count until it is restored too.
func isUsedByOtherGoals(r registry.Registry, id, project string) bool {
	project = pathname.Resolve(project, "")
	return slices.ContainsFunc(r.IDs(), func(other string) bool { return other != id && belongsToProject(r.Entry(other), project) })
}

// checkRuntimeRoot refuses a restore that would move the project's other Goals to another runtime root. It reports
// whether the project's own root is missing, which may mean an unmounted disk. A missing default root is normal on
// a new machine, and is not reported.
func checkRuntimeRoot(at fence.Registration, place authority.Place) (lost bool, err error) {
	r, err := readRegistry(at.Path)
	named := pathname.Resolve(r.Root(), at.Project)
	if err != nil || named == "" {
		return false, err
	}
	if !pathname.Same(named, place.Root()) && isUsedByOtherGoals(r, place.GoalID(), at.Project) {
		return false, failure.Refuse(failure.KindRefused, "two_runtime_roots", "the project's other Goals use the runtime root %s", named).
			WithRemedy("make it available, or correct common_runtime_root in the registry")
	}
	home, _ := os.UserHomeDir() // without a home folder, no root is the default
	isDefault := homeOfDefaultRoot(named) != "" && !inAnotherHome(named, home)
	return !pathname.Exists(named) && isProjectsOwnRegistry(r, at.Project) && !isDefault, nil
}

// readRegistry reads a registry. It opens the file with package fence first, whose errors explain what is wrong.
func readRegistry(path string) (registry.Registry, error) {
	if pathname.Exists(path) {
		if _, err := fence.OpenRegistry(path); err != nil {
			return registry.Registry{}, err
		}
	}
	return registry.Read(path)
}
