//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// sqliteForNewGoals is a machine's configuration, as `loopx machine-config apply` writes it.
const sqliteForNewGoals = `{"schema_version": "loopx_machine_configuration_v0", "namespaces": {"goal_storage":
	{"schema_version": "loopx_goal_storage_defaults_v0", "new_goal_provider": "sqlite"}}}`

// With SQLite as the storage target, LoopX 1.4 makes a Goal in Markdown files, an empty database and its selector.
func TestInteropGoalMadeForSQLiteMovesWithoutHandwork(t *testing.T) {
	t.Parallel()
	g := goal{t, filepath.Join(clitest.TempDir(t), "goal"), fixture.SHA256([]byte(goalID))}
	project := filepath.Join(g.root, "project")
	configuration := filepath.Join(g.runtime(), "machine", "configuration.json")
	require.NoError(t, os.MkdirAll(project, 0o700))
	require.NoError(t, os.MkdirAll(filepath.Dir(configuration), 0o700))
	require.NoError(t, os.WriteFile(configuration, []byte(sqliteForNewGoals), 0o600))
	preselectAndAddTodo := func(command, text string) {
		runLoopX(t, []string{earlier("1.4.2"), "--runtime-root", g.runtime(), "--format", "json", command,
			"--project", project, "--goal-id", goalID, "--objective", "Ship it", "--no-global-sync"}).OK(t)
		require.FileExists(t, g.selector())
		require.FileExists(t, g.database())
		runLoopX(t, g.releaseArgv(earlier("1.4.2"), "todo", "add", "--role", "agent", "--text", text)).OK(t)
	}
	preselectAndAddTodo("bootstrap", "Fix the oven timer")

	before := g.tree()
	g.migrate("rehearse", "--arms", "file,sqlite", "--operations", "1").OK(t)
	fixture.Unchanged(t, g.root, before)

	g.previewAndExecute(cutoverTo("sqlite", "--writers-stopped", "--handoff-mode", "auto")...)
	readBy(t, g.list().Want(t, 0, "Fix the oven timer"), "sqlite_v0")

	g.previewAndExecute(withAccepted([]string{"rollback"}, "legacy_read_only_in_loopx_2_1")...)
	require.NoFileExists(t, g.selector())
	preselectAndAddTodo("connect", "Order flour")

	g.migrate(cutoverTo("file", "--writers-stopped", "--handoff-mode", "auto", "--yes")...).OK(t)
	readBy(t, g.list().Want(t, 0, "Fix the oven timer", "Order flour"), "file_v0")
	g.add("in-the-journal").OK(t)
}
