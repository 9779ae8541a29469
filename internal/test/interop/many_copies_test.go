//go:build interop && linux

package interop

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// addGoalsInPostgreSQL gives the customer further projects with a Goal each, and returns all its Goals.
func (c *customer) addGoalsInPostgreSQL(total int) []string {
	goals := []string{"shop"}
	for len(goals) < total {
		goal := fmt.Sprint("goal", len(goals))
		const create = "mkdir ~/%s && cd ~/%[1]s && git init -q && loopx bootstrap --goal-id %[1]s --objective Ship"
		c.operatorAt(c.db.Port()).Sh(fmt.Sprintf(create, goal) + " && " + scriptedCutover + " --no-loopx-check")
		goals = append(goals, goal)
	}
	return goals
}

// addTodoAndAwaitCopy has an agent add a Todo, whose text is also its operation id.
func (c *customer) addTodoAndAwaitCopy(goal, text string) {
	const add = "cd ~/%s && loopx todo add --goal-id %[1]s --role agent --text %s --operation-id %[2]s"
	c.Sh(fmt.Sprintf(add, goal, text))
	path := filepath.Join(c.folderOfCopies(), sqlitestore.DatabaseName(goal))
	clitest.Await(c.T, "the copy of "+goal+" has "+text, func() bool {
		file, err := sqlitestore.Open(sqlitestore.Options{Path: path, GoalID: goal})
		require.NoError(c.T, err)
		defer file.Close()
		_, err = file.Receipt(c.T.Context(), text)
		return err == nil
	})
}

// pasteLastCommand runs the command with which a screen ends, with --yes in place of the dialog.
func pasteLastCommand(t *testing.T, shell clitest.Host, screen clitest.Result) clitest.Result {
	t.Helper()
	start := strings.LastIndex(screen.Text, "\n  loopx-migrate ")
	require.GreaterOrEqual(t, start, 0, "want a command\n%s", screen)
	command, _, _ := strings.Cut(screen.Text[start+1:], "\n")
	t.Log(command)
	fillIn := strings.NewReplacer("YOUR NAME", "ops", "THE REASON", "test", " --confirm", "")
	return shell.Shell(fillIn.Replace(command) + " --yes")
}

func checkLossOfManyGoals(t *testing.T, loss serverLoss, total, hit int) {
	c := newCustomerInFormat(t, "v1")
	goals := c.addGoalsInPostgreSQL(total)
	running := c.startLocalCopy()
	defer running.Kill()
	checkFreshness := c.readRecipe("sh", "-mmin") + "; exit ${failed:-0}"
	clitest.Await(t, "all Goals are copied", func() bool { return c.Shell(checkFreshness).Exit == 0 })
	lose := loss.prepare(t, c)
	for _, goal := range goals[:hit] {
		c.addTodoAndAwaitCopy(goal, "acknowledged")
	}
	operator := lose().In(c.Home)
	operator.Timeout = time.Duration(total) * patience // LoopX checks each Goal

	restored := pasteLastCommand(t, operator, operator.Shell("loopx-migrate status --all")).OK(t)
	if strings.Contains(restored.Text, "\n  loopx-migrate adopt --all") {
		if adopted := pasteLastCommand(t, operator, restored); adopted.Exit != 0 {
			pasteLastCommand(t, operator, adopted.Want(t, 3, "identity_rotated").WantAbsent(t, "commits_missing")).OK(t)
		}
	}

	c.Sh("loopx-migrate status --all")
	for _, goal := range goals[:hit] {
		listed := c.In(filepath.Join(c.Home, goal)).Sh("loopx todo list --goal-id " + goal)
		assert.Contains(t, listed, "acknowledged", goal)
	}
	if !loss.isGone {
		c.addTodoAndAwaitCopy(goals[hit-1], "later")
	}
}

func TestInteropOneRestoreBringsBackAllGoals(t *testing.T) {
	t.Parallel()
	losses, total, hit := serverLosses[:1], 3, 2
	if fixture.Long() {
		losses, total, hit = serverLosses, 10, 7
	}
	for _, loss := range losses {
		t.Run(loss.name, func(t *testing.T) {
			t.Parallel()
			checkLossOfManyGoals(t, loss, total, hit)
		})
	}
}
