package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

// faultInjectingProgram returns the path of the program built with fault injection.
func faultInjectingProgram(t *testing.T) string {
	t.Helper()
	return fixture.Program(t, "loopx-migrate", "faultinject")
}

// runWithFaults runs that program with environment variables that select the faults.
func runWithFaults(t *testing.T, environment []string, args ...string) processResult {
	t.Helper()
	cmd := exec.Command(faultInjectingProgram(t), args...)
	cmd.Env = append(os.Environ(), environment...)
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	_ = cmd.Run() // its end is read from the state
	return processResult{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

// effects counts the durable effects of a command that is executed undisturbed.
func effects(t *testing.T, args ...string) int {
	t.Helper()
	return len(effectLines(t, args...))
}

// effectLines runs a command, and returns a line for each durable effect.
func effectLines(t *testing.T, args ...string) []string {
	t.Helper()
	trace := filepath.Join(t.TempDir(), "trace")
	if got := runWithFaults(t, []string{"LM_FAULT_TRACE=" + trace}, args...); got.exit != 0 {
		t.Fatalf("%v: exit %d %s", args, got.exit, got.stderr)
	}
	text, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	return slices.Collect(strings.Lines(string(text)))
}

func TestCase58TargetOnANetworkFilesystem(t *testing.T) {
	for _, kind := range []string{"0x6969", "0xff534d42", "0x01021997", "0x65735546"} {
		dir := fixture.Case(t, "58-target-on-a-network-filesystem")
		before := fixture.TreeHash(t, dir)
		got := runWithFaults(t, []string{"LM_TEST_FSTYPE=" + kind}, withArgs(goalFlags(dir, "net-goal"), "import", "--from", "file:", "--to", "sqlite:"+filepath.Join(dir, "t.db"))...)
		if got.exit != 3 || !strings.Contains(got.stderr, "file_system_unsuitable") {
			t.Errorf("%s: exit %d %s", kind, got.exit, got.stderr)
		}
		fixture.Unchanged(t, dir, before)
	}
}

// ready is a Goal that is ready for a command, to be copied for each try at it.
type ready struct {
	dir  string
	g    []string // the flags that name it
	step []string // the command
	line []string // the previewed line that does it
}

// planned makes a Goal that is ready for a command.
func planned(t *testing.T, name, goal, command string) ready {
	t.Helper()
	dir := fixture.Case(t, name)
	makeJournalGoal(t, dir, goal, 4)
	g := []string{"--runtime-root=" + filepath.Join(dir, "runtime"), "--goal-id=" + goal}
	for _, step := range []string{"freeze", "import", "compare", "promote"} {
		args := withArgs(g, step)
		if step == "freeze" {
			args = append(args, "--to", "sqlite:")
		}
		if step == command {
			return ready{dir, g, args[len(g):], runJSON(t, 0, args...).Next.Argv[2:]}
		}
		previewAndExecute(t, 0, args...)
	}
	t.Fatalf("no step %s", command)
	return ready{}
}

// copy returns a copy of the Goal, as it is now, in a folder of its own.
func (r ready) copy(t *testing.T) ready {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(r.dir)); err != nil {
		t.Fatal(err)
	}
	moved := ready{dir: dir, step: r.step}
	for _, word := range r.g {
		moved.g = append(moved.g, strings.ReplaceAll(word, r.dir, dir))
	}
	moved.line = runJSON(t, 0, withArgs(moved.g, moved.step...)...).Next.Argv[2:] // a plan is for one folder
	return moved
}

// stride is from one broken effect to the next: make crash breaks every one of them.
var stride = fixture.Scale(11, 5)

// TestCase67PromoteGivesUpCleanly_Slow breaks a promotion at each of its effects, in turn
// by a kill and by an error, and finishes it or takes it back.
func TestCase67PromoteGivesUpCleanly_Slow(t *testing.T) {
	goal := planned(t, "67-promote-gives-up-cleanly", "cut-goal", "promote")
	total := effects(t, goal.copy(t).line...)
	for n := 1; n <= total; n += stride {
		spec := fmt.Sprintf("kill:%d", n)
		if n%2 == 0 {
			spec = fmt.Sprintf("error:%d:EIO", n)
		}
		gaveUp(t, goal.copy(t), spec, n%4 < 2)
	}
}

// gaveUp breaks one promotion, looks what status says, and then finishes it or takes
// it back.
func gaveUp(t *testing.T, goal ready, spec string, finish bool) {
	t.Helper()
	broken := runWithFaults(t, []string{"LM_FAULT=" + spec}, goal.line...)
	status := run(t, withArgs(goal.g, "status", "--details")...)
	switch {
	case strings.HasPrefix(spec, "error") && broken.exit == 0 && !strings.Contains(status.stdout, "promoted"):
		t.Errorf("%s: exit 0 and status is\n%s", spec, status.stdout)
	case status.exit != 0 && status.exit != 6:
		t.Errorf("%s: status exits with %d\n%s%s", spec, status.exit, status.stdout, status.stderr)
	}
	published := strings.Contains(status.stdout, "authority     sqlite")
	if finish || published {
		runJSON(t, 0, goal.line...)
		if got := runJSON(t, 0, withArgs(goal.g, "status")...); got.Status != "promoted" {
			t.Errorf("%s: finished and status is %s", spec, got.Status)
		}
		return
	}
	previewAndExecute(t, 0, withArgs(goal.g, "abort")...)
	if got := run(t, withArgs(goal.g, "inspect")...); got.exit != 0 || !strings.Contains(got.stdout, "JSON journal (the authority)") {
		t.Errorf("%s: taken back and inspect exits with %d\n%s%s", spec, got.exit, got.stdout, got.stderr)
	}
}

// TestCase73DiskFullAndFailedSync_Slow lets each effect of a freeze fail in turn: no exit
// status 0 without a frozen Goal, and the same line again goes on.
func TestCase73DiskFullAndFailedSync_Slow(t *testing.T) {
	goal := planned(t, "73-disk-full-and-failed-sync", "full-goal", "freeze")
	total := effects(t, goal.copy(t).line...)
	for n := 1; n <= total; n += stride {
		errno := []string{"ENOSPC", "EIO"}[n%2]
		this := goal.copy(t)
		got := runWithFaults(t, []string{fmt.Sprintf("LM_FAULT=error:%d:%s", n, errno)}, this.line...)
		status := run(t, withArgs(this.g, "status", "--details")...)
		if frozen := strings.Contains(status.stdout, "phase        frozen"); got.exit == 0 && !frozen {
			t.Errorf("%s at effect %d: exit 0 and the goal is not frozen\n%s", errno, n, status.stdout)
		}
		again := run(t, this.line...)
		if strings.Contains(again.stderr, "plan_changed") || strings.Contains(again.stderr, "freeze_undone") { // it undid itself, or has just finished that
			previewAndExecute(t, 0, withArgs(this.g, "freeze", "--to", "sqlite:")...)
		} else if again.exit != 0 {
			t.Errorf("%s at effect %d: the same line again exits with %d\n%s", errno, n, again.exit, again.stderr)
		}
		noTemporaryFiles(t, this.dir)
	}
}

func noTemporaryFiles(t *testing.T, dir string) {
	t.Helper()
	for line := range strings.Lines(string(fixture.TreeHash(t, dir))) {
		if strings.Contains(line, ".tmp-") {
			t.Errorf("left behind: %s", line)
		}
	}
}

// Ctrl-C stops a command at a safe point. It says with 130 what stands, and the same command goes on. What was being
// read then is not called damaged. Meanwhile status says that the command is running, and proposes no other.
func TestInterrupted(t *testing.T) {
	goal := planned(t, "67-promote-gives-up-cleanly", "cut-goal", "import")
	interrupted(t, goal, 12, "Stopped: the import is unfinished, and what it did so far is kept. Agents can neither read nor write cut-goal.")
	runJSON(t, 0, goal.line...)
	if got := runJSON(t, 6, withArgs(goal.g, "status")...); got.Facts.State != "imported" {
		t.Errorf("state is %s", got.Facts.State)
	}
	previewAndExecute(t, 0, withArgs(goal.g, "compare")...)
	goal.line = runJSON(t, 0, withArgs(goal.g, "promote")...).Next.Argv[2:]
	interrupted(t, goal, 1, "Stopped: nothing was changed. Agents can neither read nor write cut-goal.")
	goal.line = runJSON(t, 0, withArgs(goal.g, "abort")...).Next.Argv[2:]
	interrupted(t, goal, 19, "Stopped: the abort is unfinished, and what it did so far is kept. Agents can neither read nor write cut-goal.") // it reads the journal
	runJSON(t, 0, goal.line...)
}

// interrupted presses Ctrl-C while a command stands before one of its effects.
func interrupted(t *testing.T, goal ready, before int, want string) {
	t.Helper()
	gate := filepath.Join(t.TempDir(), "gate")
	cmd := exec.Command(faultInjectingProgram(t), goal.line...)
	cmd.Env = append(os.Environ(), fmt.Sprintf("LM_PAUSE=%d:%s", before, gate))
	said, err := os.Create(gate + ".stderr")
	if err != nil {
		t.Fatal(err)
	}
	defer said.Close()
	stderr := func() string {
		text, err := os.ReadFile(said.Name())
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(strings.Fields(string(text)), " ")
	}
	cmd.Stderr = said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, func() bool {
		_, err := os.Stat(gate + ".reached")
		return err == nil
	})
	running := fmt.Sprintf("is running (process %d)", cmd.Process.Pid)
	if status := run(t, withArgs(goal.g, "status")...).stdout; before > 1 && (!strings.Contains(status, running) || strings.Contains(status, "loopx-migrate ")) {
		t.Errorf("while a command runs status says\n%s", status)
	}
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	waitFor(t, func() bool { return strings.Contains(stderr(), "next safe point") })
	writeFile(t, gate, nil)
	_ = cmd.Wait() // its end is read from the state
	if exit := cmd.ProcessState.ExitCode(); exit != 130 || !strings.Contains(stderr(), want) {
		t.Errorf("exit %d\n%s", exit, stderr())
	}
}

// waitFor waits until another process has come so far.
func waitFor(t *testing.T, so func() bool) {
	t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	for !so() {
		if time.Now().After(deadline) {
			t.Fatal("the other process did not come that far")
		}
		time.Sleep(5 * time.Millisecond)
	}
}
