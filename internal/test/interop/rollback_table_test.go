//go:build interop && linux

package interop

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// These tests run a rollback and the table that opens docs/recovery.md, one after another on the same Goal. The rows for a
// lost server, a returned one and a killed command have their own files.

// continuesWith fails unless LoopX lists the chosen Todos, status succeeds, an agent can write, and the Goal can be
// migrated to a store.
func (w *lostServer) continuesWith(todos map[string]bool, store string) {
	w.t.Helper()
	w.expectTodos(todos)
	w.migrateAsOperator("status").OK(w.t)
	w.writes++
	w.asAgent(addTodo(fmt.Sprint("continued-", w.writes))...).OK(w.t)
	w.execute("cutover", "--to", store, "--max-stall=5m")
}

func (w *lostServer) backUp() (file string) {
	w.t.Helper()
	file = filepath.Join(w.t.TempDir(), "nightly.tar.gz")
	w.execute("export", "--to", "backup:"+file)
	return file
}

func newHostWithTodo(t *testing.T, todo string) *lostServer {
	t.Helper()
	w := &lostServer{host: newHost(bootstrapped(t, installed.loopx), newSharedServer(t, "v0"))}
	w.asAgent(addTodo(todo)...).OK(t)
	return w
}

var acceptServerLost = []string{"--accept", "server_lost:acme", "--owner", "ana", "--reason", "it is gone"}

func TestAGoalContinuesAfterEachLocalRecovery_Slow(t *testing.T) {
	t.Parallel()
	w := newHostWithTodo(t, "from-before")
	todos := map[string]bool{"from-before": true}
	add := func(todo string, stays bool) {
		w.asAgent(addTodo(todo)...).OK(t)
		todos[todo] = stays
	}

	t.Log("the migration has not finished")
	w.execute("freeze", "--to", "file:")
	w.execute("abort")
	w.continuesWith(todos, "file:")

	t.Log("the new store works")
	add("in-the-journal", true)
	w.execute("rollback")
	w.continuesWith(todos, "file:")

	t.Log("the file is deleted, and there is a backup")
	add("backed-up", true)
	backup := w.backUp()
	add("after-the-backup", false)
	clitest.Must(t, os.Remove(w.journal()))
	w.execute("restore", backup)
	w.continuesWith(todos, "file:")

	t.Log("the file is deleted, and there is none")
	add("only-in-that-file", false)
	clitest.Must(t, os.Remove(w.journal()))
	w.execute("rollback")
	w.continuesWith(todos, "file:")

	t.Log("the new store is damaged")
	add("after-the-damaged-commit", true)
	journal, err := os.ReadFile(w.journal())
	clitest.Must(t, err)
	clitest.Must(t, os.WriteFile(w.journal(), bytes.Replace(journal, []byte("from-before"), []byte("from-bitrot"), 1), 0o600))
	w.execute("adopt")
	w.continuesWith(todos, "sqlite:")
}

func TestAGoalContinuesAfterEachRecoveryFromAServer_Slow(t *testing.T) {
	t.Parallel()
	w := newHostWithTodo(t, "from-before")
	operator := w.server.operator
	role := w.server.Name + "_operator"
	w.moveToServer()

	t.Log("an agent has wrecked the Goal")
	backup := w.backUp()
	w.asAgent(addTodo("wreck")...).OK(t)
	w.execute("rollback")
	w.execute("restore", backup, "--take", "backup:history")
	w.continuesWith(map[string]bool{"from-before": true, "wreck": false}, operator)

	t.Log("the server is read-only")
	w.asAgent(addTodo("over-the-quota")...).OK(t)
	w.server.Exec(t, "ALTER ROLE "+role+" SET default_transaction_read_only = on")
	w.server.operator += "&options=-c%20default_transaction_read_only%3Doff"
	w.execute("rollback")
	w.server.operator = operator
	w.continuesWith(map[string]bool{"over-the-quota": true, "wreck": false}, "file:")
	w.server.Exec(t, "ALTER ROLE "+role+" RESET default_transaction_read_only")
	w.moveToServer()

	t.Log("it refuses the login for good, and a better backup turns up")
	w.asAgent(addTodo("backed-up")...).OK(t)
	backup = w.backUp()
	w.server.Exec(t, "ALTER ROLE "+role+" PASSWORD 'changed'")
	w.execute(append([]string{"rollback"}, acceptServerLost...)...)
	w.expectTodos(map[string]bool{"over-the-quota": true, "backed-up": false})
	w.migrateAsOperator("status").OK(t)
	w.migrateAsOperator("restore", backup, "--yes").OK(t)
	w.continuesWith(map[string]bool{"backed-up": true, "wreck": false}, "file:")
}

func TestADirectHostFollowsFromAServerThatRefusesItsOwner_Slow(t *testing.T) {
	t.Parallel()
	owner := newHostWithTodo(t, "from-before")
	old, replacement := owner.server, newSharedServer(t, "v0")
	owner.moveToServer()
	second := &lostServer{host: newHost(bootstrapped(t, installed.loopx), old)}
	second.execute("adopt", "--to", old.operator)
	second.asAgent(addTodo("backed-up")...).OK(t)
	backup := owner.backUp()
	second.asAgent(addTodo("after-the-backup")...).OK(t)
	todos := map[string]bool{"backed-up": true, "after-the-backup": false}

	old.Exec(t, "ALTER ROLE "+old.Name+"_operator PASSWORD 'changed'")
	owner.execute(append([]string{"restore", backup}, acceptServerLost...)...)
	for _, h := range []*lostServer{owner, second} {
		h.server = replacement
		h.agent = h.connected(replacement.agents, "exec", "--")
	}
	owner.continuesWith(todos, replacement.operator)

	old.Kill()
	second.execute("adopt", "--to", replacement.operator)
	second.expectTodos(todos)
	second.migrateAsOperator("status").OK(t)
	second.asAgent(addTodo("followed")...).OK(t)
	owner.continuesWith(map[string]bool{"followed": true}, "sqlite:")
}

func TestABackupReplacesMarkdownFilesAndTheirLostStore_Slow(t *testing.T) {
	t.Parallel()
	w := &lostServer{host: newHost(bootstrapped(t, earlier("1.2.0")), newSharedServer(t, "v0"))}
	old := func(words ...string) clitest.Result {
		return w.start(w.releaseArgv(earlier("1.2.0"), words...)).WaitJSON()
	}
	w.leased = old("todo", "add", "--role", "agent", "--text", "from-before").OK(t).Str("todo_id")
	migrate := []string{"cutover", "--to", "sqlite:", "--writers-stopped", "--handoff-mode=hard_lease", "--max-stall=5m"}
	w.execute(migrate...)
	ofStore := w.backUp()
	w.execute("rollback")
	epoch, release := w.lease(old, "in-the-files")
	old(release...).OK(t)
	w.epoch = epoch
	ofFiles := w.backUp()

	w.execute(migrate...)
	clitest.Must(t, os.Remove(w.database()))
	says(t, w.migrateAsOperator("status"), "restore FILE")
	w.migrateAsOperator("restore", ofFiles, "--handoff-mode=hard_lease", "--yes").OK(t)
	w.execute("restore", ofStore, "--take", "backup:history")
	w.continuesWith(map[string]bool{"from-before": true}, "file:")
	w.skipsLostEpochs()
}
