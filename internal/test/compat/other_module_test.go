//go:build compat

package compat

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// The example must work where no internal package can be imported.
func TestExampleInAnotherModule(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	example, err := os.ReadFile(filepath.Join(fixture.Root(t), "example_test.go"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "example_test.go"), example, 0o600))
	// Unlike a replace directive, a workspace shares the compiled packages with the tests.
	outside := clitest.Local(t).In(dir)
	outside.Run("go", "mod", "init", "example.org/outside").OK(t)
	outside.Run("go", "work", "init", ".", fixture.Root(t)).OK(t)

	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-v", ".")
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("--- PASS: Example")) {
		t.Errorf("%v\n%s", err, out)
	}
}
