package discovery

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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

func TestHomeSearchSkipsOnlyThePrivateFoldersOfMacOS(t *testing.T) {
	home := t.TempDir()
	for _, skipped := range []string{"Library/shop", "Pictures", "Music/a/b", "Movies/shop", ".cache/shop", "a/b/c/too-deep"} {
		createFile(t, home, skipped, ".loopx", "registry.json")
	}
	var want []string
	for _, project := range []string{".", "shop [old]", "Desktop/shop", "Downloads/shop", "work/Library", "Documents/Music/shop"} {
		want = append(want, createFile(t, home, project, ".loopx", "registry.json"))
	}
	assert.Equal(t, want, registriesInHome(home))
}
