package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// giveUpBackedUpWork leaves a backup of three commits that were given up, and a new copy with the given commits.
func giveUpBackedUpWork(t *testing.T, kept ...string) (m copiedMachine, beforeKept *ServerCase) {
	m = newMachineWithProjects(t, 1)
	dump := m.agentOf("g00").Dump(t)
	for _, operation := range []string{"unwanted 1", "unwanted 2", "unwanted 3"} {
		m.agentOf("g00").CommitTo(t, operation)
	}
	m.pollOnce().OK(t)
	m.RunCLI("export --all --yes --to backup:" + m.folder()).OK(t)
	m.failOverTo(dump)
	m.acceptHolds("adopt")
	beforeKept = m.agentOf("g00").Dump(t)
	for _, operation := range kept {
		m.agentOf("g00").CommitTo(t, operation)
	}
	m.pollOnce().OK(t)
	return m, beforeKept
}

func TestCopyBeatsALongerBackupOfWorkThatWasGivenUp(t *testing.T) {
	m, beforeKept := giveUpBackedUpWork(t, "kept")
	m.failOverTo(beforeKept)

	m.RunCLI("restore "+m.folder()+" --yes").Want(t, 0, "a SQLite store")

	m.requireLostCommitsAreBack("g00")
}

func TestLostServerContinuesWithoutWorkThatWasGivenUp(t *testing.T) {
	for name, kept := range map[string][]string{"the copy has parted": {"kept"}, "the backup contains it": nil} {
		t.Run(name, func(t *testing.T) {
			m, _ := giveUpBackedUpWork(t, kept...)
			m.loseServer()
			backups, err := filepath.Glob(filepath.Join(m.folder(), "*.tar.gz"))
			require.NoError(t, err)
			m.RunCLI("--goal-id g00 restore", backups[0]).Want(t, 3, "given up", "the local copy")

			m.RunCLI("restore " + m.folder() + " --all --yes" + giveUpServer).OK(t)

			m.RunCLI("compare --left sqlite --right sqlite:" + m.fileOf("g00")).OK(t)
		})
	}
}

func TestBackupThatContinuesTheCopyIsTaken(t *testing.T) {
	g := newCopiedGoal(t)
	dump := g.fillDrive()
	g.agent.CommitTo(t, "only in the backup")
	g.Sh("loopx-migrate status && loopx-migrate " + backUpToDrive)
	want := g.agent.Count(t)
	g.failOverTo(dump)

	g.RunCLI("restore drive --yes").OK(t).WantAbsent(t, "a SQLite store")

	assert.Equal(t, want, g.agent.Count(t))
}

func TestFilesThatHavePartedLongAgoAreBothNamed(t *testing.T) {
	m, _ := giveUpBackedUpWork(t, "kept")
	const moreThanRemembered = 110
	for i := range moreThanRemembered {
		m.agentOf("g00").CommitTo(t, fmt.Sprint("later ", i))
	}
	m.RunCLI("status").OK(t)
	m.loseServer()

	m.RunCLI("restore "+m.folder()).Want(t, 3, ".tar.gz", filepath.Base(m.fileOf("g00")), "the file that you want")
}

func TestRestoreNamesACopyThatItCannotRead(t *testing.T) {
	program := "loopx-migrate "
	if os.Geteuid() == 0 { // root ignores a file's mode
		program = "setpriv --bounding-set=-dac_override,-dac_read_search " + program
	}
	for name, damage := range map[string]string{
		"cut in half": "truncate -s $(($(stat -c %s drive/copy.sqlite) / 2)) drive/copy.sqlite",
		"emptied":     ": > drive/copy.sqlite",
		"overwritten": "echo hello > drive/copy.sqlite",
		"mode 000":    "chmod 000 drive/copy.sqlite",
	} {
		t.Run(name, func(t *testing.T) {
			g := newCopiedGoal(t)
			g.fillDrive()
			g.loseServer()
			g.Sh("rm -f drive/copy.sqlite-* && " + damage)

			restored := g.Shell(program + "restore drive --yes" + giveUpServer)

			restored.OK(t).WantMatch(t, `Warning .*copy.sqlite`).WantAbsent(t, "a SQLite store")
		})
	}
}

func TestCopyFollowsOnAfterARestartIfItHasTheDamagedCommit(t *testing.T) {
	g := newCopiedGoal(t)
	g.RunCLI(copyOnce).OK(t)
	g.DB.Exec(t, editMigratedEvent)
	g.agent.CommitTo(t, "after the damage")

	g.RunCLI(copyOnce).OK(t)

	assert.True(t, g.hasCopied("after the damage"))
	g.RunCLI("verify sqlite:copy.sqlite").OK(t)
	assert.NotZero(t, g.RunCLI("export --to backup:. --yes").Exit, "the backup must still raise the alarm")
}

func TestCopyTakesNoOtherHistoryFromADamagedServer(t *testing.T) {
	g := newCopiedGoal(t)
	dump := g.agent.Dump(t)
	g.agent.CommitTo(t, "lost")
	g.RunCLI(copyOnce).OK(t)
	dump.CommitTo(t, "in its place")
	dump.CommitTo(t, "later")
	g.failOverTo(dump)
	g.DB.Exec(t, editMigratedEvent)

	assert.NotZero(t, g.RunCLI(copyOnce).Exit)

	assert.False(t, g.hasCopied("later"))
}

func TestTestCopySetsItsFileAsideWhenItsDumpIsLoadedAgain(t *testing.T) {
	m := newMachineWithProjects(t, 1)
	dump := m.agentOf("g00").Dump(t)
	m.Sh("mv .loopx original && cp -a original .loopx")
	m.acceptHolds("adopt --detach")
	m.agentOf("g00").CommitTo(t, "in the test copy")
	m.pollOnce().OK(t)
	m.failOverTo(dump)
	m.RunCLI("restore "+m.folder()).WantAbsent(t, "lacks nothing")

	m.pollOnce().OK(t)

	assert.Len(t, m.listSetAside(), 1)
}

func TestAnotherGoalsFileLeadsToTheRightOne(t *testing.T) {
	m := newMachineWithProjects(t, 2)
	m.failOverTo(m.workAfterDumpIn("g00"))
	project := m.In(filepath.Dir(m.goals.StateFile(0)))

	project.RunCLI("restore", m.fileOf("g01")).Want(t, 3, m.fileOf("g00"))
	m.RunCLI("--goal-id g00 restore", m.fileOf("g01")).Want(t, 3, m.fileOf("g00"))
}
