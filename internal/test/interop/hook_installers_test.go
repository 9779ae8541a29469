//go:build interop && linux

package interop

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// installer is one way to install LoopX. Its commands are shell lines that run in the user's home.
type installer struct {
	name, prefix     string // prefix holds the installation, below the home
	program          string
	install, upgrade string
	reinstall        string // keeps the environment
	recreate         string // replaces the environment; pip --user has none
}

// inHome keeps an installer away from the folders of whoever runs the test.
const inHome = "unset XDG_DATA_HOME XDG_BIN_HOME XDG_CACHE_HOME PYTHONUSERBASE PIPX_HOME PIPX_BIN_DIR UV_TOOL_DIR UV_TOOL_BIN_DIR; cd && "

var installers = []installer{
	{
		name: "venv", prefix: "venv", program: "venv/bin/loopx",
		install:   `$PYTHON -m venv --without-pip venv && $PYTHON -m pip --python venv/bin/python install loopx==$OLD`,
		upgrade:   `$PYTHON -m pip --python venv/bin/python install -U loopx`,
		reinstall: `$PYTHON -m pip --python venv/bin/python install --force-reinstall loopx`,
		recreate:  `$PYTHON -m venv --without-pip --clear venv && $PYTHON -m pip --python venv/bin/python install loopx`,
	},
	{
		name: "user", prefix: ".local/lib", program: ".local/bin/loopx",
		install:   `$PYTHON -m pip install --user loopx==$OLD`,
		upgrade:   `$PYTHON -m pip install --user -U loopx`,
		reinstall: `$PYTHON -m pip install --user --force-reinstall loopx`,
	},
	{
		name: "pipx", prefix: ".local/share/pipx/venvs/loopx", program: ".local/bin/loopx",
		install:   `$PYTHON -m venv --without-pip tool && $PYTHON -m pip --python tool/bin/python install pipx && tool/bin/pipx install loopx==$OLD`,
		upgrade:   `tool/bin/pipx upgrade loopx`,
		reinstall: `tool/bin/pipx install --force loopx`,
		recreate:  `tool/bin/pipx reinstall loopx`,
	},
	{
		name: "uv", prefix: ".local/share/uv/tools/loopx", program: ".local/bin/loopx",
		install: `$PYTHON -m pip install --target tool uv && tool/bin/uv tool install loopx==$OLD`,
		// uv upgrades only within the recorded requirement, which the first command widens.
		upgrade:   `tool/bin/uv tool install "loopx<=$NEW" && tool/bin/uv tool upgrade loopx`,
		reinstall: `tool/bin/uv tool install --reinstall loopx==$NEW`,
		recreate:  `tool/bin/uv tool install --force loopx==$NEW`,
	},
}

// installedFiles has the digest of each file below a folder, without the bytecode that Python writes as it runs.
func installedFiles(t testing.TB, dir string) map[string]string {
	t.Helper()
	digests := map[string]string{}
	clitest.Must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "__pycache__":
			return fs.SkipDir
		case !entry.Type().IsRegular():
			digests[path] = entry.Type().String()
			return nil
		}
		content, err := os.ReadFile(path)
		digests[path] = fixture.SHA256(content)
		return err
	}))
	return digests
}

// changedNames are the base names of the files that were added, changed or removed.
func changedNames(before, after map[string]string) (names []string) {
	all := maps.Clone(before)
	maps.Copy(all, after)
	for path := range all {
		if before[path] != after[path] {
			names = append(names, filepath.Base(path))
		}
	}
	return names
}

// TestHookWithEachInstaller_Slow: an upgrade or a reinstallation keeps the hook, a new environment loses it, and status
// agrees with plain LoopX each time. It installs LoopX, pipx and uv from the package index that pip and uv are set up for.
func TestHookWithEachInstaller_Slow(t *testing.T) {
	t.Parallel()
	const older = "2.0.0"
	desk := newUser(t)
	desk.loopx("bootstrap", "--project", ".", "--goal-id", goalID, "--objective", "Ship it").OK(t)
	address, _ := desk.serve(program(desk.T, built), "127.0.0.1:0")
	interpreter, err := filepath.EvalSymlinks(python())
	clitest.Must(t, err)
	cache := t.TempDir()
	constraints := filepath.Join(cache, "constraints.txt")
	clitest.Must(t, os.WriteFile(constraints, []byte("loopx<="+newest+"\n"), 0o600))
	env := []string{"PYTHON=" + interpreter, "OLD=" + older, "NEW=" + newest, "PIP_CACHE_DIR=" + filepath.Join(cache, "pip"),
		"PIP_CONSTRAINT=" + constraints, "PIP_COMPILE=0", "PIP_BREAK_SYSTEM_PACKAGES=1", "UV_PYTHON=" + interpreter, "UV_PYTHON_DOWNLOADS=never"}

	for _, i := range installers {
		t.Run(i.name, func(t *testing.T) {
			u := plainUser{user: newUser(t)}
			u.program, u.loopxProgram = filepath.Join(u.Home, "loopx-migrate"), filepath.Join(u.Home, i.program)
			copyTree(t, program(t, built), u.program)
			t.Cleanup(u.endBackgroundProcesses)
			prefix := filepath.Join(u.Home, i.prefix)
			installs := func(line, release string) {
				t.Helper()
				u.With(env...).Sh(inHome + line)
				if !slices.Contains(changedNames(map[string]string{}, installedFiles(t, prefix)), "loopx-"+release+".dist-info") {
					t.Fatalf("%s has not installed LoopX %s", line, release)
				}
			}
			expect := func(step, state string) {
				t.Helper()
				if a := u.migrate("--no-loopx-check", "status"); a.Str("facts", "hook") != state {
					t.Errorf("after %s the hook is %s, but status says\n%s", step, state, a)
				}
				a := u.onShared("todo list")
				if works := state == "installed"; works != (a.Exit == 0) || !strings.Contains(a.Text, "postgresql_v0") {
					t.Errorf("after %s the hook is %s, but plain LoopX ends with %d\n%s", step, state, a.Exit, a)
				}
				u.endBackgroundProcesses()
			}
			changesOnlyItsLine := func(words ...string) {
				t.Helper()
				before := installedFiles(t, prefix)
				u.migrate(words...).OK(t)
				if changed := changedNames(before, installedFiles(t, prefix)); !slices.Equal(changed, []string{"loopx_migrate.pth"}) {
					t.Errorf("%q has changed %q", words, changed)
				}
			}

			installs(i.install, older)
			owner := desk
			owner.T = t
			u.joins(owner, address)
			defer owner.migrate("revoke", "laptop", "--yes") // the next user joins under that name
			changesOnlyItsLine("hook", "--yes")
			expect("the installation", "installed")
			installs(i.upgrade, newest)
			expect("the upgrade", "installed")
			installs(i.reinstall, newest)
			expect("the reinstallation", "installed")
			if i.recreate != "" {
				installs(i.recreate, newest)
				expect("a new environment", "broken")
				changesOnlyItsLine("hook", "--yes")
				expect("the repair", "installed")
			}
			changesOnlyItsLine("hook", "--remove", "--yes")
			expect("the removal", "absent")
		})
	}
}
