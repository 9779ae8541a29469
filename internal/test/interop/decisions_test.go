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

func (u user) joins(owner user, address string, flags ...string) clitest.Result {
	u.T.Helper()
	invitation := owner.migrate(append([]string{"invite", "laptop", "--address", address}, flags...)...).OK(u.T).Str("facts", "invitation")
	return u.RunJSON("sh", "-c", `echo "$1" | "$0" --output=json join`, program(u.T, built), invitation).OK(u.T)
}

// joinsInClone commits the owner's project with its state file, serves it, and joins it from a clone in another home.
// The registry stays out of git, because LoopX's status fails in a project that tracks it.
func (u user) joinsInClone(owner user) {
	u.T.Helper()
	owner.Sh(`git init -q && printf '*.lock\nregistry.json\n' > .gitignore && git add -A && git -c user.name=owner -c user.email=owner@example.invalid commit -qm Start`)
	u.Run("git", "clone", "-q", owner.Dir, ".").OK(u.T)
	address, _ := owner.serve(program(owner.T, built), "127.0.0.1:0")
	u.joins(owner, address)
}

// TestInteropOwnersDecisionsFollow_Slow compares LoopX's answers on the serving host and on a joined one. The
// short form makes several changes before each comparison, and the long form compares after each.
func TestInteropOwnersDecisionsFollow_Slow(t *testing.T) {
	t.Parallel()
	desk, laptop := newUser(t), newUser(t)
	desk.configure()
	laptop.joinsInClone(desk)
	underExec := []string{program(t, built), "exec", "--"}
	gateHasCommand := true
	compare := func(after string) {
		t.Helper()
		want, got := desk.answers(onJoinedHost), laptop.answers(onJoinedHost, underExec...)
		// No command follows. The stop condition speaks of the gate's command, while there is one.
		for path, value := range got {
			if strings.Contains(value, probeCommand) || strings.Contains(value, gateCommand) {
				t.Errorf("%s has a command of the serving host: %s", path, value)
			}
			if strings.HasSuffix(path, ".next_probe") || gateHasCommand && strings.HasSuffix(path, ".stop_condition") {
				want[path] = value
			}
		}
		if sameAnswers(t, want, got); t.Failed() {
			t.Fatalf("the answers differ after %s", after)
		}
	}
	compareIfLong := func(after string) {
		t.Helper()
		if fixture.Long() {
			compare(after)
		}
	}
	do := func(c user, command string, flags ...string) {
		t.Helper()
		c.loopx(append(append(strings.Fields(command), "--goal-id", goalID), flags...)...).OK(t)
	}
	lifecycle := func(c user, operation string) {
		t.Helper()
		do(c, "goal-lifecycle", "--operation", operation, "--actor-kind", "owner", "--reason", "weather", "--execute")
	}
	// Outside the project LoopX reads the machine's registry.
	outside := user{laptop.In(laptop.Home)}
	decides := func(c user, want, after string) {
		t.Helper()
		if a := c.RunJSON(append(underExec, installed.loopx, "--format=json", "quota", "should-run", "--goal-id", goalID, "--agent-id", "agent-north")...); a.Str("decision") != want {
			t.Fatalf("after %s the decision is %q, want %q: %s", after, a.Str("decision"), want, a.Text)
		}
	}
	compare("join")
	if a := laptop.migrate("status", "--no-loopx-check"); fmt.Sprint(a.At("facts", "decisions_withheld")) != "[next_probe the operator gate's command]" {
		t.Errorf("status does not name the commands that stay\n%s", a)
	}

	do(desk, "configure-goal", "--execute", "--clear-write-scope", "--clear-waiting-on", "--clear-boundary-authority", "--quota-compute", "0.25", "--registered-agent", "agent-north",
		"--registered-agent", "agent-south", "--registered-agent", "agent-west")
	do(desk, "automation-cadence", "--min-interval-minutes", "120", "--owner-reference", "chat:9", "--execute",
		"--expected-revision", fmt.Sprint(fixture.Scale(1, 2)))
	compareIfLong("settings were changed and removed")
	desk.editProse("- Never touch the brakes.\n", "- Never touch the horn.\n")
	compareIfLong("the prose was edited")
	do(desk, "operator-gate", "--decision", "reject", "--reason-summary", "Not in this wind")
	gateHasCommand = false
	compare("a gate was rejected")
	decides(laptop, "skip", "a gate was rejected")

	if fixture.Long() {
		laptop.RunJSON(append(underExec, installed.loopx, "--format=json", "operator-gate", "--goal-id", goalID, "--decision", "approve", "--reason-summary", "Mine")...).OK(t)
		decides(laptop, "skip", "the joined host overruled the gate")
		do(desk, "refresh-state", "--agent-id", "agent-north", "--progress-scope", "goal")
		compare("a later run displaced the gate")
		do(desk, "configure-goal", "--execute", "--waiting-on", "user_or_controller")
		compare("the Goal began to wait")
		do(desk, "configure-goal", "--execute", "--clear-waiting-on")
	}
	do(desk, "operator-gate", "--decision", "approve", "--gate", "wind", "--reason-summary", "Calm again")
	lifecycle(desk, "stop")
	decides(outside, "skip", "a stop")
	compareIfLong("a stop")
	lifecycle(desk, "resume")
	decides(outside, "run", "a resume")
	compareIfLong("a resume")

	lifecycle(laptop, "stop")
	if fixture.Long() {
		lifecycle(desk, "stop")
		decides(laptop, "skip", "both hosts stopped")
		lifecycle(desk, "resume")
	}
	decides(laptop, "skip", "the joined host stopped for itself")
	if a := laptop.migrate("status", "--no-loopx-check"); a.At("facts", "stopped_on_this_host") != true {
		t.Errorf("status does not name this host's stop\n%s", a)
	}
}

// TestInteropValidationCommandsAreOffered_Slow: a joined host's command runs on the serving host only after it was accepted there.
func TestInteropValidationCommandsAreOffered_Slow(t *testing.T) {
	t.Parallel()
	desk := newService(withAgents(t, "ana"), nil)
	laptop := desk.add("laptop", "ben")
	proof := filepath.Join(t.TempDir(), "validated")
	todo := laptop.asAgent(addTodo("checked", "--validation-command-json", `["touch", "`+proof+`"]`)...).OK(t).Str("todo_id")
	clitest.Await(t, "the serving host's status names the offer", func() bool {
		a := desk.migrateLocally("status", "--no-loopx-check")
		if strings.Contains(a.Text, proof) {
			t.Fatalf("status prints the command\n%s", a)
		}
		return a.At("facts", "validation_offered") != nil && strings.Contains(a.Text, "offer the validation command of "+todo)
	})
	if a := desk.migrateLocally("project", "--yes"); a.Reason() != "validation_offered" || !strings.Contains(a.Text, proof) || strings.Contains(desk.stateFile(), todo) {
		t.Fatalf("without consent\n%s", a)
	}
	desk.migrateLocally("project", "--yes", "--accept", "validation_offered", "--reason", "it only touches a file").OK(t)
	desk.awaitShown(todo)
	desk.plainLoopX(acquireLease(todo, "ana")...).OK(t)
	desk.plainLoopX("todo", "complete", "--todo-id", todo, "--agent-id", "ana", "--evidence", "done", "--no-follow-up",
		"--task-lease-idempotency-key", "ana"+todo, "--task-lease-expected-version", "1").OK(t)
	if _, err := os.Stat(proof); err != nil {
		t.Errorf("LoopX did not run the accepted command: %v", err)
	}
}
