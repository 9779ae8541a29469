package discovery

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/loopx/registry"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// removalSuffixes follow a registry's name in the copies that LoopX 0.5.1 to 2.1.1 make before uninstall-project and
// retire-global-goal remove a Goal from it.
var removalSuffixes = []string{".project-uninstall-backup-", ".retire-goal-backup-"}

// WasUninstalled reports whether LoopX has removed a Goal from the machine's registry in root, or from one of the
// projects' registries. A missing entry alone shows nothing, since the registry may have been lost.
func WasUninstalled(id, root string, projects ...string) bool {
	registries := slices.Clone(projects)
	if machine := filepath.Join(root, registry.Global); root != "" && pathname.Exists(machine) {
		if mayList(machine, id) {
			return false
		}
		registries = append(registries, machine)
	}
	return slices.ContainsFunc(registries, func(path string) bool { return wasRemovedFrom(path, id) })
}

func wasRemovedFrom(path, id string) bool {
	if mayList(path, id) {
		return false
	}
	files, _ := os.ReadDir(filepath.Dir(path)) // an unreadable folder shows no removal
	for _, file := range files {
		isCopy := func(suffix string) bool { return strings.HasPrefix(file.Name(), filepath.Base(path)+suffix) }
		if !slices.ContainsFunc(removalSuffixes, isCopy) {
			continue
		}
		before, _ := registry.Read(filepath.Join(filepath.Dir(path), file.Name())) // nor does an unreadable copy
		if entry := before.Entry(id); entry != nil {
			// The copy also has the Goals that stayed.
			own := entry.Text("source_registry")
			return own == "" || !mayList(pathname.Resolve(own, entry.Text("repo")), id)
		}
	}
	return false
}

// mayList reports whether a registry has a Goal, or cannot be read.
func mayList(path, id string) bool {
	entries, err := registry.Read(path)
	return err != nil || entries.Entry(id) != nil
}
