package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestRehearsalOfTheWrongArmLeadsToTheRightOne_Slow(t *testing.T) {
	t.Parallel()
	m := e2e.NewServerUser(t)
	m.Sh("loopx-migrate pg install --yes && loopx-migrate rehearse --arms sqlite --operations 3 --out r.json")
	const move = "cutover --to postgres --tenant acme --rehearsal r.json --yes"

	withoutHook := m.RunCLI(move).Want(t, 3, "2 holds, of which 1 must be resolved")
	assert.Contains(t, nextCommands(withoutHook.Stderr)[0], "rehearse --arms postgresql")

	steps := nextCommands(m.RunCLI(move+" --accept needs_service_runtime --reason exec").Want(t, 3).Stderr)
	require.Len(t, steps, 2)
	m.Expect(strings.Join(steps, " && "), 0, "The rehearsal passed", "Migrated harbour-crane to PostgreSQL")
}

func TestJSONWarnsOfRowsThatAreNotMigrated(t *testing.T) {
	t.Parallel()
	for _, command := range []string{e2e.MoveToSQLite, e2e.MigrateAll + " --yes"} {
		assert.Nil(t, e2e.NewManyGoals(t, 1).RunCLI(command+" --output json").OK(t).At("warnings"))

		l := e2e.NewManyGoals(t, 1)
		pasted := strings.Replace(string(e2e.ContentOf(t, l.StateFile(0))), "Agent Todo", "Agent Todo\n\n## User\u00a0Todo", 1)
		e2e.WriteFile(t, l.StateFile(0), []byte(pasted))
		moved := l.RunCLI(command + " --output json").OK(t)
		assert.Contains(t, fmt.Sprint(moved.At("warnings")), "Not migrated: ", command)
	}
}

func TestDefaultStallLimit(t *testing.T) {
	limit := printedStallLimit(t, fixture.ProgramWithRealLimits(t, "loopx-migrate"))

	assert.GreaterOrEqual(t, limit, time.Second)
	assert.LessOrEqual(t, limit, 7*time.Second, "a slow disk adds at most six seconds")
}

// The linker ignores a variable that does not exist, so a rename would silently bring back failures under load.
func TestBuiltProgramOfTheTestsHasARaisedStallLimit(t *testing.T) {
	t.Parallel()
	assert.Equal(t, 5*time.Minute, printedStallLimit(t, fixture.Program(t, "loopx-migrate")))
}

func printedStallLimit(t *testing.T, program string) time.Duration {
	t.Helper()
	root := filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime")
	args := []string{"--runtime-root=" + root, "--goal-id=harbour-crane", "--output=json", "cutover", "--to=sqlite:"}
	next := e2e.RunProgramJSON(t, program, 0, args...).Next.Argv
	limit, err := time.ParseDuration(next[slices.Index(next, "--max-stall")+1])
	require.NoError(t, err, "the preview prints %q", next)
	return limit
}

// A cutover that leaves the legacy files waits for the agents, says who has what, and goes on when
// the last lease was released. One whose time is over changes nothing, and says how to wait again.
func TestCutoverWaitsForLeases(t *testing.T) {
	fixture.SkipIfShort(t)
	program := e2e.BuiltProgram(t)
	dir, flags := e2e.RehearsedGoal(t, "complex")
	fixture.Leased(t, dir)
	before := fixture.TreeHash(t, dir)
	gaveUp := e2e.RunProgramJSON(t, program, 3, slices.Concat(flags, []string{"--progress", "plain", "cutover", "--to", "sqlite:", "--writers-stopped", "--wait", "1ms"})...)
	again := gaveUp.Next.Argv
	if gaveUp.Reason != "lease_active" || !slices.Contains(again, "--wait") {
		t.Fatalf("it gave up with %s, next %q", gaveUp.Reason, again)
	}
	fixture.Unchanged(t, dir, before)

	again[slices.Index(again, "--wait")+1] = "5m"
	again[slices.Index(again, "--owner")+1], again[slices.Index(again, "--reason")+1] = "ops", "they were looked at"
	cmd := clitest.Local(t).Command(again...)
	var out bytes.Buffer
	cmd.Stdout = &out
	said, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(said)
	for lines.Scan() && !strings.Contains(lines.Text(), "waiting for leases to end") {
		t.Log(lines.Text())
	}
	if !lines.Scan() || !strings.Contains(lines.Text(), "todo_") || !strings.Contains(lines.Text(), "owner ") || !strings.Contains(lines.Text(), "expires 2099") {
		t.Errorf("it does not say who has what: %q", lines.Text())
	}
	released(t, dir)
	if _, err := io.Copy(io.Discard, said); err != nil {
		t.Error(err)
	}
	if err := cmd.Wait(); err != nil || !strings.Contains(out.String(), `"plan_digest"`) {
		t.Errorf("after the last lease was released: %v, %s", err, out.String())
	}
}

// released marks the leases that fixture.Leased made run on, as LoopX does when they are released.
func released(t *testing.T, dir string) {
	t.Helper()
	leases, err := filepath.Glob(filepath.Join(dir, "runtime", "goals", "*", "task-leases", "*.json"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range leases {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Contains(text, []byte(`"expires_at": "2099`)) {
			continue
		}
		e2e.WriteFile(t, path, bytes.Replace(text, []byte(`"status": "active"`), []byte(`"status": "released",`+"\n"+`  "released_at": "2026-12-01T16:00:00Z"`), 1))
	}
}

func TestRequiredRehearsalLeavesOnlyTheOtherPrerequisites(t *testing.T) {
	t.Parallel()
	e2e.NewManyGoals(t, 1).RunCLI("cutover --to sqlite --require-rehearsal").Errors().
		Want(t, 3, "To rehearse:", "editors and scripts. Then").WantAbsent(t, "resolve the hold")
}

func TestRehearsalOfAnotherTargetGetsItsRemedyOnce_Slow(t *testing.T) {
	t.Parallel()
	user := e2e.NewServerUser(t)
	user.Sh("loopx-migrate pg install --yes && loopx-migrate rehearse --operations 1 --out local.json")
	const move = "cutover --to postgres --tenant acme --rehearsal local.json"

	held := user.Expect("loopx-migrate "+move, 3, "another kind of target", "--rehearsal FILE")

	assert.Equal(t, 1, strings.Count(held, "rehearse --arms postgresql"), held)
	assert.Contains(t, user.Ask(move).Str("remedy"), "rehearse --arms postgresql")
}
