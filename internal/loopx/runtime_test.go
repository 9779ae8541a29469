//go:build unix

package loopx

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Node.js runs what the cache holds, so nobody else may be able to write to it.
func TestOnlyAPrivateCompileCacheIsBorrowed(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(cache string) error
		own   string
		want  bool
	}{
		"private":        {want: true},
		"the user's own": {own: "/own"},
		"missing":        {spoil: os.Remove},
		"open":           {spoil: func(cache string) error { return os.Chmod(cache, 0o770) }},
		"open parent":    {spoil: func(cache string) error { return os.Chmod(filepath.Dir(cache), 0o707) }},
		"a link": {spoil: func(cache string) error {
			if err := os.Rename(cache, cache+"-real"); err != nil {
				return err
			}
			return os.Symlink(cache+"-real", cache)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			tmp := t.TempDir()
			t.Setenv("TMPDIR", tmp)
			sum := sha256.Sum256(fmt.Append(nil, os.Geteuid()))
			cache := filepath.Join(tmp, fmt.Sprintf("loopx-effect-runtime-%x", sum[:6]), "compile-cache")
			err := os.MkdirAll(cache, 0o700)
			if err == nil && c.spoil != nil {
				err = c.spoil(cache)
			}
			if err != nil {
				t.Fatal(err)
			}
			s, want := &Session{Env: []string{compileCache + "=" + c.own}}, c.own
			if s.BorrowCompileCache(); c.want {
				want = cache
			}
			if got := getenv(s.Env, compileCache); got != want {
				t.Errorf("%q, want %q", got, want)
			}
		})
	}
}

func TestStartingTheRuntimeImportsNothingFromTheProject(t *testing.T) {
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("needs Python 3")
	}
	project, script := t.TempDir(), filepath.Join(t.TempDir(), "loopx")
	imported := filepath.Join(project, "imported")
	for path, text := range map[string]string{script: "#!" + python + " -E\n", filepath.Join(project, "loopx.py"): "open('imported', 'w')\n"} {
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	s := Session{workDir: project, timeout: time.Minute, Env: append(os.Environ(), "PYTHONPATH="+project)}
	s.StartRuntime(t.Context(), Program{Path: script})
	if _, err := os.Stat(imported); err == nil {
		t.Error("the project's loopx.py was run")
	}
}
