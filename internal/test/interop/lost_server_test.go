//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// lostServer is a Goal that moved to PostgreSQL and worked there, until the server was killed.
type lostServer struct {
	*host
	backup, leased string
	epoch          float64 // of the last lease in the server
	writes         int     // how many Todos continuesWith has added
}

func (w *lostServer) lease(run func(...string) clitest.Result, key string) (epoch float64, release []string) {
	w.t.Helper()
	holder := []string{"--todo-id", w.leased, "--owner", "agent-north", "--idempotency-key", key}
	a := run(append([]string{"task-lease", "acquire"}, holder...)...).OK(w.t)
	epoch, _ = a.At("lease", "lease_epoch").(float64)
	return epoch, append([]string{"task-lease", "release", "--expected-version", fmt.Sprint(a.At("lease", "version"))}, holder...)
}

func loseServer(t *testing.T, g goal, flags ...string) *lostServer {
	t.Helper()
	w := &lostServer{host: newHost(g, newSharedServer(t, "v0")), backup: filepath.Join(t.TempDir(), "nightly.tar.gz")}
	w.moveToServer(flags...)
	w.leased = w.asAgent(addTodo("before-the-backup")...).OK(t).Str("todo_id")
	w.execute("export", "--to", "backup:"+w.backup)
	w.asAgent(addTodo("after-the-backup")...).OK(t)
	_, release := w.lease(w.asAgent, "first")
	w.asAgent(release...).OK(t)
	w.epoch, release = w.lease(w.asAgent, "second")
	w.asAgent(release...).OK(t)
	w.server.Kill()
	return w
}

// follow runs the first printed command that needs nothing but the decision to give the server up.
func (w *lostServer) follow(a clitest.Result) clitest.Result {
	w.t.Helper()
	ways, _ := a.At("ways").([]any)
	for _, way := range ways {
		next := clitest.Result{Argv: a.Argv, Text: a.Text, Fields: map[string]any{"next": way}}
		if need := next.Str("next", "need"); need == "" || strings.Contains(need, "gone for good") || strings.Contains(need, "copy") {
			password := []string{"env", "PGPASSWORD=" + w.server.Password()}
			if a = w.start(password, next.NextAccepted(w.t)).WaitJSON(); a.Str("status") == "preview" && a.Exit == 0 {
				return w.start(password, a.Next(w.t)).WaitJSON()
			}
			return a
		}
	}
	w.t.Fatalf("nothing can be run after %q: %s", a.Argv, a.Text)
	return a
}

// comesBack restarts the server while an agent works here, and closes it by the printed command.
func (w *lostServer) comesBack() {
	t := w.t
	w.plainLoopX(addTodo("while-it-was-lost")...).OK(t)
	clitest.Must(t, w.server.Start())
	const count = "SELECT count(*)::text FROM loopx_control_plane."
	commits := w.server.Text(t, count+"authority_commits")
	w.asAgent(addTodo("after-it-came-back")...).OK(t)
	status := w.migrateAsOperator("status")
	if status.Exit != 6 || status.Reason() != "server_lost" {
		t.Fatalf("status does not report the second copy\n%s", status)
	}
	if w.server.Text(t, count+"authority_commits") != commits {
		t.Error("this host wrote to the server that it had given up")
	}
	w.follow(status).OK(t)
	w.migrateAsOperator("status").OK(t)
	if live, kept := w.server.Text(t, count+"authority_commits"), w.server.Text(t, count+"loopx_migrate_quarantine_commits"); live != "0" || kept != commits {
		t.Errorf("of %s commits, %s are in use and %s in quarantine", commits, live, kept)
	}
	if listed := w.plainLoopX("todo", "list").OK(t).Text; !strings.Contains(listed, "while-it-was-lost") || !strings.Contains(listed, "after-it-came-back") {
		t.Errorf("work is missing: %s", listed)
	}
}

// keptTodo fails unless a file in the quarantine has the Todo that only the lost server and the state file had.
func (w *lostServer) keptTodo() {
	w.t.Helper()
	copies, _ := filepath.Glob(filepath.Join(w.runtime(), "authority-transition", "loopx-migrate", "*", "quarantine", "*", "*.md"))
	if !slices.ContainsFunc(copies, func(path string) bool {
		text, _ := os.ReadFile(path)
		return strings.Contains(string(text), "after-the-backup")
	}) {
		w.t.Errorf("none of %v has the newest Todo", copies)
	}
}

func (w *lostServer) skipsLostEpochs() {
	w.t.Helper()
	if epoch, _ := w.lease(w.plainLoopX, "third"); epoch <= w.epoch {
		w.t.Errorf("the lease has the epoch %v, and the server had issued %v", epoch, w.epoch)
	}
}

func TestRestoreAfterALostServer_Slow(t *testing.T) {
	t.Parallel()
	w := loseServer(t, bootstrapped(t, installed.loopx))
	held := w.migrateAsOperator("restore", w.backup)
	if held.Exit != 3 || !strings.Contains(held.Text, "server_lost:acme") {
		t.Fatalf("restore does not offer to give the server up\n%s", held)
	}
	w.follow(held).OK(t)
	w.keptTodo()
	w.continuesWith(map[string]bool{"before-the-backup": true, "after-the-backup": false}, "file:")
	w.skipsLostEpochs()
	w.comesBack()
}

func TestRollbackFromALostServer(t *testing.T) {
	t.Parallel()
	w := loseServer(t, bootstrapped(t, installed.loopx))
	w.follow(w.follow(w.migrateAsOperator("status"))).OK(t)
	w.keptTodo()
	w.expectTodos(map[string]bool{"before-the-backup": false})
	w.migrateAsOperator("status").OK(t)
	w.comesBack()
	w.moveToServer()
	w.asAgent(addTodo("in-the-server-again")...).OK(t)
}

// The Todos that only the state file still shows become the Goal's again, and so can be leased.
func TestRollbackFromALostServerToMarkdown_Slow(t *testing.T) {
	t.Parallel()
	w := loseServer(t, bootstrapped(t, earlier("1.2.0")), "--writers-stopped", "--handoff-mode=hard_lease")
	w.follow(w.follow(w.migrateAsOperator("status"))).OK(t)
	w.execute("cutover", "--to", "sqlite:", "--writers-stopped", "--handoff-mode=hard_lease", "--max-stall=5m")
	if listed := w.plainLoopX("todo", "list").OK(t).Text; !strings.Contains(listed, "after-the-backup") {
		t.Errorf("the newest Todo is missing: %s", listed)
	}
	w.skipsLostEpochs()
	w.comesBack()
}

// The preview prints the command that releases a dead agent's lease, and a wait that outlasts the lease.
func TestRollbackPastADeadAgentsLease_Slow(t *testing.T) {
	t.Parallel()
	w := &lostServer{host: newHost(bootstrapped(t, earlier("1.2.0")), nil)}
	g := w.goal
	g.migrate("cutover", "--to", "sqlite:", "--writers-stopped", "--handoff-mode=hard_lease", "--max-stall=5m", "--yes").OK(t)
	w.leased = w.plainLoopX(addTodo("leased")...).OK(t).Str("todo_id")
	w.lease(w.plainLoopX, "the-dead-agents-key")
	held := g.migrate("rollback", "--wait", "1s")
	if next := strings.Join(held.Next(t), " "); !strings.Contains(next, "--wait 45m") || !strings.Contains(held.Text, "longer than --wait") {
		t.Errorf("then %s\n%s", next, held)
	}
	notes, _ := held.At("facts", "notes").([]any)
	for _, note := range notes {
		if note := note.(map[string]any); note["label"] == "Release" {
			w.start([]string{"sh", "-c", `cd "$0" && PATH="$1:$PATH" && ` + note["text"].(string) + " --format json", filepath.Join(g.root, "project"), filepath.Dir(installed.loopx)}).WaitJSON()
		}
	}
	if again := g.migrate("rollback"); strings.Contains(again.Text, "lease_active") {
		t.Errorf("the lease still runs\n%s", again)
	}
}
