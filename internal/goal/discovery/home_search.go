package discovery

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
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
	isOpen := func(name string) bool { return !isPrivate(name) && isVisible(name) }
	return homeSearch{
		open:    sync.OnceValue(func() []string { return append(registriesIn(home), registriesBelow(home, isOpen)...) }),
		private: sync.OnceValue(func() []string { return registriesBelow(home, isPrivate) }),
	}
}

func isVisible(name string) bool { return !strings.HasPrefix(name, ".") }

// registriesBelow costs one system call for each folder of the third level, where most are. It opens none of those.
// The home folder's children are searched side by side.
func registriesBelow(home string, isSearched func(child string) bool) (paths []string) {
	const depth = 3
	children := listSubfolders(isSearched, home)
	byChild := make([][depth][]string, len(children))
	var searching sync.WaitGroup
	for i, child := range children {
		searching.Go(func() {
			second := listSubfolders(isVisible, child)
			third := listSubfolders(isVisible, second...)
			byChild[i] = [depth][]string{registriesIn(child), registriesIn(second...), registriesIn(third...)}
		})
	}
	searching.Wait()
	for level := range depth {
		for _, found := range byChild {
			paths = append(paths, found[level]...)
		}
	}
	return paths
}

func listSubfolders(isSearched func(name string) bool, folders ...string) (subfolders []string) {
	for _, folder := range folders {
		children, _ := os.ReadDir(folder) // an unreadable folder shows no projects
		for _, child := range children {
			if !child.Type().IsRegular() && isSearched(child.Name()) { // a link may lead to a folder
				subfolders = append(subfolders, filepath.Join(folder, child.Name()))
			}
		}
	}
	return subfolders
}

func registriesIn(projects ...string) (paths []string) {
	for _, project := range projects {
		path := filepath.Join(project, ".loopx", "registry.json")
		if project != "" && pathname.Exists(path) {
			paths = append(paths, path)
		}
	}
	return paths
}
