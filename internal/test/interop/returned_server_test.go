//go:build interop && linux

package interop

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// The short form runs the row in which both copies have work and the owner chooses the server.
func TestInteropAServerReturns(t *testing.T) {
	t.Parallel()
	for _, row := range []returnedServerRow{
		{true, true, "postgresql"}, {true, true, "sqlite"}, {true, false, "postgresql"}, {true, false, "sqlite"},
		{false, true, "postgresql"}, {false, true, "sqlite"}, {false, false, "postgresql"}, {false, false, "sqlite"},
	}[:fixture.Scale(1, 8)] {
		t.Run(fmt.Sprintf("%+v", row), func(t *testing.T) { row.run(t) })
	}
}

type returnedServerRow struct {
	workInServer, workHere bool
	chosen                 string
}

// work makes three commits: a Todo, a lease and its release.
func (w *lostServer) work(name string) {
	w.t.Helper()
	w.asAgent(addTodo(name)...).OK(w.t)
	epoch, release := w.lease(w.asAgent, name)
	if epoch <= w.epoch {
		w.t.Errorf("the lease %s has the epoch %v, after %v", name, epoch, w.epoch)
	}
	w.epoch = epoch
	w.asAgent(release...).OK(w.t)
}

// choose runs the printed command that ends in a kind of store, and reports whether it needed a hold.
func (w *lostServer) choose(status clitest.Result, kind string) (held bool) {
	w.t.Helper()
	ways, _ := status.At("ways").([]any)
	ways = slices.DeleteFunc(slices.Clone(ways), func(way any) bool { return way.(map[string]any)["ends_on"] != kind })
	a := w.follow(clitest.Result{Argv: status.Argv, Text: status.Text, Fields: map[string]any{"ways": ways}})
	held = a.Reason() == "other_commits"
	if held {
		a = w.follow(a)
	}
	a.OK(w.t)
	return held
}

func (w *lostServer) expectTodos(want map[string]bool) {
	w.t.Helper()
	listed := w.asAgent("todo", "list").OK(w.t).Text
	for todo, present := range want {
		if strings.Contains(listed, todo) != present {
			w.t.Errorf("want %s listed: %t\n%s", todo, present, listed)
		}
	}
}

func (row returnedServerRow) run(t *testing.T) {
	t.Helper()
	w := &lostServer{host: newHost(bootstrapped(t, installed.loopx), newSharedServer(t, "v0"))}
	w.leased = w.plainLoopX(addTodo("from-before")...).OK(t).Str("todo_id")
	w.moveToServer()
	if row.workInServer {
		w.work("only-there")
	}
	const count = "SELECT count(*)::text FROM loopx_control_plane."
	commits := w.server.Text(t, count+"authority_commits")
	w.server.Kill()
	w.follow(w.follow(w.migrateAsOperator("status"))).OK(t)
	w.migrateAsOperator("status").OK(t)
	if row.workHere {
		w.work("only-here")
	}
	clitest.Must(t, w.server.Start())

	status, made := w.migrateAsOperator("status"), map[bool]int{true: 3}
	counts := fmt.Sprintf("%d commits only in the server, %d commits only on this host", made[row.workInServer], made[row.workHere])
	if !strings.Contains(status.Text, counts) || slices.Contains(status.Next(t), "--to") != (row.workInServer && !row.workHere) {
		t.Errorf("status lacks %q, or offers the wrong copy first: %s", counts, status.Text)
	}
	toServer := row.chosen == "postgresql"
	if held := w.choose(status, row.chosen); held != (toServer && row.workHere) {
		t.Errorf("a hold was needed: %t", held)
	}
	w.migrateAsOperator("status").OK(t)
	w.work("afterwards")
	w.expectTodos(map[string]bool{"from-before": true, "afterwards": true, "only-there": row.workInServer && toServer, "only-here": row.workHere && !toServer})

	_, err := os.Stat(w.database())
	if open := w.server.Text(t, count+"loopx_migrate_fences WHERE state = 'open'") == "1"; open != toServer || (err == nil) == toServer {
		t.Errorf("the server is open: %t; the SQLite file: %v", open, err)
	}
	table := map[bool]string{true: "authority_commits", false: "loopx_migrate_quarantine_commits"}[toServer]
	if kept := w.server.Text(t, count+table+" WHERE cursor <= "+commits); kept != commits {
		t.Errorf("%s has %s of %s commits", table, kept, commits)
	}
	if toServer && row.workHere {
		stores, _ := filepath.Glob(filepath.Join(w.runtime(), "authority-transition", "loopx-migrate", "*", "quarantine", "*", "*.sqlite"))
		if content, err := os.ReadFile(strings.Join(stores, "")); !bytes.Contains(content, []byte("only-here")) {
			t.Errorf("the quarantined store %q lacks this host's Todo: %v", stores, err)
		}
	}
	w.execute("cutover", "--to", "file:", "--max-stall=5m")
}

func TestAServerReturnsToMarkdownFiles_Slow(t *testing.T) {
	t.Parallel()
	w := loseServer(t, bootstrapped(t, earlier("1.2.0")), "--writers-stopped", "--handoff-mode=hard_lease")
	w.follow(w.follow(w.migrateAsOperator("status"))).OK(t)
	clitest.Must(t, w.server.Start())
	if !w.choose(w.migrateAsOperator("status"), "postgresql") {
		t.Error("writable Markdown files were left without a hold")
	}
	w.migrateAsOperator("status").OK(t)
	w.work("afterwards")
	w.expectTodos(map[string]bool{"after-the-backup": true, "afterwards": true})
}

// The owner continues in SQLite and serves the Goal. It never saw the second host's last commits.
func TestADirectHostFollowsToTheService_Slow(t *testing.T) {
	t.Parallel()
	server := newSharedServer(t, "v0")
	owner := &lostServer{host: newHost(bootstrapped(t, installed.loopx), server)}
	second := &lostServer{host: newHost(bootstrapped(t, installed.loopx), server)}
	second.leased = owner.plainLoopX(addTodo("from-before")...).OK(t).Str("todo_id")
	owner.moveToServer()
	second.execute("adopt", "--to", server.operator)
	second.asAgent(addTodo("seen-and-lost")...).OK(t)
	second.migrateAsOperator("status").OK(t)
	second.work("only-there")
	desk := newService(owner.goal, nil)
	invite := func() string {
		return desk.migrateLocally("invite", "second", "--address", desk.address).OK(t).Str("facts", "invitation")
	}
	desk.env = owner.env
	server.Kill()
	owner.follow(owner.follow(owner.migrateAsOperator("status"))).OK(t)
	invitation := invite()

	clitest.Must(t, server.Start())
	second.env = append(second.env, "PGPASSWORD="+server.Password())
	if a := second.join(invitation); a.Reason() != "goal_is_here" {
		t.Fatalf("a join while the old server has the Goal open\n%s", a)
	}
	server.Kill()
	joined := second.join(invitation).OK(t)
	if saved, err := os.ReadFile(filepath.Join(joined.Str("facts", "quarantine"), "ACTIVE_GOAL_STATE.md")); !bytes.Contains(saved, []byte("only-there")) {
		t.Errorf("the state file was not saved: %v", err)
	}
	status := second.migrateLocally("status")
	if status.Reason() != "commits_missing" {
		t.Fatalf("status does not report the loss\n%s", status)
	}
	second.follow(second.follow(status)).OK(t)
	second.work("afterwards")
	second.migrateLocally("status").OK(t)
	second.migrateLocally("export", "--all", "--to", "backup:"+t.TempDir(), "--yes").OK(t)
	owner.expectTodos(map[string]bool{"afterwards": true})
}

// An agent on a joined host has wrecked the Goal, and the service keeps running during the restore.
func TestAServedGoalReturnsToLastNight_Slow(t *testing.T) {
	t.Parallel()
	desk, nightly := newService(withAgents(t, "ana"), nil), t.TempDir()
	todo := desk.plainLoopX(addTodo("one")...).OK(t).Str("todo_id")
	laptop := desk.add("laptop", "ben")
	desk.migrateLocally("export", "--to", "backup:"+nightly, "--yes").OK(t)
	laptop.asAgent(addTodo("wreck")...).OK(t)
	lost, _ := laptop.asAgent(acquireLease(todo, "ben")...).OK(t).At("lease", "lease_epoch").(float64)
	accept := func(h *host, held clitest.Result) {
		t.Helper()
		if held.Reason() != "commits_missing" {
			t.Fatalf("want commits_missing\n%s", held)
		}
		h.start(h.start(held.NextAccepted(t)).WaitJSON().OK(t).Next(t)).WaitJSON().OK(t)
	}
	held := desk.migrateLocally("restore", nightly, "--take", "backup:history")
	if !strings.Contains(held.Text, "also on laptop") {
		t.Errorf("the hold does not name the joined host\n%s", held)
	}
	accept(desk.host, held)
	accept(laptop.host, laptop.migrateLocally("adopt"))
	laptop.asAgent(addTodo("afterwards")...).OK(t)
	if listed := desk.plainLoopX("todo", "list").OK(t).Text; strings.Contains(listed, "wreck") || !strings.Contains(listed, "afterwards") {
		t.Errorf("LoopX lists %s", listed)
	}
	if epoch, _ := desk.plainLoopX(acquireLease(todo, "ana")...).OK(t).At("lease", "lease_epoch").(float64); epoch <= lost {
		t.Errorf("epoch %v was issued after %v", epoch, lost)
	}
}
