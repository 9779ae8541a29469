package check

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

const entryPointThatReportsAFork = `import json, os, sys
importer = os.getpid()
def main():
    print("loopx 2.1.1" if sys.argv[1] == "--version" else json.dumps({"ok": True, "forked": importer != os.getpid()}))
`

// A hook is loaded when Python starts, so a fork of a Python without it would not take the agents' path.
func TestDryRunIsNotForkedWhereAgentsLoadAHook(t *testing.T) {
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	t.Setenv("HOME", dir)
	require.NoError(t, os.Mkdir(filepath.Join(dir, "loopx"), 0o700))
	for name, text := range map[string]string{
		"script":              "#!" + python + "\nimport sys\nfrom loopx.entrypoint import main\nsys.exit(main())\n",
		"loopx/__init__.py":   "",
		"loopx/entrypoint.py": entryPointThatReportsAFork,
	} {
		require.NoError(t, fixture.WriteExecutable(filepath.Join(dir, name), []byte(text), 0o700))
	}
	place, err := authority.NewPlace(dir, "shop")
	require.NoError(t, err)
	c := Checker{Installation: (&loopx.Installation{Program: filepath.Join(dir, "script")}).In(dir)}
	session, err := c.Installation.Isolated(t.Context())
	require.NoError(t, err)
	defer func() { assert.NoError(t, session.Close()) }()
	session.ShareImports()
	dryRun := func() string {
		reply, err := c.forkAsUser(t.Context(), session)(t.Context(), loopx.Goal{Registry: "registry.json", Place: place}, "todo", "add")
		require.NoError(t, err)
		return string(reply.Text)
	}

	assert.JSONEq(t, `{"ok": true, "forked": true}`, dryRun(), "without a hook")
	t.Setenv(gatewayVariable, filepath.Join(dir, "gateway.sock"))
	assert.JSONEq(t, `{"ok": true, "forked": false}`, dryRun(), "under exec")

	require.NoError(t, os.Unsetenv(gatewayVariable))
	require.JSONEq(t, `{"ok": true, "forked": true}`, dryRun(), "after exec")
	hook := filepath.Join(dir, ".local", "state", "loopx-migrate", "plain")
	require.NoError(t, os.MkdirAll(hook, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(hook, "gateway.json"), []byte("{}"), 0o600))
	assert.JSONEq(t, `{"ok": true, "forked": false}`, dryRun(), "with a hook that is installed but broken")
}
