//go:build unix

package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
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
	ofAPI, err := goals.Environment()
	require.NoError(t, err)
	assert.Equal(t, folder, ofAPI.Folder)
	registry, err := pathname.Abs("registry.json")
	require.NoError(t, err)
	assert.Equal(t, filepath.Join(folder, "registry.json"), registry)
}

func TestPreviewInACopyOfTheProjectNamesTheOriginal(t *testing.T) {
	t.Parallel()
	bakery := fixture.NewBakery(t, fixture.BakeryState)
	original := newEmptyHome(t).In(filepath.Join(bakery.Dir, "project"))
	original.Sh("cp -R . ../trial && mkdir ~/.loopx && cp .loopx/registry.json ~/.loopx/registry.global.json")
	trial := original.In(filepath.Join(bakery.Dir, "trial"))
	const flags = " --to sqlite --writers-stopped"
	for _, command := range []string{"cutover", "freeze", "cutover --all"} {
		trial.Expect("loopx-migrate "+command+flags, 0, "/project, not to this folder", "loopx-migrate rehearse")
		assert.NotContains(t, original.Sh("loopx-migrate "+command+flags), "not to this folder")
	}
	trial.Expect("loopx-migrate cutover --max-stall 5m --yes"+flags, 0, "not to this folder", "Migrated bakery")
}
