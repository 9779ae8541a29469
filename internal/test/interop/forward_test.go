//go:build interop && linux

package interop

import (
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

const (
	goalV0 = "goal-file-v0"
	goalV1 = "goal-file-v1"
)

// upgraded is a Goal whose physical format LoopX has upgraded.
func upgraded(t *testing.T, name string) goal {
	t.Helper()
	g := newGoal(t, name)
	g.upgrade()
	return g
}

func (g goal) upgrade() {
	g.t.Helper()
	if a := runLoopX(g.t, g.loopxArgv("authority-archive", "upgrade", "--execute")).OK(g.t); a.Str("status") != "upgraded" {
		g.t.Fatalf("LoopX's upgrade\n%s", a)
	}
}

// TestInteropForward promotes a Goal and has LoopX go on with it. A v0 Goal cannot be
// read by LoopX 2.1.1 as it is: there a twin, which LoopX upgraded, says what was in it.
func TestInteropForward(t *testing.T) { testForward(t, "v1") }

func TestInteropForward_Slow(t *testing.T) { testForward(t, "v0") }

func testForward(t *testing.T, format string) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		goal  func(*testing.T) goal
		twin  func(*testing.T) goal
		reads bool // LoopX reads the Goal before it is promoted
	}{
		{"v1", func(t *testing.T) goal { return newGoal(t, goalV1) }, nil, true},
		{"v0, upgraded by LoopX", func(t *testing.T) goal { return upgraded(t, goalV0) }, nil, true},
		{"v0, as it is", func(t *testing.T) goal { return newGoal(t, goalV0) }, func(t *testing.T) goal { return upgraded(t, goalV0) }, false},
	} {
		if !strings.HasPrefix(c.name, format) {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			g := c.goal(t)
			before := g
			if !c.reads {
				g.list().WantRefusal(t, 1, "provider_protocol_violation")
				before = c.twin(t)
			}
			list, history := before.list(), before.export()
			readBy(t, list, "file_v0")
			g.forwardProved()
			after := g.list()
			readBy(t, after, "sqlite_v0")
			sameList(t, list, after)
			g.fixtureReceipts(goalV0, 1, 116, 231)
			history.begins(t, g.export())
			g.matches(history, "")
			g.worksOn(after)
			g.matches(history, allowNewerHead)
			history.begins(t, g.export())
			g.verifyAll("sqlite:")
		})
	}
}

// forwardProved is forward with LoopX's answers to the frozen Goal in between.
func (g goal) forwardProved() {
	g.t.Helper()
	frozen := g.previewAndExecute("freeze", "--to", "sqlite:")
	if probe := frozen.Str("facts", "result", "probe"); probe != "loopx: local_authority_selector_invalid" {
		g.t.Errorf("freeze was proved by %q", probe)
	}
	g.refusesAll("local_authority_selector_invalid")
	for _, step := range []string{"import", "compare", "promote"} {
		g.previewAndExecute(step)
	}
	probes, _ := g.migrate("status").OK(g.t).At("facts", "migration", "fence", "probes").([]any)
	if len(probes) != 1 {
		g.t.Fatalf("the record holds the probes %v, want one", probes)
	}
	probe := clitest.Result{Fields: probes[0].(map[string]any)}
	if probe.Str("by") != "loopx" || probe.Str("answer") != "local_authority_selector_invalid" || probe.At("refused") != true {
		g.t.Errorf("the record of the fence's proof: %v", probe.Fields)
	}
}

// refusesAll fails unless LoopX refuses every read and write for one reason, and
// changes no byte by it.
func (g goal) refusesAll(reason string) {
	g.t.Helper()
	tree := fixture.TreeHash(g.t, g.root)
	for _, a := range []clitest.Result{
		g.list(), g.receipt("turn-0003"), g.loopx("task-lease", "inspect", "--todo-id", "todo_0043"),
		g.add("refused"), g.acquire("todo_0043"),
		g.loopx("todo", "complete", "--todo-id", "todo_0043", "--agent-id", "agent-north", "--evidence", "none", "--no-follow-up"),
	} {
		a.WantRefusal(g.t, 1, reason)
		if a.At("legacy_fallback_used") == true {
			g.t.Errorf("%q fell back: %s", a.Argv, a.Text)
		}
	}
	fixture.Unchanged(g.t, g.root, tree)
}

// worksOn uses every verb that writes, on Todos of the list that nobody has.
func (g goal) worksOn(list clitest.Result) {
	g.t.Helper()
	free := freeTodos(g.t, list)
	g.leases(free[0])
	g.completes(free[1])
	g.addsOnce("after-promotion")
	// From 2.3, a completion also archives older Todos, so only those that are not done are counted.
	if got, before := countUnfinished(g.t, g.list().OK(g.t)), countUnfinished(g.t, list); got != before {
		g.t.Errorf("%d unfinished Todos after one of %d was completed and one added", got, before)
	}
}

func countUnfinished(t testing.TB, list clitest.Result) (n int) {
	t.Helper()
	todos := todosOf(t, list)
	for id := range todos {
		if (clitest.Result{Fields: todos}).Str(id, "status") != "done" {
			n++
		}
	}
	return n
}

// leases takes a lease, renews it and gives it back.
func (g goal) leases(todo string) {
	g.t.Helper()
	g.acquire(todo).OK(g.t)
	g.lease("renew", todo, g.version(todo)).OK(g.t)
	g.lease("release", todo, g.version(todo)).OK(g.t)
	if a := g.loopx("task-lease", "inspect", "--todo-id", todo).OK(g.t); a.At("active") != false {
		g.t.Errorf("the lease is released and LoopX says %s", a.Text)
	}
}

// version is the version of the lease a Todo has.
func (g goal) version(todo string) string {
	g.t.Helper()
	a := g.loopx("task-lease", "inspect", "--todo-id", todo).OK(g.t)
	version, held := a.At("lease", "version").(float64)
	if !held {
		g.t.Fatalf("%s has no lease\n%s", todo, a)
	}
	return strconv.Itoa(int(version))
}

// completes claims a Todo, which takes its lease, and completes it.
func (g goal) completes(todo string) {
	g.t.Helper()
	g.loopx("todo", "claim", "--todo-id", todo, "--claimed-by", "agent-south", "--agent-id", "agent-south",
		"--task-lease-idempotency-key", "claim-of-"+todo).OK(g.t)
	g.loopx("todo", "complete", "--todo-id", todo, "--agent-id", "agent-south", "--evidence", "it was done", "--no-follow-up",
		"--task-lease-idempotency-key", "claim-of-"+todo, "--task-lease-expected-version", g.version(todo)).OK(g.t)
}

// addsOnce adds a Todo under an operation id, and finds the same receipt wherever it
// is asked for again.
func (g goal) addsOnce(operation string) clitest.Result {
	g.t.Helper()
	added := g.add(operation).OK(g.t)
	if added.Str("status") != "applied" {
		g.t.Fatalf("todo add: %s", added.Text)
	}
	g.replays(added)
	other := g.loopx("todo", "add", "--role", "agent", "--text", "[P2] Other work", "--task-class", "advancement_task", "--operation-id", operation)
	other.WantRefusal(g.t, 1, "coordination_operation_identity_mismatch")
	return added
}

// replays offers an operation of addsOnce again and fails unless LoopX answers with
// the receipt and cursor it gave first.
func (g goal) replays(first clitest.Result) {
	g.t.Helper()
	operation := first.Str("operation_id")
	again := g.add(operation).OK(g.t)
	if again.Str("status") != "replayed" || again.At("changed") == true {
		g.t.Errorf("%s again\n%s", operation, again)
	}
	stored := g.receipt(operation).OK(g.t)
	receipts, _ := stored.At("receipts").([]any)
	if len(receipts) != 1 || !reflect.DeepEqual(receipts[0], first.At("original_receipt")) ||
		!reflect.DeepEqual(again.At("original_receipt"), first.At("original_receipt")) {
		g.t.Errorf("%s was answered %v, again %v, and by receipt %v", operation, first.At("original_receipt"), again.At("original_receipt"), receipts)
	}
	if first.Str("cursor") != again.Str("cursor") || first.Str("cursor") != stored.Str("cursor") {
		g.t.Errorf("%s stands at cursor %s, again %s, by receipt %s", operation, first.Str("cursor"), again.Str("cursor"), stored.Str("cursor"))
	}
}

// freeTodos are open Todos of agents without a claim.
func freeTodos(t testing.TB, list clitest.Result) []string {
	t.Helper()
	var free []string
	todos, _ := list.At("todos").([]any)
	for _, todo := range todos {
		a := clitest.Result{Fields: todo.(map[string]any)}
		if a.Str("status") == "open" && a.Str("role") == "agent" && a.Str("claimed_by") == "" {
			free = append(free, a.Str("todo_id"))
		}
	}
	if len(free) < 2 {
		t.Fatalf("%d free Todos", len(free))
	}
	return free
}

// TestInteropWritten_Slow reads a journal that LoopX itself has written a while.
func TestInteropWritten_Slow(t *testing.T) {
	t.Parallel()
	g := newGoal(t, goalV1)
	g.worksOn(g.list())
	history, list := g.export(), g.list()
	row, seen := g.authority()
	stores, _ := seen.OK(t).At("facts", "stores").([]any)
	if row != "fence engaged, no selector, a journal" || len(stores) != 1 {
		t.Fatalf("inspect: %q, %s", row, seen.Text)
	}
	journal := clitest.Result{Fields: stores[0].(map[string]any)}
	if journal.At("verified") != true || journal.Str("cursor") != list.Str("authority_read", "cursor") ||
		journal.Str("provider_revision") != list.Str("authority_read", "provider_revision") || journal.Str("format") != "file-v1" {
		t.Errorf("inspect reads %v, LoopX %v", journal.Fields, list.At("authority_read"))
	}
	g.migrate("verify", "file:").OK(t)
	g.previewAndExecute("cutover", "--to", "sqlite:", "--max-stall", "2m")
	sameList(t, list, g.list())
	history.begins(t, g.export())
	g.matches(history, "")
	g.verifyAll("sqlite:")
	if _, err := os.Stat(g.journal()); !os.IsNotExist(err) {
		t.Errorf("the journal is still at LoopX's place: %v", err)
	}
}
