//go:build interop && linux

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// shimmedHome is a home in which a version manager chooses LoopX and Node.js by the working directory.
type shimmedHome struct {
	clitest.Host
	// pin makes a project use a release. Elsewhere the user has 0.5.2, which can use no store.
	pin func(project, release string)
}

func newShimmedHome(t *testing.T) *shimmedHome {
	return &shimmedHome{Host: hostWithHome(t).With("TMPDIR="+t.TempDir(), "PATH=/usr/bin:/bin")}
}

func (w *shimmedHome) shims(dirs ...string) {
	w.Env = append(w.Env, "PATH="+strings.Join(dirs, ":")+":/usr/bin:/bin")
}

func (w *shimmedHome) setUp(argv ...string) {
	w.T.Helper()
	bare := w.Host
	bare.Bare = true
	bare.Run(argv...).OK(w.T)
}

func (w *shimmedHome) script(path, text string) {
	layFile(w.T, path, []byte("#!/bin/sh\n"+text+"\n"))
	clitest.Must(w.T, os.Chmod(path, 0o700))
}

func environmentOf(release string) string {
	d := installedGoal{}
	d.install(release)
	return filepath.Dir(filepath.Dir(d.path))
}

func nodeFolder() string {
	return filepath.Join(installed.folder, "node", "node_modules", "node")
}

var pinned = []string{"0.5.2", "1.2.0", newest}

// scriptShims find everything through $HOME, as those of asdf and Volta do.
func scriptShims(w *shimmedHome) {
	for _, release := range pinned {
		clitest.Must(w.T, os.Symlink(environmentOf(release), filepath.Join(w.Home, release)))
	}
	clitest.Must(w.T, os.Symlink(nodeFolder(), filepath.Join(w.Home, "node")))
	w.script(filepath.Join(w.Home, "bin", "loopx"), `exec "$HOME/$(cat .release 2>/dev/null || echo 0.5.2)/bin/loopx" "$@"`)
	w.script(filepath.Join(w.Home, "bin", "node"), `exec "$HOME/node/bin/node" "$@"`)
	w.shims(filepath.Join(w.Home, "bin"))
	w.pin = func(project, release string) { layFile(w.T, filepath.Join(project, ".release"), []byte(release)) }
}

func installedTool(t testing.TB, name string) string {
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("the long form needs %s on PATH: %v", name, err)
	}
	return path
}

func pyenvShims(w *shimmedHome) {
	pyenv, root := installedTool(w.T, "pyenv"), filepath.Join(w.Home, ".pyenv")
	layFile(w.T, filepath.Join(root, "version"), []byte("loopx-0.5.2\n"))
	clitest.Must(w.T, os.Mkdir(filepath.Join(root, "versions"), 0o700))
	for _, release := range pinned {
		clitest.Must(w.T, os.Symlink(environmentOf(release), filepath.Join(root, "versions", "loopx-"+release)))
	}
	w.Env = append(w.Env, "PYENV_ROOT="+root, "PYENV_VERSION=", "PYENV_DIR=")
	w.setUp(pyenv, "rehash")
	w.shims(filepath.Join(root, "shims"), filepath.Join(nodeFolder(), "bin"))
	w.pin = func(project, release string) { w.setUp("env", "-C", project, pyenv, "local", "loopx-"+release) }
}

func miseShims(w *shimmedHome) {
	mise := strings.TrimSpace(clitest.Local(w.T).Run(filepath.Join(fixture.Root(w.T), "scripts", "tool.sh"), "mise").OK(w.T).Stdout)
	w.Env = append(w.Env, "MISE_OFFLINE=1", "MISE_NOT_FOUND_AUTO_INSTALL=0")
	for _, release := range pinned {
		w.setUp(mise, "link", "python@"+release, environmentOf(release))
	}
	w.setUp(mise, "link", "node@24.0.0", nodeFolder())
	layFile(w.T, filepath.Join(w.Home, ".config", "mise", "config.toml"), []byte("[tools]\npython = '0.5.2'\nnode = '24.0.0'\n"))
	w.setUp(mise, "reshim")
	w.shims(filepath.Join(w.Home, ".local", "share", "mise", "shims"), filepath.Dir(mise))
	w.pin = func(project, release string) {
		layFile(w.T, filepath.Join(project, ".tool-versions"), []byte("python "+release+"\n"))
	}
}

func (w *shimmedHome) runtime() string { return filepath.Join(w.Home, "runtime") }

// loopx runs what an agent in the Goal's project gets by that name.
func (w *shimmedHome) loopx(goal string, words ...string) clitest.Result {
	w.T.Helper()
	return w.RunJSON(slices.Concat([]string{"env", "-C", filepath.Join(w.Home, goal), "loopx", "--runtime-root", w.runtime(), "--format", "json"},
		words, []string{"--goal-id", goal})...).OK(w.T)
}

func (w *shimmedHome) works(goal, store, text string) {
	w.T.Helper()
	todo := w.loopx(goal, "todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text", text).Str("todo_id")
	w.loopx(goal, "task-lease", "acquire", "--todo-id", todo, "--owner", "north", "--idempotency-key", todo)
	w.loopx(goal, "todo", "complete", "--todo-id", todo, "--agent-id", "north", "--evidence", "done", "--no-follow-up",
		"--task-lease-idempotency-key", todo, "--task-lease-expected-version", "1")
	if got := w.loopx(goal, "todo", "list").Str("authority_read", "source_authority"); got != store {
		w.T.Fatalf("%s is read from %q, want %q", goal, got, store)
	}
}

// migrate runs loopx-migrate outside every project.
func (w *shimmedHome) migrate(words ...string) clitest.Result {
	w.T.Helper()
	return w.RunJSON(append([]string{program(w.T, built), "--registry", filepath.Join(w.runtime(), "registry.global.json"), "--output=json", lockWait}, words...)...).OK(w.T)
}

// A Goal in Markdown is pinned to 1.2.0 and a journal in format v1 to 2.1.1. Neither release reads what the other needs.
func TestEachProjectKeepsItsRelease_Slow(t *testing.T) {
	t.Parallel()
	managers := map[string]func(*shimmedHome){"scripts": scriptShims}
	if fixture.Long() {
		managers["pyenv"], managers["mise"] = pyenvShims, miseShims
	}
	for name, install := range managers {
		t.Run(name, func(t *testing.T) {
			w := newShimmedHome(t)
			install(w)
			for _, goal := range []string{"bakery", "mill"} {
				project := filepath.Join(w.Home, goal)
				clitest.Must(t, os.Mkdir(project, 0o700))
				w.pin(project, "1.2.0")
				w.loopx(goal, "bootstrap", "--project", project, "--objective", "Ship it")
				w.loopx(goal, "register-agent", "--agent-id", "north", "--execute")
				w.loopx(goal, "handoff-mode", "set", "--mode", "hard_lease")
			}
			w.pin(filepath.Join(w.Home, "mill"), newest)
			digest := w.loopx("mill", "coordination-shadow", "prepare-import", "--operation-id", "import", "--provider", "file", "--target-handoff-mode", "hard_lease").Str("cold_import", "plan_sha256")
			w.loopx("mill", "coordination-shadow", "apply-import", "--operation-id", "import", "--plan-sha256", digest, "--execute", "--writers-stopped")

			checkedWithBoth := func(a clitest.Result) {
				t.Helper()
				if !strings.Contains(a.Text, "checked with LoopX 1.2.0") || !strings.Contains(a.Text, "checked with LoopX "+newest) || strings.Contains(a.Text, "0.5.2") {
					t.Fatalf("want each Goal checked with its project's release\n%s", a)
				}
			}
			checkedWithBoth(w.migrate(cutoverTo("sqlite", "--all", "--writers-stopped", "--yes")...))
			w.works("bakery", "sqlite_v0", "After the cutover")
			if !fixture.Long() {
				return
			}
			w.works("mill", "sqlite_v0", "After the cutover")
			checkedWithBoth(w.migrate(withAccepted([]string{"rollback", "--all", "--yes"}, "receipts_not_replayable")...))
			w.works("bakery", "", "After the rollback")
			w.works("mill", "file_v0", "After the rollback")

			// On copies LoopX has another home and working directory, and still is the project's.
			report := w.migrate("--goal-id=mill", "rehearse", "--arms=sqlite", "--operations=1")
			if report.Str("facts", "rehearsal", "environment", "loopx") != newest || !strings.Contains(report.Text, "loopx_works") {
				t.Errorf("want a rehearsal with the project's release\n%s", report)
			}
		})
	}
}
