//go:build interop && linux

package interop

import (
	"fmt"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestRehearsalWhileAgentsWork_Slow(t *testing.T) {
	t.Parallel()
	for seed := 1; seed <= 10; seed++ {
		t.Run(fmt.Sprint("seed_", seed), func(t *testing.T) {
			t.Parallel()
			j := &journey{usedGoal: newUsedGoal(newOwner(t, "desk"), shop, seed)}
			j.install(newest, installed.loopx)
			store, onlyPolls := "sqlite", seed%4 == 1
			if seed%3 == 0 {
				store = "file"
			}
			j.RunJSON(j.followPreview(cutoverTo(store)...)...).OK(t)
			j.leaveRetiredMode()
			needsLease := j.ask("handoff-mode", "show").OK(t).Str("handoff_mode") == "hard_lease"
			a := j.rehearseWhile(func() {
				for _, agent := range j.agents {
					j.ask("quota", "should-run", "--agent-id", agent)
				}
				if !onlyPolls {
					j.workOn(j.addAgentTodo("--task-class", "advancement_task").OK(t).Str("todo_id"), j.agents[0], needsLease)
					j.ask("refresh-state", "--agent-id", j.agents[0])
				}
			}).OK(t)
			source := func(name string) any { return a.At("facts", "rehearsal", "source", name) }
			t.Logf("commits meanwhile: %v", source("commits_meanwhile"))
			if source("tree_before") == source("tree_after") || (source("commits_meanwhile") == nil) != onlyPolls {
				t.Errorf("the result does not show the agents' work: %v", a.At("facts", "rehearsal", "source"))
			}
		})
	}
}

// rehearseWhile repeats the agents' loop until a rehearsal has answered.
func (j *journey) rehearseWhile(loop func()) clitest.Result {
	loop() // LoopX is then running when the Goal is copied
	p := j.Start("loopx-migrate", "--output=json", lockWait, "rehearse", "--operations=6")
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); loop() {
		if p.HasEnded() {
			break
		}
	}
	return p.WaitJSON()
}
