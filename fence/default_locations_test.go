package fence

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture/clitest"
)

// writeFiles makes files below a folder, each with what stands behind its name.
func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// The order is that of LoopX 2.1.1 (loopx/paths.py and cli_runtime.py).
func TestDefaultRegistry(t *testing.T) {
	const project, current, earlier = "work/.loopx/registry.json", "home/.loopx/registry.global.json", "home/.codex/loopx/registry.global.json"
	for _, c := range []struct {
		name, variable string
		there          []string
		want           string
	}{
		{"nothing", "", nil, ""},
		{"the project's", "", []string{project, current}, project},
		{"the variable's", "../other.json", []string{project}, "other.json"},
		{"the machine's", "", []string{current}, current},
		{"that of earlier releases", "", []string{earlier}, earlier},
		{"a home that is a project", "", []string{"home/.loopx/registry.json", "home/.loopx/goals/a/ACTIVE_GOAL_STATE.md", earlier}, earlier},
		{"two roots", "", []string{"home/.loopx/authority/provider-0.json", earlier}, "two_runtime_roots"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := clitest.TempDir(t)
			for _, name := range c.there {
				writeFiles(t, dir, map[string]string{name: "{}"})
			}
			got, err := DefaultRegistry(Surroundings{Registry: c.variable, Folder: filepath.Join(dir, "work"), Home: filepath.Join(dir, "home")})
			if refused, is := errors.AsType[*RegistryError](err); is {
				got = filepath.Join(dir, refused.Reason)
			} else if err != nil {
				t.Fatal(err)
			}
			if c.want != "" {
				c.want = filepath.Join(dir, c.want)
			}
			if got != c.want {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

func TestGoalsUnder(t *testing.T) {
	root := t.TempDir()
	writeFiles(t, root, map[string]string{
		"registry.global.json":                                    `{"goals": [{"id": "registered"}, {"id": "../out"}]}`,
		"authority/provider-1.json":                               `{"goal_id": "selected"}`,
		"authority/provider-2.json":                               `{"goal_`,
		"authority-transition/file-v0/legacy-writer-fence-1.json": `{"goal_id": "fenced"}`,
		"goals/in-files/task-leases/todo_1.json":                  "{}",
		"goals/registered/task-leases/todo_1.json":                "{}",
	})
	got, err := GoalsUnder(root)
	if want := []string{"fenced", "in-files", "registered", "selected"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
}
