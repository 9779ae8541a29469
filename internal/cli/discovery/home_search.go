package discovery

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// privateFoldersOfMacOS are directly below the home folder. macOS asks the user before a program may read in them.
var privateFoldersOfMacOS = []string{"Library", "Pictures", "Music", "Movies"}

// homeSearch lists the registries of the projects up to three levels below the home folder, the nearest first. Each
// of its two parts is read only when it is needed, and once.
type homeSearch struct {
	open, private func() []string
}

func newHomeSearch(home, system string) homeSearch {
	isPrivate := func(name string) bool { return system == "darwin" && slices.Contains(privateFoldersOfMacOS, name) }
	isOpen := func(name string) bool { return !isPrivate(name) && !strings.HasPrefix(name, ".") }
	return homeSearch{
		open:    sync.OnceValue(func() []string { return append(globRegistries(home, ""), registriesBelow(home, isOpen)...) }),
		private: sync.OnceValue(func() []string { return registriesBelow(home, isPrivate) }),
	}
}

func registriesBelow(home string, isSearched func(child string) bool) (paths []string) {
	children, _ := os.ReadDir(home) // an unreadable folder shows no projects
	for depth := range 3 {
		for _, child := range children {
			if isSearched(child.Name()) {
				folder := filepath.Join(home, child.Name())
				paths = append(paths, globRegistries(folder, strings.Repeat("[^.]*/", depth))...)
			}
		}
	}
	return paths
}

func globRegistries(folder, projectPattern string) (paths []string) {
	if folder == "" {
		return nil
	}
	names, _ := fs.Glob(os.DirFS(folder), projectPattern+".loopx/registry.json") // only a malformed pattern fails
	for _, name := range names {
		paths = append(paths, filepath.Join(folder, filepath.FromSlash(name)))
	}
	return paths
}
