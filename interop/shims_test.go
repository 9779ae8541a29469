//go:build interop

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

// workstation is a home in which a version manager chooses LoopX and Node.js by the working directory.
type workstation struct {
	t    *testing.T
	home string
	env  []string
	// pin makes a project use a release. Elsewhere the user has 0.5.2, which can use no store.
	pin func(project, release string)
}

func newWorkstation(t *testing.T) *workstation {
	home, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	return &workstation{t: t, home: home, env: []string{"HOME=" + home, "TMPDIR=" + t.TempDir(), "PATH=/usr/bin:/bin"}}
}

func (w *workstation) shims(dirs ...string) {
	w.env = append(w.env, "PATH="+strings.Join(dirs, ":")+":/usr/bin:/bin")
}

func (w *workstation) setUp(argv ...string) {
	w.t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir, cmd.Env = w.home, w.env
	if out, err := cmd.CombinedOutput(); err != nil {
		w.t.Fatalf("%q: %v: %s", argv, err, out)
	}
}

func (w *workstation) script(path, text string) {
	layFile(w.t, path, []byte("#!/bin/sh\n"+text+"\n"))
	must(w.t, os.Chmod(path, 0o700))
}

func environmentOf(release string) string {
	d := desk{}
	d.install(release)
	return filepath.Dir(filepath.Dir(d.path))
}

func nodeFolder() string {
	return filepath.Join(filepath.Dir(environmentOf(newest)), "node", "node_modules", "node")
}

var pinned = []string{"0.5.2", "1.2.0", newest}

// scriptShims find everything through $HOME, as those of asdf and Volta do.
func scriptShims(w *workstation) {
	for _, release := range pinned {
		must(w.t, os.Symlink(environmentOf(release), filepath.Join(w.home, release)))
	}
	must(w.t, os.Symlink(nodeFolder(), filepath.Join(w.home, "node")))
	w.script(filepath.Join(w.home, "bin", "loopx"), `exec "$HOME/$(cat .release 2>/dev/null || echo 0.5.2)/bin/loopx" "$@"`)
	w.script(filepath.Join(w.home, "bin", "node"), `exec "$HOME/node/bin/node" "$@"`)
	w.shims(filepath.Join(w.home, "bin"))
	w.pin = func(project, release string) { layFile(w.t, filepath.Join(project, ".release"), []byte(release)) }
}

func installedTool(t *testing.T, name string) string {
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("the long form needs %s on PATH: %v", name, err)
	}
	return path
}

func pyenvShims(w *workstation) {
	pyenv, root := installedTool(w.t, "pyenv"), filepath.Join(w.home, ".pyenv")
	layFile(w.t, filepath.Join(root, "version"), []byte("loopx-0.5.2\n"))
	must(w.t, os.Mkdir(filepath.Join(root, "versions"), 0o700))
	for _, release := range pinned {
		must(w.t, os.Symlink(environmentOf(release), filepath.Join(root, "versions", "loopx-"+release)))
	}
	w.env = append(w.env, "PYENV_ROOT="+root, "PYENV_VERSION=", "PYENV_DIR=")
	w.setUp(pyenv, "rehash")
	w.shims(filepath.Join(root, "shims"), filepath.Join(nodeFolder(), "bin"))
	w.pin = func(project, release string) { w.setUp("env", "-C", project, pyenv, "local", "loopx-"+release) }
}

func miseShims(w *workstation) {
	out, err := exec.Command(filepath.Join(fixture.Root(w.t), "scripts", "tool.sh"), "mise").Output()
	must(w.t, err)
	mise := strings.TrimSpace(string(out))
	w.env = append(w.env, "MISE_OFFLINE=1", "MISE_NOT_FOUND_AUTO_INSTALL=0")
	for _, release := range pinned {
		w.setUp(mise, "link", "python@"+release, environmentOf(release))
	}
	w.setUp(mise, "link", "node@24.0.0", nodeFolder())
	layFile(w.t, filepath.Join(w.home, ".config", "mise", "config.toml"), []byte("[tools]\npython = '0.5.2'\nnode = '24.0.0'\n"))
	w.setUp(mise, "reshim")
	w.shims(filepath.Join(w.home, ".local", "share", "mise", "shims"), filepath.Dir(mise))
	w.pin = func(project, release string) {
		layFile(w.t, filepath.Join(project, ".tool-versions"), []byte("python "+release+"\n"))
	}
}

func (w *workstation) runtime() string { return filepath.Join(w.home, "runtime") }

// loopx runs what an agent in the Goal's project gets by that name.
func (w *workstation) loopx(goal string, words ...string) answer {
	w.t.Helper()
	return command(w.t, w.env, slices.Concat([]string{"env", "-C", filepath.Join(w.home, goal), "loopx", "--runtime-root", w.runtime(), "--format", "json"},
		words, []string{"--goal-id", goal})...).done(w.t)
}

func (w *workstation) works(goal, store, text string) {
	w.t.Helper()
	todo := w.loopx(goal, "todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text", text).is("todo_id")
	w.loopx(goal, "task-lease", "acquire", "--todo-id", todo, "--owner", "north", "--idempotency-key", todo)
	w.loopx(goal, "todo", "complete", "--todo-id", todo, "--agent-id", "north", "--evidence", "done", "--no-follow-up",
		"--task-lease-idempotency-key", todo, "--task-lease-expected-version", "1")
	if got := w.loopx(goal, "todo", "list").is("authority_read", "source_authority"); got != store {
		w.t.Fatalf("%s is read from %q, want %q", goal, got, store)
	}
}

// tool runs loopx-migrate outside every project.
func (w *workstation) tool(words ...string) answer {
	w.t.Helper()
	return command(w.t, w.env, append([]string{program(w.t, built), "--registry", filepath.Join(w.runtime(), "registry.global.json"), "--output=json", lockWait}, words...)...).done(w.t)
}

// A Goal in Markdown is pinned to 1.2.0 and a journal in format v1 to 2.1.1. Neither release reads what the other needs.
func TestEachProjectKeepsItsRelease(t *testing.T) {
	t.Parallel()
	managers := map[string]func(*workstation){"scripts": scriptShims}
	if fixture.Long() {
		managers["pyenv"], managers["mise"] = pyenvShims, miseShims
	}
	for name, install := range managers {
		t.Run(name, func(t *testing.T) {
			w := newWorkstation(t)
			install(w)
			for _, goal := range []string{"bakery", "mill"} {
				project := filepath.Join(w.home, goal)
				must(t, os.Mkdir(project, 0o700))
				w.pin(project, "1.2.0")
				w.loopx(goal, "bootstrap", "--project", project, "--objective", "Ship it")
				w.loopx(goal, "register-agent", "--agent-id", "north", "--execute")
				w.loopx(goal, "handoff-mode", "set", "--mode", "hard_lease")
			}
			w.pin(filepath.Join(w.home, "mill"), newest)
			digest := w.loopx("mill", "coordination-shadow", "prepare-import", "--operation-id", "import", "--provider", "file", "--target-handoff-mode", "hard_lease").is("cold_import", "plan_sha256")
			w.loopx("mill", "coordination-shadow", "apply-import", "--operation-id", "import", "--plan-sha256", digest, "--execute", "--writers-stopped")

			checkedWithBoth := func(a answer) {
				t.Helper()
				if !strings.Contains(a.text, "checked with LoopX 1.2.0") || !strings.Contains(a.text, "checked with LoopX "+newest) || strings.Contains(a.text, "0.5.2") {
					t.Fatal(a.text)
				}
			}
			checkedWithBoth(w.tool(cutoverTo("sqlite", "--all", "--writers-stopped", "--yes")...))
			w.works("bakery", "sqlite_v0", "After the cutover")
			if !fixture.Long() {
				return
			}
			w.works("mill", "sqlite_v0", "After the cutover")
			checkedWithBoth(w.tool(withAccepted([]string{"rollback", "--all", "--yes"}, "receipts_not_replayable")...))
			w.works("bakery", "", "After the rollback")
			w.works("mill", "file_v0", "After the rollback")

			// On copies LoopX has another home and working directory, and still is the project's.
			report := w.tool("--goal-id=mill", "rehearse", "--arms=sqlite", "--operations=1")
			if report.is("facts", "rehearsal", "environment", "loopx") != newest || !strings.Contains(report.text, "loopx_works") {
				t.Error(report.text)
			}
		})
	}
}
