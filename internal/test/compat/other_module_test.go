//go:build compat

package compat

import (
	"os"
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

	out := outside.Run("go", "test", "-vet=off", "-v", ".").OK(t)
	require.Contains(t, out.Text, "--- PASS: Example ")
}
