package git

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

func TestTracks(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is not installed")
	}
	dir := t.TempDir()
	file, pattern := filepath.Join(dir, "goal.md"), filepath.Join(dir, "g[o]al.md")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		args    []string
		tracked bool
	}{{[]string{"version"}, false}, {[]string{"init"}, false}, {[]string{"add", "goal.md"}, true}, {[]string{"config", "core.fsmonitor", "touch started"}, true}} {
		if Output(t.Context(), file, step.args...); Tracks(t.Context(), file) != step.tracked || Tracks(t.Context(), pattern) {
			t.Errorf("after git %v, want tracked: %t", step.args, step.tracked)
		}
	}
	if pathname.Exists(filepath.Join(dir, "started")) {
		t.Error("git has started the repository's fsmonitor")
	}
}
