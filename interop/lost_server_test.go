//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// lostServer is a Goal that moved to PostgreSQL and worked there, until the server was killed.
type lostServer struct {
	*host
	backup, leased string
	epoch          float64 // of the last lease in the server
}

func (w *lostServer) lease(run func(...string) answer, key string) (epoch float64, release []string) {
	w.t.Helper()
	holder := []string{"--todo-id", w.leased, "--owner", "agent-north", "--idempotency-key", key}
	a := run(append([]string{"task-lease", "acquire"}, holder...)...).done(w.t)
	epoch, _ = a.at("lease", "lease_epoch").(float64)
	return epoch, append([]string{"task-lease", "release", "--expected-version", fmt.Sprint(a.at("lease", "version"))}, holder...)
}

func loseServer(t *testing.T, g goal, flags ...string) *lostServer {
	t.Helper()
	w := &lostServer{host: newHost(g, newSharedServer(t, "v0")), backup: filepath.Join(t.TempDir(), "nightly.tar.gz")}
	w.moveToServer(flags...)
	w.leased = w.asAgent(addTodo("before-the-backup")...).done(t).is("todo_id")
	w.execute("export", "--to", "backup:"+w.backup)
	w.asAgent(addTodo("after-the-backup")...).done(t)
	_, release := w.lease(w.asAgent, "first")
	w.asAgent(release...).done(t)
	w.epoch, release = w.lease(w.asAgent, "second")
	w.asAgent(release...).done(t)
	w.server.Kill()
	return w
}

// follow runs the first printed command that needs nothing but the decision to give the server up.
func (w *lostServer) follow(a answer) answer {
	w.t.Helper()
	ways, _ := a.at("ways").([]any)
	for _, way := range ways {
		next := answer{argv: a.argv, text: a.text, fields: map[string]any{"next": way}}
		if need := next.is("next", "need"); need == "" || strings.Contains(need, "gone for good") || strings.Contains(need, "copy") {
			password := []string{"env", "PGPASSWORD=" + w.server.Password()}
			if a = w.start(password, next.signed(w.t)).wait(w.t); a.is("status") == "preview" && a.exit == 0 {
				return w.start(password, a.next(w.t)).wait(w.t)
			}
			return a
		}
	}
	w.t.Fatalf("nothing can be run after %q: %s", a.argv, a.text)
	return a
}

// comesBack restarts the server while an agent works here, and closes it by the printed command.
func (w *lostServer) comesBack() {
	t := w.t
	w.plain(addTodo("while-it-was-lost")...).done(t)
	must(t, w.server.Start())
	const count = "SELECT count(*)::text FROM loopx_control_plane."
	commits := w.server.Text(t, count+"authority_commits")
	w.asAgent(addTodo("after-it-came-back")...).done(t)
	status := w.operate("status")
	if status.exit != 6 || status.reason() != "server_lost" {
		t.Fatalf("status does not report the second copy: %s", status.text)
	}
	if w.server.Text(t, count+"authority_commits") != commits {
		t.Error("this host wrote to the server that it had given up")
	}
	w.follow(status).done(t)
	w.operate("status").done(t)
	if live, kept := w.server.Text(t, count+"authority_commits"), w.server.Text(t, count+"loopx_migrate_quarantine_commits"); live != "0" || kept != commits {
		t.Errorf("of %s commits, %s are in use and %s in quarantine", commits, live, kept)
	}
	if listed := w.plain("todo", "list").done(t).text; !strings.Contains(listed, "while-it-was-lost") || !strings.Contains(listed, "after-it-came-back") {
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
	if epoch, _ := w.lease(w.plain, "third"); epoch <= w.epoch {
		w.t.Errorf("the lease has the epoch %v, and the server had issued %v", epoch, w.epoch)
	}
}

// settle follows status until it is content.
func (w *lostServer) settle() {
	w.t.Helper()
	for range 2 {
		if status := w.operate("status"); status.exit != 0 {
			w.follow(status).done(w.t)
		}
	}
	w.operate("status").done(w.t)
}

func TestLongRestoreAfterALostServer(t *testing.T) {
	t.Parallel()
	w := loseServer(t, bootstrapped(t, installed.loopx))
	held := w.operate("restore", w.backup)
	if held.exit != 3 || !strings.Contains(held.text, "server_lost:acme") {
		t.Fatalf("restore does not offer to give the server up: %s", held.text)
	}
	w.follow(held).done(t)
	w.keptTodo()
	w.settle()
	w.skipsLostEpochs()
	w.comesBack()
}

func TestLongRollbackFromALostServer(t *testing.T) {
	t.Parallel()
	w := loseServer(t, bootstrapped(t, installed.loopx))
	w.follow(w.follow(w.operate("status"))).done(t)
	w.keptTodo()
	w.settle()
	w.comesBack()
	w.moveToServer()
	w.asAgent(addTodo("in-the-server-again")...).done(t)
}

// The Todos that only the state file still shows become the Goal's again, and so can be leased.
func TestLongRollbackFromALostServerToMarkdown(t *testing.T) {
	t.Parallel()
	w := loseServer(t, bootstrapped(t, earlier("1.2.0")), "--writers-stopped", "--handoff-mode=hard_lease")
	w.follow(w.follow(w.operate("status"))).done(t)
	w.execute("cutover", "--to", "sqlite:", "--writers-stopped", "--handoff-mode=hard_lease", "--max-stall=5m")
	if listed := w.plain("todo", "list").done(t).text; !strings.Contains(listed, "after-the-backup") {
		t.Errorf("the newest Todo is missing: %s", listed)
	}
	w.skipsLostEpochs()
	w.comesBack()
}

// The preview prints the command that releases a dead agent's lease, and a wait that outlasts the lease.
func TestLongRollbackPastADeadAgentsLease(t *testing.T) {
	t.Parallel()
	w := &lostServer{host: newHost(bootstrapped(t, earlier("1.2.0")), nil)}
	g := w.goal
	g.migrate("cutover", "--to", "sqlite:", "--writers-stopped", "--handoff-mode=hard_lease", "--max-stall=5m", "--yes").done(t)
	w.leased = w.plain(addTodo("leased")...).done(t).is("todo_id")
	w.lease(w.plain, "the-dead-agents-key")
	held := g.migrate("rollback", "--wait", "1s")
	if next := strings.Join(held.next(t), " "); !strings.Contains(next, "--wait 45m") || !strings.Contains(held.text, "longer than --wait") {
		t.Errorf("then %s: %s", next, held.text)
	}
	notes, _ := held.at("facts", "notes").([]any)
	for _, note := range notes {
		if note := note.(map[string]any); note["label"] == "Release" {
			w.start([]string{"sh", "-c", `cd "$0" && PATH="$1:$PATH" && ` + note["text"].(string) + " --format json", filepath.Join(g.root, "project"), filepath.Dir(installed.loopx)}).wait(t)
		}
	}
	if again := g.migrate("rollback"); strings.Contains(again.text, "lease_active") {
		t.Errorf("the lease still runs: %s", again.text)
	}
}
