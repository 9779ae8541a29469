package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCase207CommandForAllGoalsNamesWorkAtRisk(t *testing.T) {
	t.Parallel()
	user := openProjectOfCase(t, laterWorkCase)
	user.Sh(migrateBakery + " && mkdir ~/backups && loopx-migrate export --to backup:$HOME/backups --yes")
	commands := []string{
		"cutover --all --to sqlite",
		"cutover --all --to sqlite --yes",
		"rollback --all --since 2999-01-01 --yes",
	}
	for _, command := range commands {
		user.RunCLI(command).Want(t, 0, "1 skipped").WantAbsent(t, "Warning", " status")
	}

	user.Sh(`sed -i 's/^- \[ \]/- [ ] Order more rye\n&/' ` + bakeryStateFile)

	for _, command := range commands {
		user.RunCLI(command).Want(t, 0, "bakery: work_outside_authority", "Read the warning")
		answer := user.RunJSON(strings.Fields("loopx-migrate --output json " + command)...).OK(t)
		assert.Len(t, answer.At("warnings"), 1, command)
		user.Run(answer.Next(t)...).Want(t, 6, "work_outside_authority")
	}
}

func TestRestoreOfAllGoalsNamesWorkAtRiskInAGoalThatLacksNothing(t *testing.T) {
	t.Parallel()
	m := NewManyGoals(t, 1)
	m.Subfolder(0, "g00")
	m.RunCLI(MigrateAll + " --yes").OK(t)
	m.Sh("mkdir backups && loopx-migrate export --all --to backup:backups --yes")
	m.RunCLI("restore backups --all --yes").Want(t, 0, "1 skipped").WantAbsent(t, "Warning")
	m.Sh(`sed -i 's/^- \[ \]/- [ ] Order more rye\n&/' ` + m.StateFile(0))

	m.RunCLI("restore backups --all --yes").Want(t, 0, "1 skipped", "g00: work_outside_authority", " status")
	m.RunCLI("restore backups --registry project0/.loopx/registry.json").Want(t, 3, "work_outside_authority", " status")
}

// removeFromMachineRegistry leaves the machine's registry without Goals.
func (m copiedMachine) removeFromMachineRegistry() {
	m.Sh(`echo '{"goals": []}' > ~/.loopx/registry.global.json`)
}

func TestGoalWhoseProjectIsNotFoundIsCopiedUnlessItWasUninstalled(t *testing.T) {
	m := newCopiedMachine(t, 1, 1)
	m.Sh("cp ~/.loopx/registry.global.json ~/before")
	m.removeFromMachineRegistry()
	m.agentOf("g00").CommitTo(t, "unlisted")

	m.pollOnce().Want(t, 0, "a current copy of 1 of 1 Goal")

	assert.True(t, m.hasCommit(m.fileOf("g00"), "g00", "unlisted"))
	m.loseServer()
	require.NotZero(t, m.pollOnce().Exit)
	m.Sh("cp ~/before ~/.loopx/registry.global.json.project-uninstall-backup-20270101T000000.bak")
	m.pollOnce().Want(t, 0, "g00: it was uninstalled")
	m.runNightlyLine().OK(t)
}

func TestRestoreOfAllGoalsSkipsThoseThatHaveLeft(t *testing.T) {
	m := newMachineWithProjects(t, 3)
	m.RunCLI("export --all --yes --to backup:" + m.folder()).OK(t)
	m.pollOnce().OK(t)
	m.RunCLI("--goal-id g01 export --hand-over --to backup:elsewhere.tar.gz --yes").OK(t)
	m.Sh("rm -r " + filepath.Dir(m.goals.StateFile(2)))
	m.failOverTo(m.workAfterDumpIn("g00"))

	m.RunCLI("restore "+m.folder()+" --all --yes").
		Want(t, 3, "1 done, 2 skipped", "skip: it was handed over", "did not restore 1 Goal, first g02").
		WantAbsent(t, "after-accepting-a-loss")
	m.Sh("rm " + m.folder() + "/g02-* " + m.fileOf("g02"))
	m.RunCLI("restore "+m.folder()+" --all --yes").Want(t, 0, "skip: it was handed over")

	m.RunCLI("status --all").Want(t, 0, "g01: it was handed over")
}

func TestRestoreOfAllGoalsPointsToTheStepsAfterALoss(t *testing.T) {
	m := newMachineWithProjects(t, 2)
	m.pollOnce().OK(t)
	m.loseServer()

	m.RunCLI("restore "+m.folder()+" --all --yes"+giveUpServer).
		Want(t, 0, "2 done", "of g00, g01", "docs/recovery.md#after-accepting-a-loss")
}

func TestAdoptionOfAllGoalsPassesOverAHealthyGoalOfAnotherHost(t *testing.T) {
	m := newMachineWithProjects(t, 1)
	guest := NewManyGoals(t, 1).With("LOOPX_MIGRATE_POSTGRES=" + m.DB.URL(m.role, 0))
	guest.RunCLI("adopt --to postgres --tenant t1 --accept led_elsewhere:t1 --reason test --yes").OK(t)

	guest.RunCLI("adopt --all").Want(t, 3, "nothing_to_adopt").WantAbsent(t, "led_elsewhere")

	m.Sh("cp -a ~/.loopx ~/test")
	m.Sh(`sed -i 's,/\.loopx",/test",' ~/test/registry.global.json ~/project0/.loopx/registry.json`)
	m.RunCLI("adopt --all --runtime-root test").Want(t, 3, "led_elsewhere", "for g00")
}
