package e2e

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func (g copiedGoal) startMigrationThatFollows() *clitest.Process {
	process := g.Start("sh", "-c", "exec loopx-migrate import --follow --to sqlite --yes")
	process.AwaitText("0 behind")
	return process
}

func TestFollowingEndsWhenItsServerIsGivenUp_Slow(t *testing.T) {
	g := newCopiedGoal(t)
	running := g.startMigrationThatFollows()
	g.loseServer()

	g.RunCLI("rollback --accept server_lost:t1 --reason gone --yes").OK(t)

	running.Wait().Want(t, 3, "nothing to follow").WantAbsent(t, "aborted")
}

func TestCandidateCatchesUpItsRewoundServer_Slow(t *testing.T) {
	g := newCopiedGoal(t)
	dump := g.agent.Dump(t)
	running := g.startMigrationThatFollows()
	assert.Contains(t, g.RunCLI("status").Unwrapped(), "loses nothing")
	g.agent.CommitTo(t, "only in the candidate")
	running.AwaitText("commit 29, 0 behind")
	g.failOverTo(dump)

	ended := running.Wait().Want(t, 5, "only the copy has").WantAbsent(t, "loses nothing")
	g.RunCLI("status").WantAbsent(t, "loses nothing")

	g.Sh(regexp.MustCompile(`loopx-migrate .*restore \S+`).FindString(ended.Text) + " --yes")
	g.RunCLI("cutover --yes").Want(t, 0, "29 commits")
}

func TestRollbackFromALostServerNamesAnAbortedCopy(t *testing.T) {
	g := newCopiedGoal(t)
	bringBack := g.loseServer()
	g.RunCLI("rollback").Want(t, 7).WantAbsent(t, "aborted migration")
	bringBack()
	g.Sh("loopx-migrate import --to sqlite --yes && loopx-migrate abort --yes")
	g.loseServer()

	preview := g.RunCLI("rollback").Want(t, 7, "an aborted migration has 3 later commits")

	restore := regexp.MustCompile(`loopx-migrate restore \S+\.sqlite`).FindString(preview.Unwrapped())
	g.Expect(restore+" --accept server_lost:t1 --reason gone --yes", 0, "28 commits", "Restored harbour-crane")
}
