package main

import (
	"bufio"
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/coordination"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// A cutover that leaves the legacy files waits for the agents, says who has what, and goes on when
// the last lease was released. One whose time is over changes nothing, and says how to wait again.
func TestCutoverWaitsForLeases(t *testing.T) {
	fixture.SkipIfShort(t)
	program := builtProgram(t)
	dir, flags := rehearsedGoal(t, "complex")
	fixture.Leased(t, dir)
	before := fixture.TreeHash(t, dir)
	gaveUp := runProgramJSON(t, program, 3, slices.Concat(flags, []string{"--progress", "plain", "cutover", "--to", "sqlite:", "--writers-stopped", "--wait", "1ms"})...)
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

// A rollback to the legacy files waits in the same way, for a lease that an agent took in the store. One
// whose time is over changes nothing.
func TestRollbackWaitsForLeases_Slow(t *testing.T) {
	g := newTraveller(t, filepath.Join("legacy", "small"), "demo-small")
	g.goes("cutover")
	leave := g.atWork()
	g.applyCommand(coordination.Command{Type: coordination.CreateTodo, TodoID: "todo_held", Set: canonical.Map{"role": []byte(`"agent"`), "text": []byte(`"Held"`)}})
	revision := int64(0)
	lease := g.applyCommand(coordination.Command{Type: coordination.ClaimWork, TodoID: "todo_held", ExpectedRevision: &revision, Preconditions: canonical.Map{}, TTLSeconds: 86400})
	leave()
	g.edits("## Next Action\n", "## Next Action\n\nAsk the crane driver.\n") // prose goes on being written, and is kept

	before := fixture.TreeHash(t, g.world.root)
	line := append([]string{"loopx-migrate", "--output=json", "--progress=plain"}, withArgs(goalFlags(g.world.root, g.id), "rollback", "--wait=1ms")...)
	gaveUp := g.runCommand(line)
	if gaveUp.Exit != 3 || gaveUp.ReasonCode != hold.LeaseActive || !slices.Contains(gaveUp.Next.Argv, "--wait") {
		t.Fatalf("it gave up with %d %s, next %q", gaveUp.Exit, gaveUp.ReasonCode, gaveUp.Next.Argv)
	}
	fixture.Unchanged(t, g.world.root, before)

	line = allFilledIn(gaveUp.Next.Argv)
	line[slices.Index(line, "--wait")+1] = "5m"
	said, stderr := io.Pipe()
	var stdout bytes.Buffer
	exit := make(chan int, 1)
	go func() {
		exit <- newEnv(line[0], &stdout, stderr).run(t.Context(), line[1:])
		_ = stderr.Close()
	}()
	lines := bufio.NewScanner(said)
	for lines.Scan() && !strings.Contains(lines.Text(), "waiting for leases to end") {
		t.Log(lines.Text())
	}
	if !lines.Scan() || !strings.Contains(lines.Text(), "todo_held") || !strings.Contains(lines.Text(), "carol") {
		t.Errorf("it does not say who has what: %q", lines.Text())
	}
	leave = g.atWork()
	g.applyCommand(coordination.Command{Type: coordination.ReleaseWork, TodoID: "todo_held", LeaseID: lease.LeaseID, LeaseEpoch: lease.LeaseEpoch})
	leave()
	if _, err := io.Copy(io.Discard, said); err != nil {
		t.Error(err)
	}
	if status := <-exit; status != 0 || !strings.Contains(stdout.String(), `"plan_digest"`) {
		t.Errorf("after the lease was released: %d, %s", status, stdout.String())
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
		writeFile(t, path, bytes.Replace(text, []byte(`"status": "active"`), []byte(`"status": "released",`+"\n"+`  "released_at": "2026-12-01T16:00:00Z"`), 1))
	}
}
