package discovery

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func createFile(t *testing.T, elements ...string) string {
	t.Helper()
	path := filepath.Join(elements...)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	return path
}

func TestPlainFileInGoalsFolderIsNoGoal(t *testing.T) {
	root := t.TempDir()
	createFile(t, root, "goals", ".DS_Store")
	createFile(t, root, "goals", "shop", "events.jsonl")
	assert.Equal(t, []string{"shop"}, goalIDsInRoot(root))
}

func TestHomeSearchSetsThePrivateFoldersApartOnlyOnMacOS(t *testing.T) {
	home := t.TempDir()
	createRegistries := func(projects ...string) (paths []string) {
		for _, project := range projects {
			paths = append(paths, createFile(t, home, project, ".loopx", "registry.json"))
		}
		return paths
	}
	createRegistries(".cache/shop", "a/b/c/too-deep")
	private := createRegistries("Pictures", "Library/shop", "Movies/shop", "Music/a/b")
	open := createRegistries(".", "shop [old]", "Desktop/shop", "Downloads/shop", "work/Library", "Documents/Music/shop")

	assert.Equal(t, open, newHomeSearch(home, "darwin").open())
	assert.Equal(t, private, newHomeSearch(home, "darwin").private())
	assert.ElementsMatch(t, append(open, private...), newHomeSearch(home, "linux").open())
}

func TestPrivateFoldersAreReadOnlyForAStoreWithoutAProject(t *testing.T) {
	for name, c := range map[string]struct {
		project           string
		hasStore, isFound bool
		readsPrivate      bool
	}{
		"store in a private folder":    {project: "Music/album", hasStore: true, isFound: true, readsPrivate: true},
		"store elsewhere":              {project: "src/album", hasStore: true, isFound: true},
		"Markdown in a private folder": {project: "Music/album"},
	} {
		t.Run(name, func(t *testing.T) {
			home := clitest.TempDir(t)
			root := filepath.Join(home, ".loopx")
			createFile(t, root, "goals", "album", "events.jsonl")
			path := createFile(t, home, c.project, ".loopx", "registry.json")
			entry := map[string]any{"id": "album", "repo": filepath.Join(home, c.project), "state_file": "state.md"}
			text := fixture.Canonical(map[string]any{"common_runtime_root": root, "goals": []any{entry}})
			require.NoError(t, os.WriteFile(path, text, 0o600))
			if c.hasStore {
				place, err := authority.NewPlace(root, "album")
				require.NoError(t, err)
				createFile(t, place.Database())
			}
			s := newSearch(fence.Surroundings{Home: home})
			mac := newHomeSearch(home, "darwin")
			wasRead := false
			s.home = homeSearch{open: mac.open, private: func() []string {
				wasRead = true
				return mac.private()
			}}

			s.addStores(root)

			assert.Equal(t, c.readsPrivate, wasRead, "whether the private folders were read")
			assert.Equal(t, c.isFound, s.opened[path], "whether the project was found")
		})
	}
}
