//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// suspended runs a move until it is about to replace the frozen selector, and starts a reader and a writer.
// It returns when the reader waits.
func (g goal) suspended(operation string, words ...string) (move paused, list, add *clitest.Process) {
	g.t.Helper()
	gate := filepath.Join(g.t.TempDir(), "gate")
	effects := "LM_FAULT_OP=rename,remove" // the first one freezes
	line := g.preview(broken, words...)
	move = paused{testHost(g.t).With(effects, "LM_FAULT_MATCH=provider-", fmt.Sprintf("LM_PAUSE=2:%s", gate)).Start(line...), gate}
	move.AwaitPause(gate)
	list, add = testHost(g.t).Start(g.loopxArgv("todo", "list", "--goal-id", goalID)...), testHost(g.t).Start(g.addArgv(operation)...)
	clitest.Await(g.t, "LoopX waits for the selector", func() bool {
		if printed := list.Stdout(); printed != "" {
			g.t.Fatalf("LoopX did not wait: %s", printed)
		}
		return fixture.Waiters(g.selector()) > 0
	})
	return move, list, add
}

// The selector is absent before the cutover and after the rollback.
func TestInteropAgentsWaitForAMove(t *testing.T) {
	g := newGoal(t, goalV1)
	program(t, built) // not while agents wait
	g.list().OK(t)    // its background process is running from here on
	for _, c := range [][]string{{"sqlite_v0", "cutover", "--to", "sqlite:", "--max-stall", "2m"}, {"file_v0", "rollback"}} {
		move, list, add := g.suspended("during-"+c[1], c[1:]...)
		if status := g.migrate("status"); status.Str("facts", "authority", "reason_code") != "migration_frozen" {
			t.Errorf("status during the %s\n%s", c[1], status)
		}
		move.resume(t).OK(t)
		readBy(t, list.WaitJSON().OK(t), c[0])
		if added := add.WaitJSON().OK(t); added.Str("source_authority") != c[0] {
			t.Errorf("the write during the %s: %s", c[1], added.Text)
		}
	}
	if history := strings.Join(g.export().operations(), " "); !strings.HasSuffix(history, "during-cutover during-rollback") || strings.Contains(history, "probe") {
		t.Errorf("the journal holds %s", history)
	}
	g.verifyAll("file:")
}

func TestInteropWaitingAgentsAreRefusedAfterAKill(t *testing.T) {
	g := newGoal(t, goalV1)
	before := g.list().OK(t)
	move, list, add := g.suspended("refused", "cutover", "--to", "sqlite:", "--max-stall", "2m")
	move.Signal(os.Kill)
	move.WaitJSON()
	list.WaitJSON().WantRefusal(t, 1, "local_authority_selector_invalid")
	add.WaitJSON().WantRefusal(t, 1, "local_authority_selector_invalid")
	g.previewAndExecute("resume")
	sameList(t, before, g.list())
}
