package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestCase58TargetOnANetworkFilesystem_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, kind := range []string{"0x6969", "0xff534d42", "0x01021997", "0x65735546"} {
		dir := fixture.Case(t, "58-target-on-a-network-filesystem")
		before := fixture.TreeHash(t, dir)
		got := StartWithFaults(clitest.Local(t).With("LM_TEST_FSTYPE="+kind), WithArgs(GoalFlags(dir, "net-goal"), "import", "--from", "file:", "--to", "sqlite:"+filepath.Join(dir, "t.db"))...).Wait()
		if got.Exit != 3 || !strings.Contains(got.Stderr, "file_system_unsuitable") {
			t.Errorf("%s: exit %d %s", kind, got.Exit, got.Stderr)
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
	MakeJournalGoal(t, dir, goal, 4)
	g := []string{"--runtime-root=" + filepath.Join(dir, "runtime"), "--goal-id=" + goal}
	for _, step := range []string{"freeze", "import", "compare", "promote"} {
		args := WithArgs(g, step)
		if step == "freeze" {
			args = append(args, "--to", "sqlite:")
		}
		if step == command {
			return ready{dir, g, args[len(g):], RunJSON(t, 0, args...).Next.Argv[2:]}
		}
		PreviewAndExecute(t, 0, args...)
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
	moved.line = RunJSON(t, 0, WithArgs(moved.g, moved.step...)...).Next.Argv[2:] // a plan is for one folder
	return moved
}

// stride is from one broken effect to the next: make crash breaks every one of them.
var stride = fixture.Scale(11, 5)

// TestCase67PromoteGivesUpCleanly_Slow breaks a promotion at each of its effects, in turn
// by a kill and by an error, and finishes it or takes it back.
func TestCase67PromoteGivesUpCleanly_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	goal := planned(t, "67-promote-gives-up-cleanly", "cut-goal", "promote")
	total := Effects(t, goal.copy(t).line...)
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
	broken := StartWithFaults(clitest.Local(t).With("LM_FAULT="+spec), goal.line...).Wait()
	status := Run(t, WithArgs(goal.g, "status", "--details")...)
	switch {
	case strings.HasPrefix(spec, "error") && broken.Exit == 0 && !strings.Contains(status.Stdout, "promoted"):
		t.Errorf("%s: exit 0 and status is\n%s", spec, status.Stdout)
	case status.Exit != 0 && status.Exit != 6:
		t.Errorf("%s: status exits with %d\n%s%s", spec, status.Exit, status.Stdout, status.Stderr)
	}
	published := strings.Contains(status.Unwrapped(), "Authority Store sqlite")
	if finish || published {
		RunJSON(t, 0, goal.line...)
		if got := RunJSON(t, 0, WithArgs(goal.g, "status")...); got.Status != "promoted" {
			t.Errorf("%s: finished and status is %s", spec, got.Status)
		}
		return
	}
	PreviewAndExecute(t, 0, WithArgs(goal.g, "abort")...)
	if got := Run(t, WithArgs(goal.g, "inspect")...); got.Exit != 0 || !strings.Contains(got.Stdout, "JSON journal (the authority)") {
		t.Errorf("%s: taken back and inspect exits with %d\n%s%s", spec, got.Exit, got.Stdout, got.Stderr)
	}
}

// TestCase73DiskFullAndFailedSync_Slow lets each effect of a freeze fail in turn: no exit
// status 0 without a frozen Goal, and the same line again goes on.
func TestCase73DiskFullAndFailedSync_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	goal := planned(t, "73-disk-full-and-failed-sync", "full-goal", "freeze")
	total := Effects(t, goal.copy(t).line...)
	for n := 1; n <= total; n += stride {
		errno := []string{"ENOSPC", "EIO"}[n%2]
		this := goal.copy(t)
		got := StartWithFaults(clitest.Local(t).With(fmt.Sprintf("LM_FAULT=error:%d:%s", n, errno)), this.line...).Wait()
		status := Run(t, WithArgs(this.g, "status", "--details")...)
		if frozen := strings.Contains(status.Unwrapped(), "Phase frozen"); got.Exit == 0 && !frozen {
			t.Errorf("%s at effect %d: exit 0 and the goal is not frozen\n%s", errno, n, status.Stdout)
		}
		again := Run(t, this.line...)
		if strings.Contains(again.Stderr, "plan_changed") || strings.Contains(again.Stderr, "freeze_undone") { // it undid itself, or has just finished that
			PreviewAndExecute(t, 0, WithArgs(this.g, "freeze", "--to", "sqlite:")...)
		} else if again.Exit != 0 {
			t.Errorf("%s at effect %d: the same line again exits with %d\n%s", errno, n, again.Exit, again.Stderr)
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
func TestInterrupted_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	goal := planned(t, "67-promote-gives-up-cleanly", "cut-goal", "import")
	interrupted(t, goal, 12, "Stopped: the import is unfinished, and what it did so far is kept. Agents can neither read nor write cut-goal.")
	RunJSON(t, 0, goal.line...)
	if got := RunJSON(t, 6, WithArgs(goal.g, "status")...); got.Facts.State != "imported" {
		t.Errorf("state is %s", got.Facts.State)
	}
	PreviewAndExecute(t, 0, WithArgs(goal.g, "compare")...)
	goal.line = RunJSON(t, 0, WithArgs(goal.g, "promote")...).Next.Argv[2:]
	interrupted(t, goal, 1, "Stopped: nothing was changed. Agents can neither read nor write cut-goal.")
	goal.line = RunJSON(t, 0, WithArgs(goal.g, "abort")...).Next.Argv[2:]
	interrupted(t, goal, 19, "Stopped: the abort is unfinished, and what it did so far is kept. Agents can neither read nor write cut-goal.") // it reads the journal
	RunJSON(t, 0, goal.line...)
}

// interrupted presses Ctrl-C while a command stands before one of its effects.
func interrupted(t *testing.T, goal ready, before int, want string) {
	t.Helper()
	gate := filepath.Join(t.TempDir(), "gate")
	p := StartWithFaults(clitest.Local(t).With(fmt.Sprintf("LM_PAUSE=%d:%s", before, gate)), goal.line...)
	p.AwaitPause(gate)
	running := fmt.Sprintf("is running (process %d)", p.PID())
	if status := Run(t, WithArgs(goal.g, "status")...).Stdout; before > 1 && (!strings.Contains(status, running) || strings.Contains(status, "loopx-migrate ")) {
		t.Errorf("while a command runs status says\n%s", status)
	}
	p.Signal(os.Interrupt)
	p.AwaitText("next safe point")
	WriteFile(t, gate, nil)
	p.Wait().Errors().Want(t, 130, want)
}
