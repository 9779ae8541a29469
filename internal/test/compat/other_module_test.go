//go:build compat

package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// The example must work where no internal package can be imported. So must a caller that uses deprecated names,
// both as it is and after go fix.
func TestExampleInAnotherModule(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	example, err := os.ReadFile(filepath.Join(fixture.Root(t), "example_test.go"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "example_test.go"), example, 0o600))
	caller := filepath.Join(dir, "old_names_test.go")
	// go fix caches its edits with absolute paths, but under -trimpath its cache key lacks the folder.
	source := read(t, "testdata/old_names_test.go.txt") + "\n// " + dir + "\n"
	require.NoError(t, os.WriteFile(caller, []byte(source), 0o600))
	// Unlike a replace directive, a workspace shares the compiled packages with the tests.
	outside := clitest.Local(t).In(dir)
	outside.Run("go", "mod", "init", "example.org/outside").OK(t)
	outside.Run("go", "work", "init", ".", fixture.Root(t)).OK(t)

	requireExamplesPass(t, dir)
	if !fixture.Long() {
		return // go fix analyses every dependency
	}
	runGo(t, dir, "fix", "-inline", ".")
	for _, name := range []string{"cutover.Steps()", "cutover.Action", "position.StageFrozen", "m.UsesServer()"} {
		require.Contains(t, read(t, caller), name)
	}
	requireExamplesPass(t, dir)
}

func requireExamplesPass(t *testing.T, dir string) {
	t.Helper()
	out := runGo(t, dir, "test", "-vet=off", "-v", ".")
	require.Contains(t, out, "--- PASS: Example ")
	require.Contains(t, out, "--- PASS: Example_oldNames ")
}

func runGo(t *testing.T, dir string, arguments ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", arguments...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}
