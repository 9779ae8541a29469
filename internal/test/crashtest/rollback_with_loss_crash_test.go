//go:build faultinject

package crashtest

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// The state file is all that is left of a Todo. The rollback is killed before it saves the file, and before each
// effect with which it updates the file.
func TestUpdateOfTheStateFileAfterALossBroken(t *testing.T) {
	const stateFile, lostTodo = "ACTIVE_GOAL_STATE.md", "todo_0000"
	preview := func(t *testing.T) (*backupGoal, []string) {
		t.Helper()
		w := newBackupGoal(t)
		w.perform("restore", w.path("loopx.tar.gz"))
		w.perform("cutover", "--to", "file:", "--max-stall", "1m")
		kept := w.operations
		w.writes("lost")
		w.operations = kept
		w.perform("project")
		state, err := os.ReadFile(w.note(stateFile))
		w.check(err)
		e2e.WriteFile(t, w.note(stateFile), bytes.ReplaceAll(state, []byte("todo_8a1c"), []byte(lostTodo)))
		w.check(os.Remove(w.place.Journal()))
		return w, w.planned("rollback")
	}
	_, line := preview(t)
	for i, effect := range e2e.EffectLines(t, line[1:]...) {
		if !changesStoredState(effect) || !strings.Contains(effect, stateFile) && !strings.Contains(effect, "before-project") {
			continue
		}
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			w, line := preview(t)
			if e2e.StartWithFaults(clitest.Local(t).With(fmt.Sprint("LM_FAULT=kill:", i+1)), line[1:]...).Wait().Exit == 0 {
				t.Fatal("the command was not killed")
			}
			if strings.Contains(w.tool("status").Sentence, "loopx-migrate project") {
				w.perform("project")
			} else {
				w.perform("resume")
			}
			w.requireGoalIntact()
			saved, _ := filepath.Glob(filepath.Join(w.place.Migration(), "quarantine", "mig-*", stateFile))
			if state, err := os.ReadFile(strings.Join(saved, "")); !bytes.Contains(state, []byte(lostTodo)) {
				t.Errorf("the saved state file lacks the lost Todo: %v", err)
			}
		})
	}
}
