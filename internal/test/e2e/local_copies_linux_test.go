package e2e

import (
	"crypto/sha256"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const moveMarkdownToServer = "cutover --to postgres --writers-stopped --handoff-mode soft_claim" + waiveAndMove

// copiedMachine has Goals g00, g01, ... and a database. The manual's /mnt/drive is ~/mnt.
type copiedMachine struct {
	copiedGoal
	goals ManyGoals
}

// newCopiedMachine moves the first of its Goals to the server.
func newCopiedMachine(t *testing.T, goals, inServer int) copiedMachine {
	t.Helper()
	fixture.SkipIfShort(t)
	t.Parallel()
	m := copiedMachine{goals: NewManyGoals(t, goals)}
	m.t, m.DB, m.Root = t, pgtest.New(t), filepath.Join(m.goals.Home, ".loopx")
	m.role = m.DB.Role(t, "team")
	m.DB.Exec(t, "ALTER DATABASE "+m.DB.Name+" OWNER TO "+m.role)
	SavePassword(t, m.DB, m.role)
	m.Host = m.goals.With("LOOPX_MIGRATE_POSTGRES=" + m.DB.URL(m.role, 0))
	m.Sh("mkdir -p ~/mnt/loopx && loopx-migrate pg install --yes")
	for i := range inServer {
		m.RunCLI(fmt.Sprintf("--goal-id g%02d --tenant t1 %s", i, moveMarkdownToServer)).OK(t)
	}
	return m
}

func (m copiedMachine) agentOf(goal string) *ServerCase {
	return &ServerCase{Database: m.DB, Goal: goal, Operator: m.role}
}

func (m copiedMachine) folder() string { return filepath.Join(m.Home, "mnt", "loopx") }

func (m copiedMachine) fileOf(goal string) string {
	return filepath.Join(m.folder(), fmt.Sprintf("authority-%x.sqlite", sha256.Sum256([]byte(goal))))
}

func (m copiedMachine) listSetAside() []string {
	files, err := filepath.Glob(filepath.Join(m.folder(), "set-aside", "*"))
	require.NoError(m.t, err)
	return files
}

func (m copiedMachine) migrationFolderOf(goal string) *manifest.Folder {
	place, err := authority.NewPlace(m.Root, goal)
	require.NoError(m.t, err)
	return manifest.Open(place)
}

// readRecipe returns the first block of lost-server.md in a language, with this machine's paths.
func (m copiedMachine) readRecipe(language string) string {
	block := CodeBlocks(m.t, filepath.Join(fixture.Root(m.t), "docs", "lost-server.md"), language)[0]
	return strings.NewReplacer("/mnt/drive", filepath.Join(m.Home, "mnt"), "%h", m.Home).Replace(block)
}

func (m copiedMachine) readUnitsCommand() string {
	return regexp.MustCompile(`ExecStart=/usr/bin/env loopx-migrate (.*)`).FindStringSubmatch(m.readRecipe("ini"))[1]
}

func (m copiedMachine) startUnit() *clitest.Process {
	return m.Start("sh", "-c", "exec loopx-migrate "+m.readUnitsCommand())
}

func (m copiedMachine) pollOnce() clitest.Result {
	return m.RunCLI(m.readUnitsCommand() + " --for 1ms")
}

func (m copiedMachine) runNightlyLine() clitest.Result {
	return m.Start("sh", "-c", m.readRecipe("sh")+"\nexit ${failed:-0}").Wait()
}

func (m copiedMachine) awaitReport(pattern string) {
	clitest.Await(m.t, "copies.txt matches "+pattern, func() bool {
		text, err := os.ReadFile(filepath.Join(m.folder(), "copies.txt"))
		return err == nil && regexp.MustCompile(pattern).Match(text)
	})
}

func (m copiedMachine) hasCommit(path, goal, operation string) bool {
	opened, err := stores.Opener{}.Open(m.t.Context(), driver.Ref{Kind: authority.KindSQLite, Goal: goal, Path: path})
	require.NoError(m.t, err)
	defer opened.Close()
	_, err = opened.Receipt(m.t.Context(), operation)
	return err == nil
}

// commitAndAwait waits until the commit is in the Goal's file, and recorded as seen.
func (m copiedMachine) commitAndAwait(goal, operation string) {
	m.agentOf(goal).CommitTo(m.t, operation)
	clitest.Await(m.t, "the copy of "+goal+" has "+operation, func() bool {
		seen, _ := m.migrationFolderOf(goal).Seen()
		isSeen := len(seen.Operations) > 0 && seen.Operations[0] == operation
		return isSeen && m.hasCommit(m.fileOf(goal), goal, operation)
	})
}

func (m copiedMachine) acceptLoss(goal string) {
	preview := m.Ask("--goal-id "+goal+" adopt").Want(m.t, 3, "commits_missing")
	m.RunJSON(append(preview.NextAccepted(m.t), "--yes")...).OK(m.t)
}

func TestUnitFindsTheProgramOfEitherInstaller_Slow(t *testing.T) {
	m := newCopiedMachine(t, 1, 1)
	unit := regexp.MustCompile(`Environment=(.*)\nExecStart=(.*)`).FindStringSubmatch(m.readRecipe("ini"))
	require.NotNil(t, unit)

	for _, folder := range []string{"~/.local/bin", "~/go/bin"} {
		m.Sh("mkdir -p " + folder + ` && ln -s "$(command -v loopx-migrate)" ` + folder)
		m.Sh(unit[1] + " " + unit[2] + " --for 1ms")
		m.Sh("rm " + folder + "/loopx-migrate")
	}
}

func TestOneProcessCopiesGoalsAsTheyComeAndGo_Slow(t *testing.T) {
	m := newCopiedMachine(t, 3, 1)
	m.Sh("mv ~/mnt ~/disk && mkdir ~/mnt")
	running := m.startUnit()
	running.AwaitText("g00: waiting: the folder")
	m.runNightlyLine().Want(t, 1, "stale")

	m.Sh("rmdir ~/mnt && mv ~/disk ~/mnt") // rmdir fails if anything was written below the mount point
	m.commitAndAwait("g00", "after the mount")
	m.RunCLI("--goal-id g01 --tenant t1 " + moveMarkdownToServer).OK(t)
	m.commitAndAwait("g01", "after its arrival")
	m.awaitReport(`^$`)
	m.runNightlyLine().OK(t)
	m.pollOnce().Want(t, 7, "another process already keeps this folder current")

	m.Sh("mv ~/mnt ~/disk")
	running.AwaitText("g01: waiting: the folder")
	assert.NoDirExists(t, filepath.Join(m.Home, "mnt"))
	m.Sh("mkdir -p ~/mnt/loopx") // another drive
	m.commitAndAwait("g00", "on another drive")
	bringBack := m.loseServer()
	m.awaitReport(`(?s)g00: waiting: .*database.*g01: waiting: .*database`)
	bringBack()
	m.commitAndAwait("g01", "after the outage")
	m.RunCLI("--goal-id g01 cutover --to sqlite --yes").OK(t)
	running.AwaitText("so there is nothing to follow")
	m.awaitReport(`^$`)
	running.Signal(syscall.SIGTERM)
	running.Wait().Want(t, 0, "current copy of 1 of 1 Goal")

	m.Sh("touch -d '1 hour ago' ~/mnt/loopx/*")
	m.runNightlyLine().Want(t, 1, "stale")
	m.pollOnce().OK(t)
	m.runNightlyLine().OK(t) // although the file of g01 is old
	assert.NoFileExists(t, m.fileOf("g02"))
	assert.True(t, m.hasCommit(m.fileOf("g01"), "g01", "after the outage"))
}

func TestCopiesFollowOnAfterACatchUpAndBeginAnewAfterAnAcceptedLoss_Slow(t *testing.T) {
	m := newCopiedMachine(t, 3, 3)
	agents := m.connectAgents(t, m.DB.Port())
	dump := m.agentOf("g00").Dump(t)
	service := m
	service.ServerUser = m.underCron()
	running := service.startUnit()
	m.commitAndAwait("g00", "restored")
	m.commitAndAwait("g01", "given up")
	assert.Contains(t, []string{"1", "2"},
		m.DB.Text(t, "SELECT count(*)::text FROM pg_stat_activity WHERE usename = $1", agents), "connections")

	m.failOverTo(dump)
	m.awaitReport(`^g00: waiting: the server lacks .*\ng01: waiting: the server lacks .*\n$`)
	m.commitAndAwait("g02", "beside the losses")
	assert.Empty(t, m.listSetAside())

	m.In(filepath.Dir(m.goals.StateFile(0))).RunCLI("--goal-id g00 restore --yes", m.fileOf("g00")).OK(t)
	m.commitAndAwait("g00", "after the catch-up")
	m.acceptLoss("g01")
	running.AwaitText("were given up")
	m.commitAndAwait("g01", "after the loss")

	m.awaitReport(`^$`)
	assert.True(t, m.hasCommit(m.fileOf("g00"), "g00", "restored"))
	assert.False(t, m.hasCommit(m.fileOf("g01"), "g01", "given up"))
	require.Len(t, m.listSetAside(), 1)
	assert.True(t, m.hasCommit(m.listSetAside()[0], "g01", "given up"))
	m.RunCLI("restore --all --yes", filepath.Dir(m.fileOf("g01"))).Want(t, 0, "given up are in", "set-aside")
}

func TestCopyIsSetAsideOnlyIfItIsTheGoalsOwnAndItsLossWasAccepted_Slow(t *testing.T) {
	m := newCopiedMachine(t, 1, 1)
	agent, folder := m.agentOf("g00"), m.migrationFolderOf("g00")
	agent.CommitTo(t, "kept")
	m.pollOnce().OK(t)
	lagging, err := folder.Seen()
	require.NoError(t, err)
	dump := agent.Dump(t)
	agent.CommitTo(t, "lost")
	m.pollOnce().OK(t)
	evidence, err := folder.Seen()
	require.NoError(t, err)
	m.failOverTo(dump)

	require.NoError(t, folder.ResetSeen(lagging))
	anHourAgo := time.Now().Add(-time.Hour)
	require.NoError(t, os.Chtimes(m.fileOf("g00"), anHourAgo, anHourAgo))
	m.pollOnce().Want(t, 5, "the server lacks 1 commit", "restore that file")
	m.runNightlyLine().Want(t, 1, "g00: waiting: the server lacks 1 commit")

	require.NoError(t, folder.ResetSeen(evidence))
	m.acceptLoss("g00")
	agent.CommitTo(t, "in its place")
	record := filepath.Join(folder.Dir(), "copy.json")
	require.NoError(t, os.Rename(record, record+".hidden"))
	m.pollOnce().Want(t, 5, "not recorded as this Goal's")
	assert.Empty(t, m.listSetAside())

	require.NoError(t, os.Rename(record+".hidden", record))
	m.DB.Exec(t, "DELETE FROM loopx_control_plane.loopx_migrate_lost") // the hold alone must be enough
	m.pollOnce().Want(t, 0, "were given up")
	assert.True(t, m.hasCommit(m.fileOf("g00"), "g00", "in its place"))

	dump = agent.Dump(t)
	agent.CommitTo(t, "lost later")
	m.pollOnce().OK(t)
	m.failOverTo(dump)
	require.NoError(t, folder.ResetSeen(lagging))
	m.pollOnce().Want(t, 5, "the server lacks 1 commit")
	assert.Len(t, m.listSetAside(), 1, "the earlier hold does not cover the later loss")

	server := driver.Ref{Kind: authority.KindPostgreSQL, Goal: "g00", Server: agent.URLForRole(m.role), Tenant: "t1"}
	_, err = storeops.BlockOperations(t.Context(), &storeops.Goal{Stores: stores.Opener{}}, server, []string{"lost later"})
	require.NoError(t, err)
	m.pollOnce().Want(t, 0, "were given up") // as when another host has accepted the loss
}

// The agents' role cannot read which operations the server refuses, so the accepted hold is the only evidence.
func TestCopyBeginsAnewIfAnotherHostWroteBeforeTheLossWasAccepted_Slow(t *testing.T) {
	m := newCopiedMachine(t, 1, 1)
	m.connectAgents(t, m.DB.Port())
	agent := m.agentOf("g00")
	service := m
	service.ServerUser = m.underCron()
	// The server ends at the file's end, and then beyond it. The first hold must not cover the second loss.
	for earlierLosses, others := range [][]string{{"other 1"}, {"other 2", "other 3"}} {
		givenUp := fmt.Sprint("given up ", earlierLosses)
		dump := agent.Dump(t)
		agent.CommitTo(t, givenUp)
		service.pollOnce().OK(t)
		m.failOverTo(dump)
		for _, operation := range others {
			agent.CommitTo(t, operation)
		}
		service.pollOnce().Want(t, 5, "the server lacks")
		assert.Len(t, m.listSetAside(), earlierLosses)

		m.acceptLoss("g00")

		service.pollOnce().Want(t, 0, "were given up")
		require.Len(t, m.listSetAside(), earlierLosses+1)
		assert.True(t, m.hasCommit(m.listSetAside()[earlierLosses], "g00", givenUp))
		assert.True(t, m.hasCommit(m.fileOf("g00"), "g00", others[0]))
	}
}

func TestFileThatIsSetAsideHasTheCommitsOfItsWriteAheadLog(t *testing.T) {
	m := newCopiedMachine(t, 1, 1)
	m.pollOnce().OK(t)
	reader, err := sql.Open("sqlite", "file:"+m.fileOf("g00")+"?mode=ro") // it keeps the copy from a checkpoint
	require.NoError(t, err)
	_, err = reader.ExecContext(t.Context(), "SELECT count(*) FROM sqlite_schema")
	require.NoError(t, err)
	dump := m.workAfterDumpIn("g00")
	log, err := os.Stat(m.fileOf("g00") + "-wal")
	require.NoError(t, err)
	require.NotZero(t, log.Size())
	m.failOverTo(dump)
	m.acceptLoss("g00")

	m.pollOnce()
	require.NoError(t, reader.Close())
	m.pollOnce().OK(t)

	require.Len(t, m.listSetAside(), 1)
	assert.True(t, m.hasCommit(m.listSetAside()[0], "g00", "lost"))
}

func TestCopyIsNotSetAsideWhileItsServerIsReloaded_Slow(t *testing.T) {
	m := newCopiedMachine(t, 1, 1)
	m.failOverTo(m.workAfterDumpIn("g00"))
	m.acceptLoss("g00")
	m.agentOf("g00").CommitTo(t, "in its place")
	dump := m.agentOf("g00").Dump(t)
	m.agentOf("g00").CommitTo(t, "lost later")
	m.pollOnce().Want(t, 0, "were given up")
	m.failOverTo(dump)
	require.NoError(t, m.migrationFolderOf("g00").ResetSeen(manifest.Seen{}))
	m.startUnit()
	m.awaitReport("the server lacks 1 commit of")

	m.DB.Exec(t, "TRUNCATE loopx_control_plane.authority_heads, loopx_control_plane.authority_commits CASCADE")

	m.awaitReport("lacks 3 commits|damaged")
	assert.Len(t, m.listSetAside(), 1, "the earlier hold does not cover an empty server")
}

func TestCopyTakesNothingFromAServerThatLacksASeenCommit_Slow(t *testing.T) {
	m := newCopiedMachine(t, 1, 1)
	agent := m.agentOf("g00")
	m.pollOnce().OK(t)
	dump := agent.Dump(t)
	agent.CommitTo(t, "seen but not copied")
	m.RunCLI("status").OK(t)
	m.failOverTo(dump)
	agent.CommitTo(t, "of another host")

	m.pollOnce().Want(t, 5, "commits that this host has seen")
	assert.False(t, m.hasCommit(m.fileOf("g00"), "g00", "of another host"))

	m.acceptLoss("g00")
	m.pollOnce().OK(t)
	assert.True(t, m.hasCommit(m.fileOf("g00"), "g00", "of another host"))
	assert.Empty(t, m.listSetAside(), "the file had none of the lost commits")
}

func TestCopyBeginsAnewWhenAGoalReturnsWithoutTheCommitsThatItGaveUp_Slow(t *testing.T) {
	m := newCopiedMachine(t, 1, 1)
	m.agentOf("g00").CommitTo(t, "given up")
	m.pollOnce().OK(t)
	bringBack := m.loseServer()
	m.RunCLI("rollback --accept server_lost:t1 --accept legacy_read_only_in_loopx_2_1 --reason gone --yes").OK(t)
	bringBack()
	m.RunCLI("--tenant t2 " + moveMarkdownToServer).OK(t)

	m.pollOnce().Want(t, 0, "were given up")

	require.Len(t, m.listSetAside(), 1)
	assert.True(t, m.hasCommit(m.listSetAside()[0], "g00", "given up"))
	assert.False(t, m.hasCommit(m.fileOf("g00"), "g00", "given up"))
}

func TestCopyOfAllGoalsLeavesAnotherGoalsFileAlone_Slow(t *testing.T) {
	m := newCopiedMachine(t, 1, 1)
	m.RunCLI("import --from postgres --follow --for 1ms --yes --to sqlite:" + m.folder()).OK(t)
	m.pollOnce().OK(t)
	files, err := filepath.Glob(filepath.Join(m.folder(), "*.sqlite"))
	require.NoError(t, err)
	require.Equal(t, []string{m.fileOf("g00")}, files, "--all must continue the file of the one-Goal command")

	clone := m.agentOf("g00").Dump(t)
	clone.CommitTo(t, "of a test")
	m.Sh(`cp -a ~/.loopx ~/test && sed -i 's,/\.loopx",/test",' ~/test/registry.global.json`)
	bringBack := m.loseServer() // otherwise the clone itself is refused
	m.With("LOOPX_MIGRATE_POSTGRES="+clone.URL(m.role, 0)).
		RunCLI(m.readUnitsCommand()+" --for 1ms --runtime-root", filepath.Join(m.Home, "test")).
		Want(t, 3, "this runtime root is a copy")
	assert.False(t, m.hasCommit(m.fileOf("g00"), "g00", "of a test"))
	bringBack()

	twin := filepath.Join(m.Home, "twin")
	WriteFile(t, filepath.Join(twin, "g00.md"), []byte("---\ngoal_id: g00\n---\n\n## User Todo\n\n## Agent Todo\n"))
	WriteFile(t, filepath.Join(twin, ".loopx", "registry.json"), fixture.Canonical(map[string]any{
		"schema_version":      "0.1",
		"common_runtime_root": filepath.Join(twin, "runtime"),
		"goals":               []any{map[string]any{"id": "g00", "status": "active", "repo": twin, "state_file": "g00.md"}},
	}))
	m.RunCLI("cutover --to sqlite --yes").OK(t)
	require.NoError(t, os.Remove(m.fileOf("g00")))
	m.Host = m.In(twin)
	m.Sh("mkdir runtime && loopx-migrate --tenant t2 " + moveMarkdownToServer)
	m.pollOnce().Want(t, 3, "the copy of the Goal with the same id")
	assert.NoFileExists(t, m.fileOf("g00"), "the first Goal's record names this file")
}

func TestCopyOfAllGoalsTakesOneFormAndPreviewsIt(t *testing.T) {
	m := newCopiedMachine(t, 2, 1)
	const all = "import --all --for 1ms "
	for _, flags := range []string{"--to sqlite --follow", "--from postgres --to sqlite:mnt --follow=false",
		"--from sqlite --to sqlite:mnt --follow", "--from postgres --to sqlite --follow",
		"--from postgres --to file:mnt --follow"} {
		m.RunCLI(all+flags+" --yes").Want(t, 2, "--from postgres --to sqlite:DIR --follow")
	}
	for _, flags := range []string{"--to " + m.folder(), "--from postgres --to sqlite:" + m.folder()} {
		corrected := m.Ask(all+flags+" --yes").Want(t, 2, "flags_exclude").Next(t)
		m.RunJSON(corrected...).Want(t, 0, `"preview"`, m.fileOf("g00"))
	}
	m.RunCLI(all+"--to sqlite").Want(t, 2, "flags_exclude").WantAbsent(t, "sqlite:sqlite")
	follow := all + "--from postgres --follow --to sqlite:" + m.folder()
	m.RunCLI(follow+"/g00.sqlite --yes").Want(t, 2, "must name a folder")
	m.RunCLI(follow+"/missing").Want(t, 0, "does not exist")
	m.RunCLI(follow+"/missing --yes").Want(t, 3, "folder_missing")
	m.RunCLI(follow).Want(t, 0, "g00, and each", "--confirm").WantAbsent(t, "g01")
	ManyGoals{m.Host}.AtTerminal(follow+" --confirm").TypeAfter("[y/N]", "n\n").ExpectExit(3, "did not confirm")
	entries, err := os.ReadDir(m.folder())
	require.NoError(t, err)
	assert.Empty(t, entries)

	m.RunJSON(m.Ask(follow).OK(t).Next(t)...).OK(t)

	assert.FileExists(t, m.fileOf("g00"))
}

func TestNightlyBackupsShareTheirFolderWithTheCopies(t *testing.T) {
	m := newCopiedMachine(t, 1, 1)
	m.pollOnce().OK(t)
	m.RunCLI("export --all --yes --to backup:" + m.folder()).OK(t)

	m.RunCLI("verify", m.folder()).Want(t, 0, "Verified the newest backup").WantAbsent(t, "passed over")
}

func TestLocalCopyNamesTheFileOfAnotherGoal(t *testing.T) {
	m := newCopiedMachine(t, 2, 2)
	follow := "import --from postgres --follow --for 1ms --to sqlite:" + filepath.Join(m.folder(), "first.sqlite")
	m.RunCLI("--goal-id g00 " + follow + " --yes").OK(t)

	m.RunCLI("--goal-id g01 "+follow).Want(t, 3, "first.sqlite belongs to another Goal").WantAbsent(t, "tenant")
}
