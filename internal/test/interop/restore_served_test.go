//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// The serving host loses its store, and later hands the Goal to a joined host.
func TestRestoreOfASharedGoal_Slow(t *testing.T) {
	t.Parallel()
	desk, drive := newService(withAgents(t, "ana"), nil), t.TempDir()
	todo := desk.plainLoopX(addTodo("one")...).OK(t).Str("todo_id")
	laptop := desk.add("laptop", "ben")
	nightly, handOver := filepath.Join(drive, "nightly.tar.gz"), filepath.Join(drive, "hand-over.tar.gz")
	desk.migrateLocally("export", "--to", "backup:"+nightly, "--yes").OK(t)
	lost, _ := laptop.asAgent(acquireLease(todo, "ben")...).OK(t).At("lease", "lease_epoch").(float64)

	desk.kill()
	clitest.Must(t, os.RemoveAll(filepath.Dir(desk.database())))
	held := desk.migrateLocally("restore", nightly)
	if held.Reason() != "commits_missing" || !strings.Contains(held.Text, "also on laptop") {
		t.Fatalf("the restore does not name the lost commit and its host\n%s", held)
	}
	desk.start(desk.start(held.NextAccepted(t)).WaitJSON().OK(t).Next(t)).WaitJSON().OK(t)
	if epoch, _ := desk.plainLoopX(acquireLease(todo, "ana")...).OK(t).At("lease", "lease_epoch").(float64); lost == 0 || epoch <= lost {
		t.Errorf("epoch %v was issued after %v", epoch, lost)
	}

	desk.listen()
	if a := laptop.migrateLocally("restore", nightly); a.Reason() != "goal_in_server" {
		t.Errorf("a plain backup on a joined host\n%s", a)
	}
	desk.migrateLocally("export", "--to", "backup:"+handOver, "--hand-over", "--yes").OK(t)
	old := filepath.Join(drive, "old.tar.gz")
	copyTree(t, handOver, old)
	desk.start(desk.start(desk.migrateLocally("abort").NextAccepted(t)).WaitJSON().OK(t).Next(t)).WaitJSON().OK(t)
	if a := laptop.migrateLocally("restore", old); a.Reason() != "goal_in_server" {
		t.Errorf("a hand-over that was taken back\n%s", a)
	}
	desk.migrateLocally("export", "--to", "backup:"+handOver, "--hand-over", "--yes").OK(t)
	laptop.migrateLocally("restore", handOver, "--yes").OK(t)
	laptop.plainLoopX(addTodo("two")...).OK(t)
	if a := laptop.migrateLocally("status").OK(t); a.Str("facts", "authority", "kind") != "sqlite" {
		t.Errorf("the laptop does not have the Goal\n%s", a)
	}
	if tokens, err := filepath.Glob(filepath.Join(laptop.runtime(), "authority-transition", "*", "*", "service", "link.json")); err != nil || len(tokens) > 0 {
		t.Errorf("the token is still in %q: %v", tokens, err)
	}
}
