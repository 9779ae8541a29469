//go:build interop && linux

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// layEnvironment puts the program into a virtual environment as uv does, and returns its path.
func layEnvironment(t *testing.T, environment string) string {
	t.Helper()
	path := filepath.Join(environment, "bin", "loopx-migrate")
	clitest.Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	copyTree(t, program(t, built), path)
	layFile(t, filepath.Join(environment, "pyvenv.cfg"), nil)
	layFile(t, filepath.Join(environment, "CACHEDIR.TAG"), nil)
	return path
}

// scripts/test-install.sh checks that uv's own cache is recognized.
func TestHookIsNotInstalledFromACacheButRemoved(t *testing.T) {
	t.Parallel()
	lasting := plainUser{user: newUser(t)}
	lasting.loopxProgram, lasting.site = privateLoopX(t)
	t.Cleanup(func() { lasting.endBackgroundProcesses() })
	line := filepath.Join(lasting.site, "loopx_migrate.pth")
	lasting.program = layEnvironment(t, filepath.Join(lasting.Home, "tools", "loopx-migrate"))
	cached := lasting
	cached.program = layEnvironment(t, filepath.Join(lasting.Home, "cache", "archive-v0", "a1b2"))
	layFile(t, filepath.Join(lasting.Home, "cache", "CACHEDIR.TAG"), nil)

	cached.migrate("hook", "--yes").WantRefusal(t, 3, "program_in_cache")
	require.NoFileExists(t, line)

	lasting.migrate("hook", "--yes").OK(t)
	require.FileExists(t, line)

	preview := cached.With("PATH="+filepath.Dir(cached.program)+":"+os.Getenv("PATH")).
		Run("sh", "-c", "loopx-migrate hook --remove").OK(t).Stdout
	_, printed, found := strings.Cut(preview, cached.program+" ")
	require.True(t, found, "the command lacks the program's path:\n%s", preview)
	assert.Contains(t, printed, "--remove")
	cached.migrate("hook", "--remove", "--yes").OK(t)
	assert.NoFileExists(t, line)
}

func TestLoopXBesideTheProgramIsUsedIfPathHasNone(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	loopx, site := privateLoopX(t)
	bin := filepath.Dir(loopx)
	copyTree(t, program(t, built), filepath.Join(bin, "loopx-migrate"))
	link := filepath.Join(u.Home, "loopx-migrate")
	clitest.Must(t, os.Symlink(filepath.Join(bin, "loopx-migrate"), link))
	node, err := exec.LookPath("node")
	clitest.Must(t, err)
	path := filepath.Join(u.Home, "path")
	clitest.Must(t, os.Mkdir(path, 0o700))
	clitest.Must(t, os.Symlink(node, filepath.Join(path, "node")))
	preview := func() clitest.Result { return u.With("PATH="+path).RunJSON(link, "--output=json", "hook") }

	assert.Contains(t, preview().OK(t).Text, site)

	clitest.Must(t, os.Chmod(bin, 0o777|os.ModeSticky))
	preview().WantRefusal(t, 3, "loopx_command_failed")
	clitest.Must(t, os.Chmod(bin, 0o755))

	other, otherSite := privateLoopX(t)
	clitest.Must(t, os.Symlink(other, filepath.Join(path, "loopx")))
	assert.Contains(t, preview().OK(t).Text, otherSite, "PATH comes first")
}
