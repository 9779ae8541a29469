package fence

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// surroundingsIn creates files under dir, whose subfolders "work" and "home"
// serve as the working directory and the home.
func surroundingsIn(t *testing.T, dir string, files ...string) Surroundings {
	t.Helper()
	for _, name := range files {
		writeFile(t, filepath.Join(dir, name), "{}")
	}
	return Surroundings{Folder: filepath.Join(dir, "work"), Home: filepath.Join(dir, "home")}
}

// The order is that of LoopX 2.1.1 (loopx/paths.py and cli_runtime.py).
func TestDefaultRegistryFollowsLoopXSearchOrder(t *testing.T) {
	const (
		project   = "work/.loopx/registry.json"
		global    = "home/.loopx/registry.global.json"
		oldGlobal = "home/.codex/loopx/registry.global.json"
	)
	for name, test := range map[string]struct {
		variable string // LOOPX_REGISTRY
		files    []string
		want     string
	}{
		"variable before project": {
			variable: "../other.json",
			files:    []string{project},
			want:     "other.json",
		},
		"project before global":    {files: []string{project, global}, want: project},
		"global":                   {files: []string{global}, want: global},
		"global of older releases": {files: []string{oldGlobal}, want: oldGlobal},
		"home is itself a project": {
			files: []string{
				"home/.loopx/registry.json", "home/.loopx/goals/a/ACTIVE_GOAL_STATE.md", oldGlobal,
			},
			want: oldGlobal,
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := clitest.TempDir(t)
			surroundings := surroundingsIn(t, dir, test.files...)
			surroundings.Registry = test.variable

			got, err := DefaultRegistry(surroundings)

			require.NoError(t, err)
			assert.Equal(t, filepath.Join(dir, test.want), got, "the wrong registry was chosen")
		})
	}
}

func TestDefaultRegistryIsEmptyIfNoneExists(t *testing.T) {
	got, err := DefaultRegistry(surroundingsIn(t, clitest.TempDir(t)))

	require.NoError(t, err)
	assert.Empty(t, got, "a nonexistent registry was chosen")
}

func TestDefaultRegistryRefusesAHomeWithTwoRuntimeRoots(t *testing.T) {
	surroundings := surroundingsIn(t, clitest.TempDir(t),
		"home/.loopx/authority/provider-0.json", "home/.codex/loopx/registry.global.json")

	_, err := DefaultRegistry(surroundings)

	requireRegistryError(t, err, "two_runtime_roots")
}

func TestGoalsUnderListsEachValidGoalOnce(t *testing.T) {
	const writerFence = "authority-transition/file-v0/legacy-writer-fence-1.json"
	root := t.TempDir()
	for name, text := range map[string]string{
		"registry.global.json":      `{"goals": [{"id": "registered"}, {"id": "../out"}]}`,
		"authority/provider-1.json": `{"goal_id": "selected"}`,
		"authority/provider-2.json": `{"goal_`,
		writerFence:                 `{"goal_id": "fenced"}`,

		"goals/in-files/task-leases/todo_1.json":   "{}",
		"goals/registered/task-leases/todo_1.json": "{}",
	} {
		writeFile(t, filepath.Join(root, name), text)
	}

	got, err := GoalsUnder(root)

	require.NoError(t, err)
	assert.Equal(t, []string{"fenced", "in-files", "registered", "selected"}, got, "wrong Goals")
}
