//go:build interop && linux

package interop

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// filesGoal is a Goal in the legacy files: LoopX 0.5.1's small one under the Goal id and
// the agents of the other fixtures, in hard_lease mode, without the traces of 0.5.1.
type filesGoal struct {
	goal
	accepted []string // what every command back has to accept
}

func newFilesGoal(t *testing.T) *filesGoal {
	t.Helper()
	g := newGoal(t, filepath.Join("legacy", "small"))
	for _, parent := range []string{"project/.codex/goals", "runtime/goals"} {
		clitest.Must(t, os.Rename(filepath.Join(g.root, parent, "demo-small"), filepath.Join(g.root, parent, goalID)))
	}
	f := &filesGoal{goal: g}
	renamed := strings.NewReplacer("demo-small", goalID, "alice", "agent-north", "bob", "agent-south",
		"adapter_id: demo-small\n", "adapter_id: "+goalID+"\nhandoff_mode: hard_lease\n")
	for _, path := range []string{g.registry(), f.state(), filepath.Join(g.runtime(), "registry.global.json"), f.leaseFile("todo_fce99541009e")} {
		f.put(path, renamed.Replace(f.read(path)))
	}
	f.put(f.state(), strings.Replace(f.read(f.state()), "adapter_id: harbour-crane\n", "adapter_id: harbour-crane\nhandoff_mode: hard_lease\n", 1))
	f.edit(f.leaseFile("todo_fce99541009e"), `"status": "active"`, `"status": "released"`)
	clitest.Must(t, os.Remove(f.state()+".lock"))
	clitest.Must(t, os.Remove(f.leaseFile(".task-leases.lock")))
	for _, hold := range []string{"receipts_not_replayable", "legacy_read_only_in_loopx_2_1"} {
		f.accepted = append(f.accepted, "--accept", hold+":"+goalID)
	}
	return f
}

func (f *filesGoal) state() string {
	return filepath.Join(f.root, "project", ".codex", "goals", goalID, "ACTIVE_GOAL_STATE.md")
}

func (f *filesGoal) leaseFile(id string) string {
	if !strings.HasPrefix(id, ".") {
		id += ".json"
	}
	return filepath.Join(f.runtime(), "goals", goalID, "task-leases", id)
}

func (f *filesGoal) read(path string) string {
	f.t.Helper()
	text, err := os.ReadFile(path)
	clitest.Must(f.t, err)
	return string(text)
}

func (f *filesGoal) put(path, text string) {
	f.t.Helper()
	clitest.Must(f.t, os.WriteFile(path, []byte(text), 0o600))
}

func (f *filesGoal) edit(path, from, to string) {
	f.t.Helper()
	text := f.read(path)
	if strings.Count(text, from) != 1 {
		f.t.Fatalf("%s has not one %q", filepath.Base(path), from)
	}
	f.put(path, strings.Replace(text, from, to, 1))
}

// prose are the lines of the state file that are neither Todo nor metadata, nor what a
// display adds to its sections, blank ones left out.
func (f *filesGoal) prose() []string {
	f.t.Helper()
	var prose []string
	for line := range strings.Lines(f.read(f.state())) {
		machine := strings.TrimSpace(line) == "" || strings.HasPrefix(line, "- [") || strings.HasPrefix(strings.TrimSpace(line), "<!-- loopx:todo") || strings.HasPrefix(line, "updated_at:")
		if !machine {
			prose = append(prose, line)
		}
	}
	return prose
}

// filesFields are those of a listed Todo in which files and store differ: its place, what
// Markdown has no room for, and what LoopX derives (docs/reference/legacy-format.md).
var filesFields = []string{"index", "source_section", "schema_version", "created_by", "completion_result", "handoff_note",
	"resume_condition", "resume_ready", "content_revision", "review_materials"}

// todos are the listed Todos by id, without the fields in which files and store differ.
func todosOf(t testing.TB, list clitest.Result) map[string]any {
	t.Helper()
	found := map[string]any{}
	todos, _ := list.OK(t).At("todos").([]any)
	for _, todo := range todos {
		fields := maps.Clone(todo.(map[string]any))
		for _, name := range filesFields {
			delete(fields, name)
		}
		maps.DeleteFunc(fields, func(_ string, value any) bool { return value == nil || reflect.DeepEqual(value, []any{}) })
		found[fields["todo_id"].(string)] = fields
	}
	return found
}

// sameTodos fails unless LoopX listed the same Todos twice, field by field.
func sameTodos(t testing.TB, before, after clitest.Result) {
	t.Helper()
	b, a := todosOf(t, before), todosOf(t, after)
	for _, id := range slices.Sorted(maps.Keys(b)) {
		if !reflect.DeepEqual(b[id], a[id]) {
			t.Errorf("%s was listed as\n%v, is\n%v", id, b[id], a[id])
		}
	}
	if len(a) != len(b) {
		t.Errorf("%d Todos were listed, %d are", len(b), len(a))
	}
}

// readsFiles fails unless LoopX reads the legacy files.
func (f *filesGoal) readsFiles() clitest.Result {
	f.t.Helper()
	list := f.list().OK(f.t)
	if list.Str("source") != "markdown_active_state" || list.Str("authority_read", "cursor") != "" {
		f.t.Errorf("LoopX does not read the files\n%s", list)
	}
	return list
}

func (f *filesGoal) into(target string, accepted ...string) {
	f.t.Helper()
	frozen := f.previewAndExecute(append([]string{"freeze", "--to", target, "--writers-stopped"}, accepted...)...)
	if probe := frozen.Str("facts", "result", "probe"); !strings.HasPrefix(probe, "loopx: ") {
		f.t.Errorf("freeze was proved by %q", probe)
	}
	for _, step := range []string{"import", "compare", "promote"} {
		f.previewAndExecute(step)
	}
}

func (f *filesGoal) back() {
	f.t.Helper()
	f.previewAndExecute(append(append([]string{"rollback"}, f.accepted...), "--owner", "ops", "--reason", "known")...)
}

// TestInteropFilesThereAndBack_Slow takes a Goal out of its files, has LoopX work on it, brings
// it back, and takes it there again: LoopX reads the files as exactly the head, prose keeps
// its bytes, and what was answered once is answered again.
func TestInteropFilesThereAndBack_Slow(t *testing.T) {
	t.Parallel()
	for target, authority := range map[string]string{"sqlite:": "sqlite_v0", "file:": "file_v0"} {
		t.Run(authority, func(t *testing.T) {
			t.Parallel()
			newFilesGoal(t).thereAndBack(target, authority)
		})
	}
}

func (f *filesGoal) thereAndBack(target, authority string) {
	f.t.Helper()
	before, prose := f.readsFiles(), f.prose()
	f.add("too-early").WantRefusal(f.t, 1, "canonical_authority_required")
	f.into(target)
	list := f.list()
	readBy(f.t, list, authority)
	sameTodos(f.t, before, list)
	f.worksOnFiles()
	first := f.addsOnce("on-the-target")
	for i := range 4 {
		f.add(fmt.Sprintf("more-%d", i)).OK(f.t)
	}
	list, history, epoch := f.list(), f.export(), f.epoch("todo_fce99541009e")
	f.verifyAll(target)

	f.back()
	if got := f.epoch("todo_fce99541009e"); got != epoch {
		f.t.Errorf("the epoch of a lease was %v and is %v in the files", epoch, got)
	}
	sameTodos(f.t, list, f.readsFiles())
	if got := f.prose(); !slices.Equal(got, prose) {
		f.t.Errorf("the prose is now %q, was %q", got, prose)
	}
	f.add("too-late").WantRefusal(f.t, 1, "canonical_authority_required")
	f.migrate("status").OK(f.t)
	f.migrate("inspect").OK(f.t)

	old := f.loopxArgv("todo", "add", "--goal-id", goalID, "--role", "agent", "--text", "[P2] Added by 0.5.2", "--task-class", "advancement_task")
	old[0] = earlier("0.5.2")
	testHost(f.t).RunJSON(old...).OK(f.t)
	f.endsLease("todo_fce99541009e")
	between := f.readsFiles()
	if got, want := len(todosOf(f.t, between)), len(todosOf(f.t, list))+1; got != want {
		f.t.Errorf("LoopX 2.1.1 lists %d Todos after 0.5.2 added one, want %d", got, want)
	}

	f.into(target, "--accept", "loopx_0_5_1_seen:"+goalID, "--owner", "ops", "--reason", "stopped")
	history.begins(f.t, f.export())
	sameTodos(f.t, between, f.list())
	if got, want := len(f.export().transactions), len(history.transactions)+1; got != want {
		f.t.Errorf("%d transactions, want the old ones and one for the time between: %d", got, want)
	}
	f.replays(first)
	f.loopx("task-lease", "acquire", "--todo-id", "todo_fce99541009e", "--owner", "agent-north", "--idempotency-key", "second-time",
		"--ttl-seconds", "600", "--write-scope", "interop/second-time/**").OK(f.t)
	if got := f.epoch("todo_fce99541009e"); got <= epoch {
		f.t.Errorf("the epoch of a lease was %v before the way back, and is %v after the next one taken", epoch, got)
	}
	f.addsOnce("second-time")
	f.verifyAll(target)
}

// endsLease has LoopX 0.5.1 take a lease and give it back: it removes the file, and with it the epoch.
func (f *filesGoal) endsLease(todo string) {
	f.t.Helper()
	for _, words := range [][]string{{"acquire", "--ttl-seconds", "600", "--write-scope", "interop/by-0.5.1/**"}, {"release"}} {
		line := f.loopxArgv(append([]string{"task-lease", words[0], "--goal-id", goalID, "--todo-id", todo, "--owner", "agent-north",
			"--idempotency-key", "by-0.5.1"}, words[1:]...)...)
		line[0] = earlier("0.5.1")
		testHost(f.t).RunJSON(line...).OK(f.t)
	}
	if _, err := os.Stat(f.leaseFile(todo)); !os.IsNotExist(err) {
		f.t.Errorf("the file of a lease that ended: %v", err)
	}
}

// epoch is the epoch of the lease that a Todo had last.
func (f *filesGoal) epoch(todo string) float64 {
	f.t.Helper()
	epoch, _ := f.loopx("task-lease", "inspect", "--todo-id", todo).OK(f.t).At("lease", "lease_epoch").(float64)
	return epoch
}

// worksOnFiles uses every verb that writes, on Todos that the files had.
func (f *filesGoal) worksOnFiles() {
	f.t.Helper()
	f.leases("todo_fce99541009e")
	f.loopx("todo", "update", "--todo-id", "todo_cb537be46f07", "--agent-id", "agent-north", "--note", "50% | a=b <c>").OK(f.t)
	f.add("to-complete").OK(f.t)
	f.completes(f.todoOf("to-complete"))
}

// todoOf is the id of the Todo that an operation of add made.
func (f *filesGoal) todoOf(operation string) string {
	f.t.Helper()
	for id, todo := range todosOf(f.t, f.list()) {
		if text, _ := todo.(map[string]any)["text"].(string); strings.HasSuffix(text, "Work for "+operation) {
			return id
		}
	}
	f.t.Fatalf("no Todo of %s", operation)
	return ""
}

// TestInteropFilesReleasesRaceTheFreeze: what LoopX 2.1.1 still writes to a Goal in files
// is the release of a lease. Each one that it was told of is in the import, and every
// other one was refused.
func TestInteropFilesReleasesRaceTheFreeze(t *testing.T) {
	t.Parallel()
	f := newFilesGoal(t)
	todos := []string{"todo_eceaa0620298", "todo_ea9f53d270de", "todo_cb537be46f07", "todo_846ffcda7abf", "todo_f8fd110dbe71"}
	for _, id := range todos {
		lease := strings.NewReplacer("todo_fce99541009e", id, `"released"`, `"active"`, "2026-12-01T15:47:19Z", "2026-11-30T15:48:19Z").Replace(f.read(f.leaseFile("todo_fce99541009e")))
		f.put(f.leaseFile(id), lease)
	}
	held := todos[len(todos)-1]
	release := func(id string) clitest.Result {
		return f.loopx("task-lease", "release", "--todo-id", id, "--owner", "agent-north", "--idempotency-key", "small-run-1", "--expected-version", "1")
	}
	answers := map[string]clitest.Result{}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for _, id := range todos[:len(todos)-1] {
			answers[id] = release(id)
		}
	}()
	f.freezeUnderFire(todos)
	<-ended
	answers[held] = release(held)
	for _, step := range []string{"import", "compare", "promote"} {
		f.previewAndExecute(step)
	}
	released := 0
	for _, id := range todos {
		a := f.loopx("task-lease", "inspect", "--todo-id", id).OK(t)
		status, done := a.Str("lease", "status"), answers[id].Exit == 0
		if done != (status == "released") || !done && status != "active" {
			t.Errorf("the release of %s ended with %d, and the store has it as %q: %s", id, answers[id].Exit, status, answers[id].Text)
		}
		if done {
			released++
		}
	}
	if answers[held].Exit == 0 {
		t.Errorf("a release behind the fence was done: %s", answers[held].Text)
	}
	t.Logf("%d releases were done, %d refused", released, len(todos)-released)
}

// freezeUnderFire freezes, as often as it takes: while leases are released the plan
// changes, and the freeze says so.
func (f *filesGoal) freezeUnderFire(todos []string) {
	f.t.Helper()
	for range 60 {
		words := []string{"freeze", "--to", "sqlite:", "--writers-stopped", "--owner", "ops", "--reason", "expired"}
		for _, id := range todos {
			if strings.Contains(f.read(f.leaseFile(id)), `"active"`) {
				words = append(words, "--accept", "lease_expired_still_active:"+id)
			}
		}
		a := f.migrate(words...)
		list, _ := a.At("next", "argv").([]any)
		if a.Exit == 0 && len(list) > 0 {
			var argv []string
			for _, word := range list {
				argv = append(argv, word.(string))
			}
			a = testHost(f.t).RunJSON(argv...)
		}
		switch {
		case a.Exit == 0:
			return
		case a.Exit != 2 && a.Exit != 3 && a.Exit != 5 && a.Exit != 7:
			f.t.Fatalf("the freeze ended with %d\n%s", a.Exit, a)
		}
	}
	f.t.Fatal("no freeze went through")
}
