package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

const (
	copyToDrive    = "import --from postgres --to sqlite:drive/copy.sqlite --follow --yes --for 1ms"
	backUpToDrive  = "export --to backup:drive --yes"
	giveUpServer   = " --accept server_lost:t1 --reason gone"
	unseenCommits  = "commits_unseen"
	compareOnDrive = "compare --left sqlite --right sqlite:drive/copy.sqlite"
)

// fillDrive puts a backup into the folder drive, and then a copy with two more commits. It returns a dump without them.
func (g copiedGoal) fillDrive() *ServerCase {
	g.Sh("mkdir drive && loopx-migrate " + backUpToDrive)
	dump := g.agent.Dump(g.t)
	g.agent.CommitTo(g.t, "first lost")
	g.agent.CommitTo(g.t, "second lost")
	g.RunCLI(copyToDrive).OK(g.t)
	return dump
}

// forgetCopies leaves the copies as release 0.15.0 does, which had no record of them.
func (g copiedGoal) forgetCopies() { g.Sh("find " + g.Root + " -name copy.json -delete") }

func TestFolderGivesItsCopyToAServerThatIsBehindDamagedOrLost(t *testing.T) {
	for name, c := range map[string]struct {
		cause           func(g copiedGoal, dump *ServerCase)
		flags, comparer string
	}{
		"behind":  {copiedGoal.failOverTo, "", "--tenant t1 compare --left postgres --right sqlite:drive/copy.sqlite"},
		"lost":    {func(g copiedGoal, _ *ServerCase) { g.loseServer() }, giveUpServer, compareOnDrive},
		"damaged": {func(g copiedGoal, _ *ServerCase) { g.DB.Exec(g.t, editLastCommit) }, giveUpServer, compareOnDrive},
	} {
		t.Run(name, func(t *testing.T) {
			g := newCopiedGoal(t)
			dump := g.fillDrive()
			g.RunCLI("restore drive").Want(t, 3, "lacks nothing that the backup has")
			c.cause(g, dump)

			g.RunCLI("restore drive --yes"+c.flags).Want(t, 0, "a SQLite store").WantAbsent(t, "more commits")

			g.RunCLI(c.comparer).OK(t)
		})
	}
}

func TestScreensThatGiveUpCommitsNameTheCopyFirst(t *testing.T) {
	g := newCopiedGoal(t)
	g.failOverTo(g.fillDrive())
	restoreFirst := `(?s)restore ` + filepath.Join(g.Dir, "drive", "copy.sqlite") + `.*loopx-migrate (adopt|rollback)`
	for _, command := range []string{"status", "adopt", "adopt --all", "rollback"} {
		g.RunCLI(command).WantMatch(t, restoreFirst).WantAbsent(t, "BACKUP")
	}

	g.loseServer()
	for _, command := range []string{"status", "rollback"} {
		g.RunCLI(command).WantMatch(t, restoreFirst).WantAbsent(t, "BACKUP")
	}
	g.RunCLI(restoreNightly).WantMatch(t, `(?s)restore \S*drive/copy.sqlite.*--accept server_lost`)

	g.Sh("rm drive/copy.sqlite*")
	g.RunCLI("status").Want(t, 7, "restore BACKUP")
}

func TestCopyThatLacksTheLastCommitsIsNotAdvisedAgain(t *testing.T) {
	g := newCopiedGoal(t)
	dump := g.fillDrive()
	g.agent.CommitTo(t, "not copied")
	g.RunCLI("status").OK(t)
	g.failOverTo(dump)

	for _, exit := range []int{0, 3} {
		restored := g.Ask("restore drive --yes").Want(t, exit)
		assert.Contains(t, restored.Next(t), "BACKUP", "want the advice to find another file")
	}
	assert.Equal(t, rowsOfCopy, g.agent.Count(t))
}

func TestUnrecordedCopyIsNamedBeforeALossIsAccepted(t *testing.T) {
	g := newCopiedGoal(t)
	g.fillDrive()
	g.forgetCopies()
	g.loseServer()
	const namesCopy = `(?s)restore .*drive/copy.sqlite`

	g.RunCLI("restore drive").Want(t, 3, "has more commits").WantMatch(t, namesCopy+`.*--accept server_lost`)
	g.RunCLI("restore drive --all --yes"+giveUpServer).Want(t, 3, "1 blocked").WantMatch(t, namesCopy)

	restored := g.Ask("restore drive --yes" + giveUpServer).OK(t)
	g.Run(append(restored.Next(t), "--yes")...).OK(t)
	g.RunCLI(compareOnDrive).OK(t)
}

func TestNewMachineTakesTheBackupAndThenTheCopy(t *testing.T) {
	g := newCopiedGoal(t)
	g.fillDrive()
	laptop := g.ServerUser
	laptop.Host = NewEmptyHome(t).Host
	laptop.Sh("mkdir -p ~/project/.git")
	laptop.Dir = filepath.Join(laptop.Home, "project")
	drive := filepath.Join(g.Dir, "drive")

	restored := laptop.RunJSON(append(laptop.Ask("restore "+drive).NextAccepted(t), "--yes")...).OK(t)
	laptop.Run(append(restored.Next(t), "--yes")...).OK(t)

	laptop.RunCLI("compare --left sqlite --right sqlite:" + drive + "/copy.sqlite").OK(t)
}

func TestGivenUpCommitsDoNotReturnFromAFolder(t *testing.T) {
	g := newCopiedGoal(t)
	g.failOverTo(g.fillDrive())
	g.RunCLI(acceptLoss).OK(t)

	g.RunCLI("restore drive --all --yes").Want(t, 0, "1 skipped")
	g.Sh("mkdir alone && cp drive/copy.sqlite* alone")
	g.RunCLI("restore alone --all --yes").Want(t, 3, "were given up")
	require.Equal(t, rowsOfDump, g.agent.Count(t))

	g.loseServer()
	g.RunCLI("restore drive/copy.sqlite").Want(t, 3, "after cursor 28 may be work that was given up")
	g.RunCLI("restore alone --all --yes"+giveUpServer).Want(t, 3, unseenCommits)
	g.RunCLI("restore drive --all --yes"+giveUpServer).Want(t, 0, "28 commits").WantAbsent(t, "copy.sqlite")
	g.RunCLI("restore alone --yes").Want(t, 3, unseenCommits)
	g.RunCLI("restore alone --all --yes").Want(t, 0, "is not in PostgreSQL")
	g.RunCLI("verify sqlite").OK(t).WantMatch(t, `Anchor +28:`)
}

// loseServerLongAfterCopy leaves only the copy in the folder, and has the host forget that copy's last commit.
func (g copiedGoal) loseServerLongAfterCopy() {
	const moreThanRemembered = 110
	for i := range moreThanRemembered {
		g.agent.CommitTo(g.t, fmt.Sprint("later ", i))
	}
	g.Sh("rm drive/*.tar.gz && loopx-migrate status")
	g.loseServer()
}

func TestOldCopyIsHeldUnlessItIsRecorded(t *testing.T) {
	g := newCopiedGoal(t)
	g.fillDrive()
	g.loseServerLongAfterCopy()
	g.RunCLI("restore drive" + giveUpServer).OK(t)

	g.forgetCopies()

	g.RunCLI("restore drive"+giveUpServer).Want(t, 3, unseenCommits)
}

func TestFolderGivesItsBackupToAGoalThatHasLeftTheServer(t *testing.T) {
	g := newCopiedGoal(t)
	g.fillDrive()
	g.RunCLI("cutover --to sqlite --yes").OK(t)

	g.RunCLI("restore drive --take backup:history").Want(t, 3, "28 commits").WantAbsent(t, "a SQLite store")
}

func TestCopyThatWasStoppedLongBeforeALossIsHeld(t *testing.T) {
	g := newCopiedGoal(t)
	g.failOverTo(g.fillDrive())
	g.RunCLI(acceptLoss).OK(t)
	g.loseServerLongAfterCopy()

	g.RunCLI("restore drive --yes"+giveUpServer).Want(t, 3, unseenCommits)
}

// newMachineWithProjects returns Goals in the server, whose projects have registries of their own.
func newMachineWithProjects(t *testing.T, count int) copiedMachine {
	m := newCopiedMachine(t, count, count)
	var entries []any
	for i := range count {
		id := fmt.Sprintf("g%02d", i)
		m.goals.Subfolder(i, id)
		project := filepath.Dir(m.goals.StateFile(i))
		entries = append(entries, map[string]any{
			"id":              id,
			"status":          "active",
			"repo":            project,
			"state_file":      id + ".md",
			"source_registry": filepath.Join(project, ".loopx", "registry.json"),
		})
	}
	WriteFile(t, filepath.Join(m.Root, "registry.global.json"),
		fixture.Canonical(map[string]any{"schema_version": "0.1", "common_runtime_root": m.Root, "goals": entries}))
	return m
}

// workAfterDumpIn returns a dump that lacks one commit of each of the Goals. The folder has copies of all Goals.
func (m copiedMachine) workAfterDumpIn(goals ...string) *ServerCase {
	dump := m.agentOf("g00").Dump(m.t)
	for _, goal := range goals {
		m.agentOf(goal).CommitTo(m.t, "lost")
	}
	m.pollOnce().OK(m.t)
	return dump
}

func (m copiedMachine) requireLostCommitsAreBack(goals ...string) {
	m.t.Helper()
	m.RunCLI("status --all").OK(m.t)
	for _, goal := range goals {
		require.Equal(m.t, "2 rows, last 2", m.agentOf(goal).Count(m.t), goal)
	}
}

func TestStatusOfAllGoalsLeadsToOneRestore(t *testing.T) {
	m := newMachineWithProjects(t, 3)
	m.failOverTo(m.workAfterDumpIn("g00", "g02"))
	m.RunCLI("status --all").Want(t, 6, "loopx-migrate restore "+m.folder()+" --all --confirm")
	m.RunCLI("adopt --all").Want(t, 3, "loopx-migrate restore "+m.folder()+" --all --confirm")

	m.Run(append(m.Ask("status --all").Next(t), "--yes")...).OK(t)

	m.requireLostCommitsAreBack("g00", "g02")
	m.RunCLI("restore "+m.folder()+" --all --yes").Want(t, 0, "3 skipped", "lacks nothing")
}

func TestRestoreOfOneGoalWorksOutsideItsProject(t *testing.T) {
	m := newMachineWithProjects(t, 2)
	dump := m.workAfterDumpIn("g00", "g01")
	m.RunCLI("--goal-id g00 export --to backup:g00.tar.gz --yes").OK(t)
	m.failOverTo(dump)

	m.RunCLI("--goal-id g00 restore g00.tar.gz --yes").OK(t)
	restore := m.Ask("status --all").Next(t)
	require.Contains(t, restore, m.fileOf("g01"))
	m.Run(append(restore, "--yes")...).OK(t)

	m.requireLostCommitsAreBack("g00", "g01")
	m.In(filepath.Dir(m.goals.StateFile(0))).RunCLI("restore", m.fileOf("g01")).Want(t, 3, "g01 is here and healthy")
	m.Sh("cp -a .loopx trial")
	m.RunCLI("--registry trial/registry.global.json restore", m.fileOf("g01")).Want(t, 2, "registry_required")
}

func TestRestoredDumpAddsOneAdoption(t *testing.T) {
	m := newMachineWithProjects(t, 3)
	m.failOverTo(m.workAfterDumpIn("g00", "g02"))
	m.RunCLI(rotateIdentity).OK(t)

	restored := m.RunJSON(append(m.Ask("status --all").Next(t), "--yes")...).OK(t)

	assert.Equal(t, map[string]any{"done": 2.0, "skipped": 1.0, "blocked": 0.0, "failed": 0.0, "ready": 0.0},
		restored.At("facts", "counts"))
	adoption := m.RunJSON(restored.Next(t)...).WantAbsent(t, "commits_missing")
	accepted := slices.DeleteFunc(adoption.NextAccepted(t), func(word string) bool { return word == "--output=json" })
	adopted := m.Run(append(accepted, "--yes")...).Want(t, 0, "Adopted 3 Goals.")
	assert.Equal(t, 1, strings.Count(adopted.Text, "Changes\n"), "the plans must be shown once")
	m.requireLostCommitsAreBack("g00", "g02")
}

func TestNewAddressAddsOneAdoption(t *testing.T) {
	m := newMachineWithProjects(t, 2)
	standby := m.workAfterDumpIn("g00", "g01")
	m.loseServer()
	operator := m.ServerUser
	operator.Host = m.With("LOOPX_MIGRATE_POSTGRES=" + standby.URL(m.role, 0))

	restored := operator.RunJSON(append(operator.Ask("status --all").Next(t), "--yes")...).OK(t)
	operator.Run(append(restored.Next(t), "--yes")...).OK(t)

	m.With("LOOPX_MIGRATE_POSTGRES=").RunCLI("status --all").OK(t)
	assert.Equal(t, "2 rows, last 2", standby.Count(t))
}

// findAcceptingCommand returns the command on a screen that accepts a hold, filled in and with --yes.
func findAcceptingCommand(t *testing.T, screen clitest.Result) string {
	t.Helper()
	lines := strings.Split(screen.Text, "\n")
	i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, "'THE REASON'") })
	require.GreaterOrEqual(t, i, 0, "want a command that accepts a hold\n%s", screen)
	return strings.NewReplacer("YOUR NAME", "ops", "THE REASON", "gone", " --confirm", "").Replace(lines[i]) + " --yes"
}

func TestLostServerIsGivenUpOnceForAllGoals(t *testing.T) {
	m := newMachineWithProjects(t, 2)
	m.workAfterDumpIn("g00", "g01")
	restoreAll := "restore " + m.folder() + " --all --yes"
	refused := m.With("LOOPX_MIGRATE_POSTGRES=" + strings.Replace(m.DB.URL(m.role, 0), "@", "wrong@", 1))
	refused.RunCLI(restoreAll+giveUpServer).Want(t, 3, "2 blocked")
	m.loseServer()
	m.RunCLI(restoreAll+" --accept server_lost --reason gone").Want(t, 2, "hold_accepted_by_record")
	m.RunCLI(restoreAll).Want(t, 3, "--accept server_lost:t1").WantAbsent(t, "of their own")

	m.Sh(findAcceptingCommand(t, m.RunCLI("status --all").Want(t, 7)))

	m.RunCLI("status --all").OK(t)
	for _, goal := range []string{"g00", "g01"} {
		m.RunCLI("--goal-id " + goal + " compare --left sqlite --right sqlite:" + m.fileOf(goal)).OK(t)
	}
}

func TestTwoServersAreNotGivenUpTogether(t *testing.T) {
	m := newMachineWithProjects(t, 2)
	second := m.copiedGoal
	second.DB = m.DB.Cluster.Database(t)
	second.DB.Exec(t, "ALTER DATABASE "+second.DB.Name+" OWNER TO "+m.role)
	m.RunCLI("--goal-id g01 cutover --to sqlite --yes").OK(t)
	m.With("LOOPX_MIGRATE_POSTGRES=" + second.DB.URL(m.role, 0)).Sh("loopx-migrate pg install --yes && " +
		"loopx-migrate --goal-id g01 --tenant t1 cutover --to postgres" + waiveAndMove)
	m.Host = m.With("LOOPX_MIGRATE_POSTGRES=")
	m.pollOnce().OK(t)
	m.loseServer()
	second.loseServer()

	m.RunCLI("restore "+m.folder()+" --all --yes"+giveUpServer).Want(t, 2, "different databases")
	m.RunCLI("status --all").Want(t, 7, ".sqlite").WantAbsent(t, "--all --accept").
		WantMatch(t, "gives up "+m.DB.Name+" at .*, for g00\n", "\nOr make sure that the server is gone")
	m.RunCLI("--goal-id g01 restore "+m.folder()).Want(t, 3).WantMatch(t, "Database +"+second.DB.Name+" at ")
}

func TestStatusOfAllGoalsLeadsFromDamageToTheRestore(t *testing.T) {
	m := newMachineWithProjects(t, 2)
	m.workAfterDumpIn("g00")
	m.DB.Exec(t, "DELETE FROM loopx_control_plane.authority_commits WHERE goal_id = 'g00' AND cursor = 1")
	m.RunCLI("export --all --yes --to backup:"+m.folder()).Want(t, 3, "g00")

	screen := m.RunCLI("status --all").Want(t, 6, "Stop the agents, and make sure that no backup is newer")

	assert.Contains(t, m.Ask("status --all").Next(t), m.fileOf("g00"))
	m.Sh(findAcceptingCommand(t, screen))
	m.RunCLI("--goal-id g00 compare --left sqlite --right sqlite:" + m.fileOf("g00")).OK(t)
}

func TestCopyOfANamesakeEntersNoGoal(t *testing.T) {
	m := newMachineWithProjects(t, 1)
	namesake := NewManyGoals(t, 1).With("LOOPX_MIGRATE_POSTGRES=" + m.DB.URL(m.role, 0))
	namesake.RunCLI("--tenant t2 " + moveMarkdownToServer).OK(t)
	namesake.RunCLI("import --from postgres --follow --yes --for 1ms --to sqlite:" + m.folder()).OK(t)
	restoreAll := "restore " + m.folder() + " --all --yes"

	m.RunCLI(restoreAll).Want(t, 3, "with other commits")
	m.loseServer()
	m.RunCLI("status").Want(t, 7, "restore BACKUP")
	m.RunCLI(restoreAll+giveUpServer).Want(t, 3, unseenCommits)
}

func TestFileThatWasSetAsideIsNotRestored(t *testing.T) {
	m := newMachineWithProjects(t, 1)
	m.failOverTo(m.workAfterDumpIn("g00"))
	m.acceptHolds("adopt")
	m.pollOnce().OK(t)
	require.NotEmpty(t, m.listSetAside())
	m.loseServer()

	m.RunCLI("restore "+m.folder()+" --all --yes"+giveUpServer).OK(t).WantAbsent(t, "set-aside")

	m.RunCLI("compare --left sqlite --right sqlite:" + m.fileOf("g00")).OK(t)
	assert.False(t, m.hasCommit(m.fileOf("g00"), "g00", "lost"), "want a Goal without the commit that was given up")
}

// workInTestCopy has a detached copy of the runtime root commit to a dump, and run a command there.
func (m copiedMachine) workInTestCopy(command string) {
	dump := m.agentOf("g00").Dump(m.t)
	m.Sh("mv .loopx original && cp -a original .loopx")
	m.acceptHolds("adopt --detach")
	dump.CommitTo(m.t, "in the test copy")
	m.failOverTo(dump)
	m.RunCLI(command).OK(m.t)
	m.failOverTo(dump)
	m.Sh("rm -r .loopx && mv original .loopx")
}

func TestFileOfATestCopyLeavesItsFolderOnlyUnderAHold(t *testing.T) {
	for name, command := range map[string]string{"a backup": backUpToDrive, "a copy": copyToDrive} {
		t.Run(name, func(t *testing.T) {
			m := newMachineWithProjects(t, 1)
			m.Sh("mkdir drive")
			m.workInTestCopy(command)
			project := m.ServerUser
			project.Dir = filepath.Dir(m.goals.StateFile(0))

			m.RunCLI("restore drive --all --yes").Want(t, 3, unseenCommits)
			project.RunCLI("restore ../drive --yes").Want(t, 3, unseenCommits)
			bringBack := m.loseServer()
			m.RunCLI("restore drive --all --yes"+giveUpServer).Want(t, 3, unseenCommits)
			bringBack()
			require.Equal(t, "1 rows, last 1", m.agentOf("g00").Count(t))

			project.acceptHolds("restore ../drive")
			assert.Equal(t, "2 rows, last 2", m.agentOf("g00").Count(t))
		})
	}
}

func TestFolderGivesAProjectItsOnlyGoal(t *testing.T) {
	m := newMachineWithProjects(t, 2)
	m.failOverTo(m.workAfterDumpIn("g00", "g01"))
	restore := "restore " + m.folder() + " --yes"
	m.RunCLI("restore --all").Want(t, 2, "needs FILE", "or a folder")
	m.RunCLI(restore).Want(t, 2, "backups or copies of 2 Goals", "--all")
	m.RunCLI(restore+" --registry .loopx/registry.global.json").Want(t, 2, "backups or copies of 2 Goals")

	m.In(filepath.Dir(m.goals.StateFile(1))).RunCLI(restore).Want(t, 0, "commits of g01")

	assert.Equal(t, "2 rows, last 2", m.agentOf("g01").Count(t))
	assert.Equal(t, "1 rows, last 1", m.agentOf("g00").Count(t), "the other project's Goal")
}

func TestFolderGivesItsOnlyBackupBesideAnotherGoalsFile(t *testing.T) {
	t.Parallel()
	user := NewManyGoals(t, 2)
	user.RunCLI(MigrateAll + " --yes").OK(t)
	user.Sh("mkdir drive && loopx-migrate --goal-id g00 " + backUpToDrive +
		" && loopx-migrate --goal-id g01 export --to sqlite:drive/g01.sqlite --yes")
	laptop := NewEmptyHome(t).Host
	laptop.Sh("mkdir -p ~/project/.git")

	restored := laptop.In(filepath.Join(laptop.Home, "project")).RunCLI("restore --yes", filepath.Join(user.Home, "drive"))

	restored.Want(t, 0, "Restored g00")
}
