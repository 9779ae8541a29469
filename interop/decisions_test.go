//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

// serves runs the service until the test ends. It does not use start, whose time limit is shorter than some tests.
func (c computer) serves(address string) (listening string, stop func()) {
	c.t.Helper()
	log, err := os.Create(filepath.Join(c.t.TempDir(), "service.log"))
	must(c.t, err)
	defer log.Close()
	service := exec.Command(program(c.t, built), "gateway", "--listen", address)
	service.Dir, service.Env, service.Stderr = c.project, append(os.Environ(), "HOME="+c.home), log
	must(c.t, service.Start())
	stop = func() {
		_ = service.Process.Kill() // it may have been stopped already
		_ = service.Wait()
	}
	c.t.Cleanup(stop)
	awaitThat(c.t, "the service listens", func() (complete bool) {
		text, _ := os.ReadFile(log.Name())
		_, rest, _ := strings.Cut(string(text), " address=")
		listening, _, complete = strings.Cut(rest, "\n")
		return complete
	})
	return listening, stop
}

func (c computer) joins(owner computer, address string, flags ...string) answer {
	c.t.Helper()
	invitation := owner.tool(append([]string{"invite", "laptop", "--address", address}, flags...)...).done(c.t).is("facts", "invitation")
	return c.run("sh", "-c", `echo "$1" | "$0" --output=json join`, program(c.t, built), invitation).done(c.t)
}

// joinsInClone commits the owner's project with its state file, serves it, and joins it from a clone in another home.
// The registry stays out of git, because LoopX's status fails in a project that tracks it.
func (c computer) joinsInClone(owner computer) {
	c.t.Helper()
	owner.run("sh", "-c", `git init -q && printf '*.lock\nregistry.json\n' > .gitignore && git add -A && git -c user.name=owner -c user.email=owner@example.invalid commit -qm Start && echo {}`).done(c.t)
	c.run("sh", "-c", `git clone -q "$0" . && echo {}`, owner.project).done(c.t)
	address, _ := owner.serves("127.0.0.1:0")
	c.joins(owner, address)
}

// TestInteropOwnersDecisionsFollow compares LoopX's answers on the serving host and on a joined one. The
// short form makes several changes before each comparison, and the long form compares after each.
func TestInteropOwnersDecisionsFollow(t *testing.T) {
	t.Parallel()
	desk, laptop := newComputer(t), newComputer(t)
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
	do := func(c computer, command string, flags ...string) {
		t.Helper()
		c.loopx(append(append(strings.Fields(command), "--goal-id", goalID), flags...)...).done(t)
	}
	lifecycle := func(c computer, operation string) {
		t.Helper()
		do(c, "goal-lifecycle", "--operation", operation, "--actor-kind", "owner", "--reason", "weather", "--execute")
	}
	// Outside the project LoopX reads the machine's registry.
	outside := computer{t, laptop.home, laptop.home}
	decides := func(c computer, want, after string) {
		t.Helper()
		if a := c.run(append(underExec, installed.loopx, "--format=json", "quota", "should-run", "--goal-id", goalID, "--agent-id", "agent-north")...); a.is("decision") != want {
			t.Fatalf("after %s the decision is %q, want %q: %s", after, a.is("decision"), want, a.text)
		}
	}
	compare("join")
	if a := laptop.tool("status", "--no-loopx-check"); fmt.Sprint(a.at("facts", "decisions_withheld")) != "[next_probe the operator gate's command]" {
		t.Errorf("status does not name the commands that stay: %s", a.text)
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
		laptop.run(append(underExec, installed.loopx, "--format=json", "operator-gate", "--goal-id", goalID, "--decision", "approve", "--reason-summary", "Mine")...).done(t)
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
	if a := laptop.tool("status", "--no-loopx-check"); a.at("facts", "stopped_on_this_host") != true {
		t.Errorf("status does not name this host's stop: %s", a.text)
	}
}

// TestInteropValidationCommandsAreOffered: a joined host's command runs on the serving host only after it was accepted there.
func TestInteropValidationCommandsAreOffered(t *testing.T) {
	t.Parallel()
	desk := newService(withAgents(t, "ana"), nil)
	laptop := desk.add("laptop", "ben")
	proof := filepath.Join(t.TempDir(), "validated")
	todo := laptop.asAgent(addTodo("checked", "--validation-command-json", `["touch", "`+proof+`"]`)...).done(t).is("todo_id")
	awaitThat(t, "the serving host's status names the offer", func() bool {
		a := desk.own("status", "--no-loopx-check")
		if strings.Contains(a.text, proof) {
			t.Fatalf("status prints the command: %s", a.text)
		}
		return a.at("facts", "validation_offered") != nil && strings.Contains(a.text, "offer the validation command of "+todo)
	})
	if a := desk.own("project", "--yes"); a.reason() != "validation_offered" || !strings.Contains(a.text, proof) || strings.Contains(desk.stateFile(), todo) {
		t.Fatalf("without consent: %s", a.text)
	}
	desk.own("project", "--yes", "--accept", "validation_offered", "--reason", "it only touches a file").done(t)
	desk.awaitShown(todo)
	desk.plain(acquireLease(todo, "ana")...).done(t)
	desk.plain("todo", "complete", "--todo-id", todo, "--agent-id", "ana", "--evidence", "done", "--no-follow-up",
		"--task-lease-idempotency-key", "ana"+todo, "--task-lease-expected-version", "1").done(t)
	if _, err := os.Stat(proof); err != nil {
		t.Errorf("LoopX did not run the accepted command: %v", err)
	}
}
