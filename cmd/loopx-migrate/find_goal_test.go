package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// A link stands in for the other case that macOS accepts: with both, $PWD is a second name of the folder.
func TestWorkingDirectoryHasTheSystemsSpellingAndNotTheShells(t *testing.T) {
	folder := clitest.TempDir(t)
	typed := filepath.Join(t.TempDir(), "typed")
	require.NoError(t, os.Symlink(folder, typed))
	t.Chdir(typed)

	ofProgram, err := newEnv("loopx-migrate", nil, nil).readSurroundings()
	require.NoError(t, err)
	assert.Equal(t, folder, ofProgram.Folder)
	ofAPI, err := locate.Environment()
	require.NoError(t, err)
	assert.Equal(t, folder, ofAPI.Folder)
	path, err := pathname.Abs("registry.json")
	require.NoError(t, err)
	assert.Equal(t, filepath.Join(folder, "registry.json"), path)
}

func TestPreviewInACopyOfTheProjectNamesTheOriginal(t *testing.T) {
	t.Parallel()
	bakery := fixture.NewBakery(t, fixture.BakeryState)
	original := e2e.NewEmptyHome(t).In(filepath.Join(bakery.Dir, "project"))
	original.Sh("cp -R . ../trial && mkdir ~/.loopx && cp .loopx/registry.json ~/.loopx/registry.global.json")
	trial := original.In(filepath.Join(bakery.Dir, "trial"))
	const flags = " --to sqlite --writers-stopped"
	for _, command := range []string{"cutover", "freeze", "cutover --all"} {
		trial.Expect("loopx-migrate "+command+flags, 0, "/project, not to this folder", "loopx-migrate rehearse")
		assert.NotContains(t, original.Sh("loopx-migrate "+command+flags), "not to this folder")
	}
	trial.Expect("loopx-migrate cutover --max-stall 5m --yes"+flags, 0, "not to this folder", "Migrated bakery")
}

func TestRenamedProjectIsNotCalledACopy(t *testing.T) {
	t.Parallel()
	dir := fixture.ShortCopy(t, "goal-file-v1")
	user := e2e.NewEmptyHome(t).In(dir)
	user.Sh("cd project && loopx-migrate cutover --to sqlite --yes && cp -R . ../renamed")
	user.Expect("cd renamed && loopx-migrate rollback", 0, "not to this folder")

	user.Sh("rm -r project")

	assert.NotContains(t, user.Sh("cd renamed && loopx-migrate rollback"), "not to this folder")
}

func TestProjectIsFoundThroughALinkThatLeadsOutOfIt(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 3)
	inside := l.Subfolder(1, "g01")
	disk := clitest.TempDir(t)
	require.NoError(t, os.Symlink(disk, filepath.Join(inside, "data")))

	l.In(inside).Expect("cd data && loopx-migrate status", 0, "agents can work on g01")
	l.In(disk).Expect("loopx-migrate status", 2, "goal_id_required")
	stale := l.In(disk).With("PWD=" + inside) // as a program leaves it that changes the folder without a shell
	stale.RunCLI("status").Want(t, 2, "goal_id_required")

	require.NoError(t, os.Symlink(l.Subfolder(2, "g02"), filepath.Join(inside, "other")))
	l.In(inside).Expect("cd other && loopx-migrate status", 0, "agents can work on g02")
}

func TestProjectThatOnlyTheShellKnowsHasItsTrueSpelling(t *testing.T) {
	l := e2e.NewManyGoals(t, 1)
	inside := l.Subfolder(0, "g00")
	disk := clitest.TempDir(t)
	require.NoError(t, os.Symlink(disk, filepath.Join(inside, "data")))
	project := filepath.Join(l.Home, "project0")
	require.NoError(t, os.Symlink(project, filepath.Join(l.Home, "alias")))
	t.Chdir(filepath.Join(l.Home, "alias", "src", "cart", "data"))

	assert.Equal(t, filepath.Join(project, ".loopx", "registry.json"), registry.Enclosing(disk))
	assert.Equal(t, inside, pathname.TrueCase(filepath.Join(l.Home, "PROJECT0", "Src", "cart")))
}

func TestBackupOfAllGoalsHasTheStateFileOfAProjectInMusic(t *testing.T) {
	t.Parallel()
	l := e2e.NewEmptyHome(t)
	bakery := fixture.NewBakery(t, fixture.BakeryState)
	l.Sh("mkdir Music .loopx drive && cp -R " + bakery.Dir + "/project Music/album")
	album := l.In(filepath.Join(l.Home, "Music", "album"))
	album.Sh(`sed -i.old "s#` + bakery.Dir + `/project#$PWD#; s#` + bakery.Dir + `/runtime#$HOME/.loopx#" .loopx/registry.json`)
	album.Sh("loopx-migrate cutover --to sqlite --writers-stopped --max-stall 5m --yes")

	l.Expect("loopx-migrate export --all --to backup:drive --yes && tar tzf drive/*.tar.gz", 0, "ACTIVE_GOAL_STATE.md")
}
