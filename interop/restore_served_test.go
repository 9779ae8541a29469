//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The serving host loses its store, and later hands the Goal to a joined host.
func TestLongRestoreOfASharedGoal(t *testing.T) {
	t.Parallel()
	desk, drive := newService(withAgents(t, "ana"), nil), t.TempDir()
	todo := desk.plain(addTodo("one")...).done(t).is("todo_id")
	laptop := desk.add("laptop", "ben")
	nightly, handOver := filepath.Join(drive, "nightly.tar.gz"), filepath.Join(drive, "hand-over.tar.gz")
	desk.own("export", "--to", "backup:"+nightly, "--yes").done(t)
	lost, _ := laptop.asAgent(acquireLease(todo, "ben")...).done(t).at("lease", "lease_epoch").(float64)

	desk.kill()
	must(t, os.RemoveAll(filepath.Dir(desk.database())))
	held := desk.own("restore", nightly)
	if held.reason() != "commits_missing" || !strings.Contains(held.text, "also on laptop") {
		t.Fatalf("the restore does not name the lost commit and its host: %s", held.text)
	}
	desk.start(desk.start(held.signed(t)).wait(t).done(t).next(t)).wait(t).done(t)
	if epoch, _ := desk.plain(acquireLease(todo, "ana")...).done(t).at("lease", "lease_epoch").(float64); lost == 0 || epoch <= lost {
		t.Errorf("epoch %v was issued after %v", epoch, lost)
	}

	desk.listen()
	if a := laptop.own("restore", nightly); a.reason() != "goal_in_server" {
		t.Errorf("a plain backup on a joined host: %s", a.text)
	}
	desk.own("export", "--to", "backup:"+handOver, "--hand-over", "--yes").done(t)
	old := filepath.Join(drive, "old.tar.gz")
	copied(t, handOver, old)
	desk.start(desk.start(desk.own("abort").signed(t)).wait(t).done(t).next(t)).wait(t).done(t)
	if a := laptop.own("restore", old); a.reason() != "goal_in_server" {
		t.Errorf("a hand-over that was taken back: %s", a.text)
	}
	desk.own("export", "--to", "backup:"+handOver, "--hand-over", "--yes").done(t)
	laptop.own("restore", handOver, "--yes").done(t)
	laptop.plain(addTodo("two")...).done(t)
	if a := laptop.own("status").done(t); a.is("facts", "authority", "kind") != "sqlite" {
		t.Errorf("the laptop does not have the Goal: %s", a.text)
	}
	if tokens, err := filepath.Glob(filepath.Join(laptop.runtime(), "authority-transition", "*", "*", "service", "link.json")); err != nil || len(tokens) > 0 {
		t.Errorf("the token is still in %q: %v", tokens, err)
	}
}
