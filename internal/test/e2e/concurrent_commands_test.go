package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// TestSameCommandHundredTimes_Slow runs one executed line 100 times in each of two
// processes at once: one outcome, and after the first not one byte more.
func TestSameCommandHundredTimes_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	times := fixture.Scale(10, 100)
	dir := fixture.Copy(t, "goal-file-v1")
	g := []string{"--runtime-root=" + filepath.Join(dir, "runtime"), "--goal-id=harbour-crane"}
	line := RunJSON(t, 0, WithArgs(g, "freeze", "--to", "sqlite:", "--operation-id", "op-one")...).Next.Argv[2:]
	var group sync.WaitGroup
	statuses := make([]map[string]int, 2)
	for i := range statuses {
		statuses[i] = map[string]int{}
		group.Go(func() {
			for range times {
				statuses[i][RunJSON(t, 0, line...).Status]++
			}
		})
	}
	group.Wait()
	if done := statuses[0]["done"] + statuses[1]["done"]; done != 1 || statuses[0]["replayed"]+statuses[1]["replayed"] != 2*times-1 {
		t.Errorf("%v", statuses)
	}
	before := fixture.TreeHash(t, dir)
	if got := RunJSON(t, 0, line...); got.Status != "replayed" {
		t.Errorf("status %s", got.Status)
	}
	other := append(append([]string{}, line...), "--execute")
	for i, word := range other {
		if word == "231" {
			other[i] = "230"
		}
	}
	if got := RunJSON(t, 5, other[:len(other)-1]...); got.ReasonCode != "operation_identity_mismatch" {
		t.Errorf("other content: %s", got.ReasonCode)
	}
	fixture.Unchanged(t, dir, before)
}

// TestTwoOperators: two freezes under two operation ids at once. One wins, the other
// gets a typed refusal and changes nothing.
func TestTwoOperators(t *testing.T) {
	dir := fixture.ShortCopy(t, "goal-file-v1")
	g := []string{"--output=json", "--runtime-root=" + filepath.Join(dir, "runtime"), "--goal-id=harbour-crane"}
	lines := [][]string{}
	for _, id := range []string{"op-a", "op-b"} {
		lines = append(lines, RunJSON(t, 0, WithArgs(g[1:], "freeze", "--to", "sqlite:", "--operation-id", id)...).Next.Argv[1:])
	}
	answers := make([]clitest.Result, len(lines))
	var group sync.WaitGroup
	for i, line := range lines {
		group.Go(func() { answers[i] = Run(t, line...) })
	}
	group.Wait()
	won := 0
	for _, a := range answers {
		switch a.Exit {
		case 0:
			won++
		case 3, 5, 6:
		default:
			t.Errorf("exit %d\n%s%s", a.Exit, a.Stdout, a.Stderr)
		}
	}
	if won != 1 {
		t.Errorf("%d operators won", won)
	}
}

// TestForeignRuntimeRoot: a root that belongs to somebody else is looked at and never
// changed. That a fresh operation was refused is stored once, in this tool's own folder.
func TestForeignRuntimeRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give a folder away")
	}
	dir := fixture.ShortCopy(t, "goal-file-v1")
	root := filepath.Join(dir, "runtime")
	g := []string{"--runtime-root=" + root, "--goal-id=harbour-crane"}
	line := RunJSON(t, 0, WithArgs(g, "freeze", "--to", "sqlite:")...).Next.Argv[2:]
	if err := os.Chown(root, 54321, 54321); err != nil {
		t.Fatal(err)
	}
	RunJSON(t, 3, line...)
	before := fixture.TreeHash(t, dir)
	RunJSON(t, 0, WithArgs(g, "inspect")...)
	for range 3 {
		if got := RunJSON(t, 3, line...); got.ReasonCode != "permission_denied" {
			t.Errorf("%s", got.ReasonCode)
		}
	}
	fixture.Unchanged(t, dir, before)
}

// TestWatchStatus_Slow: it prints a status, and again what changes, until Ctrl-C. It ends as
// the last status did.
func TestWatchStatus_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	dir := fixture.ShortCopy(t, "goal-file-v1")
	g := []string{"--runtime-root=" + filepath.Join(dir, "runtime"), "--goal-id=harbour-crane"}
	watch := StartOn(clitest.Local(t), WithArgs(g, "status", "--watch", "--every", "20ms")...)
	watch.AwaitText("LIVE on the journal")
	PreviewAndExecute(t, 0, WithArgs(g, "freeze", "--to", "sqlite:")...)
	watch.AwaitText("FROZEN since")
	watch.Signal(os.Interrupt)
	if r := watch.Wait().Want(t, 6); !strings.Contains(r.Stdout, "LIVE on the journal") || !strings.Contains(r.Stdout, "FROZEN since") {
		t.Errorf("want both states on standard output\n%s", r)
	}
}
