package transfer

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx/registry"
	"github.com/loopx-project/loopx-migrate/internal/recovery/backup"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Locate finds the Goal in a backup and the place to restore it to. Neither the project's registry nor the runtime
// root has to exist. No destination path is taken from the backup.
func Locate(file *backup.File, c goals.Choice, around fence.Surroundings) (h goals.Home, err error) {
	if c.StateFile != "" {
		return h, hold.Refuse(hold.KindUsage, "flag_without_effect", "restore takes no --state-file; it uses the one in the project or in the backup")
	}
	path := filepath.Join(around.Folder, ".loopx", "registry.json")
	for _, given := range []string{around.Registry, c.Registry} {
		if given != "" {
			path = pathname.Resolve(given, around.Folder)
		}
	}
	h.Registration = fence.Registration{Path: pathname.Resolve(path, ""), Project: pathname.Resolve(projectOf(path), "")}
	if !pathname.Exists(h.Registration.Project) {
		return h, hold.Refuse(hold.KindRefused, "folder_missing", "the folder of the project that --registry names does not exist").
			WithRemedy("check the project out there, or correct --registry")
	}
	id, err := chooseGoal(file, c.GoalID, h.Registration.Project)
	if err != nil {
		return h, err
	}
	root, err := chooseRoot(h.Registration, pathname.Resolve(c.RuntimeRoot, around.Folder), around)
	if err != nil {
		return h, err
	}
	h.Place, err = authority.NewPlace(root, id)
	return h, err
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
		return "", hold.Refuse(hold.KindUsage, goals.GoalOpen, "the backup has %d Goals; choose one with --goal-id: %.2000s", len(file.IDs), names)
	case !slices.Contains(file.IDs, candidates[0]):
		return "", hold.Refuse(hold.KindRefused, "backup_lacks_goal", "the backup has no Goal %q, only %.2000s", id, names).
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
		return "", hold.Refuse(hold.KindRefused, "two_runtime_roots", "--runtime-root differs from the registry's common_runtime_root")
	case named != "" || given != "":
		return cmp.Or(named, given), nil
	case around.Home == "":
		return "", hold.Refuse(hold.KindUsage, goals.RootOpen, "there is no home folder: give --runtime-root")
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
		return false, hold.Refuse(hold.KindRefused, "two_runtime_roots", "the project's other Goals use the runtime root %s", named).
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
