//go:build interop

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

// suspended runs a move until it is about to replace the frozen selector, and starts a reader and a writer.
// It returns when the reader waits.
func (g goal) suspended(operation string, words ...string) (move paused, list, add *process) {
	g.t.Helper()
	gate := filepath.Join(g.t.TempDir(), "gate")
	effects := "LM_FAULT_OP=rename,remove" // the first one freezes
	line := g.preview(broken, words...)
	move = paused{start(g.t, []string{effects, "LM_FAULT_MATCH=provider-", fmt.Sprintf("LM_PAUSE=2:%s", gate)}, line...), gate}
	g.t.Cleanup(move.cancel)
	until(g.t, "the move pauses", func() bool { _, err := os.Stat(gate + ".reached"); return err == nil })
	list, add = start(g.t, nil, g.loopxLine("todo", "list", "--goal-id", goalID)...), start(g.t, nil, g.addLine(operation)...)
	until(g.t, "LoopX waits for the selector", func() bool {
		if printed, _ := os.ReadFile(list.stdout); len(printed) > 0 {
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
	g.list().done(t)  // its background process is running from here on
	for _, c := range [][]string{{"sqlite_v0", "cutover", "--to", "sqlite:", "--max-stall", "2m"}, {"file_v0", "rollback"}} {
		move, list, add := g.suspended("during-"+c[1], c[1:]...)
		if status := g.migrate("status"); status.is("facts", "authority", "reason_code") != "migration_frozen" {
			t.Errorf("status during the %s: %s", c[1], status.text)
		}
		move.goOn(t).done(t)
		readBy(t, list.wait(t).done(t), c[0])
		if added := add.wait(t).done(t); added.is("source_authority") != c[0] {
			t.Errorf("the write during the %s: %s", c[1], added.text)
		}
	}
	if history := strings.Join(g.export().operations(), " "); !strings.HasSuffix(history, "during-cutover during-rollback") || strings.Contains(history, "probe") {
		t.Errorf("the journal holds %s", history)
	}
	g.sound("file:")
}

func TestInteropWaitingAgentsAreRefusedAfterAKill(t *testing.T) {
	g := newGoal(t, goalV1)
	before := g.list().done(t)
	move, list, add := g.suspended("refused", "cutover", "--to", "sqlite:", "--max-stall", "2m")
	must(t, move.cmd.Process.Kill())
	move.wait(t)
	list.wait(t).refused(t, "local_authority_selector_invalid")
	add.wait(t).refused(t, "local_authority_selector_invalid")
	g.do("resume")
	sameList(t, before, g.list())
}
