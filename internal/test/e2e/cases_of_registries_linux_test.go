package e2e

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestCase189EntryWithoutAStateFile(t *testing.T) {
	t.Parallel()
	user := openProjectOfCase(t, "189-entry-without-a-state-file")
	refusal := user.Expect(migrateBakery+" --registry .loopx/registry.json", 2, "lacks state_file", "Complete that")
	assert.NotContains(t, refusal, "give --registry")
	user.Expect("loopx-migrate export --to backup:goal.tar.gz", 3, "lacks state_file")

	user.Sh(`sed -i 's|"repo"|"state_file": "` + bakeryStateFile + `", &|' .loopx/registry.json`)
	user.Expect(migrateBakery, 0, "Migrated bakery")
}

// openHomeWithMovedStateFile returns the user of case 195, in the project.
func openHomeWithMovedStateFile(t *testing.T) clitest.Host {
	t.Helper()
	user := NewEmptyHome(t).Host
	user.Home = filepath.Join(fixture.Case(t, "195-state-file-moved-to-an-archive-folder"), "home")
	return user.In(filepath.Join(user.Home, "bakery"))
}

const syncMachineRegistry = "sed -i s/current/archive/ ~/.loopx/registry.global.json"

func TestCase195MovedStateFileIsOneGoal(t *testing.T) {
	t.Parallel()
	user := openHomeWithMovedStateFile(t)
	user.Expect(migrateBakery+" --all", 0, "Migrated bakery")
	for _, command := range []string{"status --all", "export --all --to backup:" + t.TempDir() + " --yes"} {
		for _, folder := range []string{user.Dir, user.Home} {
			user.In(folder).RunCLI(command).Want(t, 0, "bakery").WantAbsent(t, "2 Goals", "Not included")
		}
	}

	user.Sh(syncMachineRegistry)
	user.RunCLI("status --all").OK(t).WantAbsent(t, "2 Goals")
}

func TestRegistriesThatNameTwoRuntimeRootsAreStillRefused(t *testing.T) {
	t.Parallel()
	user := openHomeWithMovedStateFile(t)
	user.Sh(`sed -i '/common_runtime_root/s/\.loopx/other/' .loopx/registry.json`)
	user.In(user.Home).Expect(migrateBakery+" --all", 3, "registry_ambiguous")
}

func TestGoalThatOnlyTheMachinesRegistryHasIsFoundThere(t *testing.T) {
	t.Parallel()
	user := openHomeWithMovedStateFile(t)
	user.Sh(syncMachineRegistry + ` && sed -i '/"id"/s/bakery/bread/' .loopx/registry.json`)
	user.RunCLI("cutover --goal-id bakery --to sqlite --yes").
		Want(t, 3, "but the machine's has", "registry.global.json").WantAbsent(t, "--yes")
	user.RunCLI("status --goal-id garden").Want(t, 3, "Check the id")
}
