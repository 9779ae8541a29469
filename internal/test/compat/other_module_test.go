//go:build compat

package compat

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// The example must work where no internal package can be imported.
func TestExampleInAnotherModule(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, name := range []string{"go.mod", "go.sum", "example_test.go"} {
		text, err := os.ReadFile(filepath.Join(fixture.Root(t), name))
		require.NoError(t, err)
		if name == "go.mod" {
			text = bytes.Replace(text, []byte(modulePath), []byte("example.org/outside"), 1)
			text = fmt.Appendf(text, "\nrequire %s v0.0.0\nreplace %[1]s => %q\n", modulePath, fixture.Root(t))
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-v", ".")
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("--- PASS: Example")) {
		t.Errorf("%v\n%s", err, out)
	}
}
