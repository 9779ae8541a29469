package migrate_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// runInOtherModule makes dir a module that can import no internal package, and runs a go command there. A workspace
// needs no network, and shares the compiled packages with the tests.
func runInOtherModule(t *testing.T, dir string, command ...string) (output string) {
	t.Helper()
	setUp := [][]string{{"mod", "init", "example.com/mover"}, {"work", "init", ".", fixture.Root(t)}}
	for _, args := range append(setUp, command) {
		run := exec.Command("go", args...)
		run.Dir = dir
		out, err := run.CombinedOutput()
		require.NoError(t, err, "go %s: %s", args[0], out)
		output = string(out)
	}
	return output
}

func TestExamplesOfEveryStageRunInAnotherModule_Slow(t *testing.T) {
	dir := t.TempDir()
	packages := strings.Fields(". fence bootstrap parity export manifest rehearsal")
	for _, name := range packages {
		example, err := os.ReadFile(filepath.Join(name, "example_test.go"))
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(filepath.Join(dir, name), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name, "example_test.go"), example, 0o600))
	}

	out := runInOtherModule(t, dir, "test", "-vet=off", "-count=1", "-v", "./...")

	assert.Equal(t, len(packages), strings.Count(out, "--- PASS: Example "), out)
}
