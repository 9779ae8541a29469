//go:build interop && scale && linux

package interop

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// These tests type README's commands on a Goal of real size, with real LoopX and no flag that raises a limit or
// skips a check. REFERENCE_RELEASE names the commit of a release to run instead of this build.

func init() { keepsRealLimits = true }

func newJourney(t *testing.T) *referenceGoal {
	path := program(t, built)
	if release := os.Getenv("REFERENCE_RELEASE"); release != "" {
		path = released.Program(t, release, "loopx-migrate")
	}
	g := newReferenceGoal(t, path)
	loopx, _ := privateLoopX(t)
	g.Host = g.With("PATH="+filepath.Dir(loopx)+":"+os.Getenv("PATH"), "GODEBUG=cpu.sha=off")
	return g
}

// typeCommand runs a command that must succeed at the first attempt, and logs its screens.
func (g *referenceGoal) typeCommand(command string) {
	g.T.Helper()
	var out strings.Builder
	process := g.Command(g.argv(command)...)
	process.Stdout = &out
	cost, err := perf.Run(process)
	g.T.Logf("$ %s\n%s%.0f s, %.0f s of processor time, %d MiB", command, &out, cost.Wall.Seconds(), cost.CPU.Seconds(), cost.Peak>>20)
	clitest.Must(g.T, err)
}

func (g *referenceGoal) addTodo(text string) clitest.Result {
	return g.runLoopX("todo", "add", "--role", "agent", "--text", text)
}

// whileWriting runs a command beside an agent that adds Todos without pause, and returns their texts.
func (g *referenceGoal) whileWriting(command string) (added []string) {
	var agent sync.WaitGroup
	defer agent.Wait()
	ctx, stop := context.WithCancel(g.T.Context())
	defer stop()
	agent.Go(func() {
		for ctx.Err() == nil {
			text := fmt.Sprintf("Order %d is due", todos.Add(1))
			if answer := g.addTodo(text); answer.Exit == 0 {
				added = append(added, text)
			} else {
				g.T.Errorf("an agent's write failed\n%s", answer)
			}
		}
	})
	g.typeCommand(command)
	stop()
	agent.Wait()
	return added
}

func TestReferenceJourneyFromMarkdown(t *testing.T) {
	g := newJourney(t)
	g.typeCommand(readmeRehearsal)
	g.typeCommand("cutover --to sqlite --yes" + leavingMarkdown)
	g.commit(authority.KindSQLite, referenceCommits()-1)
	g.addTodo("Clean the oven").OK(t)
	g.typeCommand("status --strict")
	g.typeCommand("rollback --yes" + toMarkdown)
	g.typeCommand("cutover --to sqlite --yes" + leavingMarkdown)

	backups := t.TempDir()
	g.typeCommand("export --yes --to backup:" + backups)
	clitest.Must(t, os.Remove(g.ref(authority.KindSQLite).Path))
	g.typeCommand("restore --yes " + backups)

	g.typeCommand("cutover --to file --yes")
	g.typeCommand("rollback --yes")
	g.typeCommand("status --strict")
	g.awaitLoopX().Want(t, 0, "Clean the oven")
}

func TestReferenceRehearsalOfAJournal(t *testing.T) {
	g := newJourney(t)
	g.growIn(authority.KindFile, referenceCommits())
	g.typeCommand(readmeRehearsal)
}

func TestReferenceJourneyFromAJournal(t *testing.T) {
	g := newJourney(t)
	g.growIn(authority.KindFile, referenceCommits())
	g.typeCommand("cutover --to sqlite --yes")
	g.addTodo("Clean the oven").OK(t)
	g.typeCommand("status --strict")
	g.typeCommand("rollback --yes")
}

func TestReferenceCutoverBesideAnAgent(t *testing.T) {
	g := newJourney(t)
	g.growIn(authority.KindFile, referenceCommits())
	g.awaitLoopX()

	added := g.whileWriting("cutover --to sqlite --yes")

	require.Greater(t, len(added), 1, "the agent hardly wrote")
	t.Logf("the agent added %d Todos", len(added))
	g.awaitLoopX().Want(t, 0, added...)
	g.typeCommand("rollback --yes")
	g.typeCommand("status --strict")
}

func TestReferenceJourneyThroughPostgreSQL(t *testing.T) {
	g := newJourney(t)
	g.growIn(authority.KindSQLite, referenceCommits())
	g.addDatabase()
	g.typeCommand("hook --yes")
	rehearsal := filepath.Join(t.TempDir(), "rehearsal.json")
	g.typeCommand("rehearse --arms postgresql --operations 24 --out " + rehearsal)
	g.typeCommand(toServer + " --yes --rehearsal " + rehearsal)
	g.addTodo("Clean the oven").OK(t)
	g.typeCommand("status --strict")
	g.typeCommand("export --yes --to backup:" + t.TempDir())
	g.typeCommand("rollback --yes")

	g.typeCommand(toServer + " --yes --rehearsal " + rehearsal)
	g.typeCommand("cutover --to sqlite --yes")
	g.addTodo("Sweep the floor").OK(t)
	g.typeCommand("rollback --yes")
	g.awaitLoopX().Want(t, 0, "Clean the oven", "Sweep the floor")
}
