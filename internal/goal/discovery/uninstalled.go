package discovery

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// removalSuffixes follow a registry's name in the copies that LoopX 0.5.1 to 2.1.1 make before uninstall-project,
// retire-global-goal and the dashboard's "Delete Goal" remove a Goal from it.
var removalSuffixes = []string{".project-uninstall-backup-", ".retire-goal-backup-", ".goal-delete-"}

// WasUninstalled reports whether LoopX has removed a Goal from the machine's registry in root, or from one of the
// projects' registries. A missing entry alone shows nothing, since the registry may have been lost.
func WasUninstalled(id, root string, projects ...string) bool {
	registries := slices.Clone(projects)
	machine := filepath.Join(root, registry.Global)
	hasMachine := root != "" && pathname.Exists(machine)
	if hasMachine {
		if mayList(machine, id) {
			return false
		}
		registries = append(registries, machine)
	}
	return slices.ContainsFunc(registries, func(path string) bool {
		before, isRemoved := findCopyBeforeRemoval(path, id)
		// Without any registry, nothing says which of a copy's Goals have stayed.
		return isRemoved && (hasMachine || pathname.Exists(path) || len(before.IDs()) == 1)
	})
}

// findCopyBeforeRemoval returns LoopX's copy of a registry, if that has a Goal which is no longer listed.
func findCopyBeforeRemoval(path, id string) (before registry.Registry, isRemoved bool) {
	if mayList(path, id) {
		return before, false
	}
	files, _ := os.ReadDir(filepath.Dir(path)) // an unreadable folder shows no removal
	for _, file := range files {
		isCopy := func(suffix string) bool { return strings.HasPrefix(file.Name(), filepath.Base(path)+suffix) }
		if !slices.ContainsFunc(removalSuffixes, isCopy) {
			continue
		}
		before, _ = registry.Read(filepath.Join(filepath.Dir(path), file.Name())) // nor does an unreadable copy
		if entry := before.Entry(id); entry != nil {
			// The copy also has the Goals that stayed.
			own := entry.Text("source_registry")
			return before, own == "" || !mayList(pathname.Resolve(own, entry.Text("repo")), id)
		}
	}
	return before, false
}

// mayList reports whether a registry has a Goal, or cannot be read.
func mayList(path, id string) bool {
	entries, err := registry.Read(path)
	return err != nil || entries.Entry(id) != nil
}
