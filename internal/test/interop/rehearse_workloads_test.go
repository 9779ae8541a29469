//go:build interop && linux

package interop

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/workloadtest"
)

// LoopX 1.2.0 does to a Goal what a workload did to the rehearsal's Markdown arm, and then lists both. A long run has
// 20 seeds.
func TestMarkdownArmHasTheTodosThatLoopXWrites(t *testing.T) {
	t.Parallel()
	for seed := 1; seed <= fixture.Scale(1, 20); seed++ {
		t.Run(fmt.Sprint("seed_", seed), func(t *testing.T) {
			twin := newMarkdownTwin(t)
			workload := workloadtest.Generate(seed, slices.Sorted(maps.Keys(twin.ids)))
			t.Cleanup(func() {
				if t.Failed() {
					t.Log(workload)
				}
			})
			armState, applied := twin.rehearse(workload)

			twin.ask("handoff-mode", "set", "--mode", "soft_claim").OK(t) // leases are not compared
			twin.repeat(workload, applied)
			want := twin.listByWorkloadID()
			twin.writeState(armState)

			got := keepComparedFields(twin.listTodos())
			for id := range want {
				if want[id]["note"] == "superseded" { // LoopX's command adds it, and supersede_todo does not
					delete(want[id], "note")
					delete(got[id], "note")
				}
			}
			assert.Equal(t, want, got)
		})
	}
}

// LoopX 1.2.0 cannot open a new journal, and knows fewer fields of a Todo than later releases.
func TestRehearsalAddsAJournalThatLoopXCannotOpen(t *testing.T) {
	t.Parallel()
	d := newInstalledGoal(t, "1.2.0")

	a := d.migrate("rehearse", "--operations=1", "--no-loopx-check").OK(t)

	assert.Equal(t, []any{"sqlite"}, a.At("facts", "rehearsal", "plan", "target_kinds"))
	assert.Contains(t, a.Text, `"added": true`)
}

// markdownTwin is a Goal on which LoopX's commands repeat the operations of a workload.
type markdownTwin struct {
	*installedGoal
	twinState
	statePath string
}

type twinState struct {
	file     []byte
	ids      map[string]string // LoopX's id for each Todo of the workload
	archived []string          // LoopX cannot archive a chosen Todo, so these are only left out
}

func newMarkdownTwin(t *testing.T) *markdownTwin {
	m := &markdownTwin{installedGoal: newInstalledGoal(t, "1.2.0")}
	agents := []string{"configure-goal", "--execute"}
	for _, agent := range workloadtest.Agents {
		agents = append(agents, "--registered-agent", agent)
	}
	m.ask(agents...).OK(t)
	m.ask("todo", "add", "--role", "agent", "--text", "Watch the tide").OK(t)
	m.ids = map[string]string{}
	for id := range m.listTodos() {
		m.ids[id] = id
	}
	m.statePath = m.findOne(filepath.Join(m.root, "project", ".*", "goals", goalID, "ACTIVE_GOAL_STATE.md"))
	return m
}

func (m *markdownTwin) findOne(pattern string) string {
	found, err := filepath.Glob(pattern)
	require.NoError(m.t, err)
	require.Len(m.t, found, 1, pattern)
	return found[0]
}

func (m *markdownTwin) read(path string) []byte {
	text, err := os.ReadFile(path)
	require.NoError(m.t, err)
	return text
}

func (m *markdownTwin) writeState(text []byte) {
	require.NoError(m.t, os.WriteFile(m.statePath, text, 0o600))
}

// rehearse returns the Markdown arm's state file, and the ids of the operations that were applied.
func (m *markdownTwin) rehearse(workload workloadtest.Workload) (state []byte, applied map[string]bool) {
	dir := m.t.TempDir()
	file := filepath.Join(dir, "workload.jsonl")
	require.NoError(m.t, os.WriteFile(file, []byte(workload.String()), 0o600))
	m.migrate("--loopx=none", "rehearse", "--workload", file, "--keep", "--work-dir", dir).OK(m.t)
	history := m.read(m.findOne(filepath.Join(dir, "*", "sqlite", "*", "*", "*", "*", "retained", "*", "*.archive.jsonl")))
	applied = map[string]bool{}
	for _, match := range regexp.MustCompile(`"operation_id":"(w-\d+)"`).FindAllSubmatch(history, -1) {
		applied[string(match[1])] = true
	}
	require.NotEmpty(m.t, applied)
	return m.read(m.findOne(filepath.Join(dir, "*", "legacy", "project", "*.md"))), applied
}

func (m *markdownTwin) repeat(workload workloadtest.Workload, applied map[string]bool) {
	var atCursor []twinState
	remember := func() {
		atCursor = append(atCursor, twinState{m.read(m.statePath), maps.Clone(m.ids), slices.Clone(m.archived)})
	}
	remember()
	for _, o := range workload.Operations {
		if !applied[o.ID] {
			continue
		}
		if o.Verb == "commit_again" {
			then := atCursor[o.Cursor-1]
			m.twinState = twinState{then.file, maps.Clone(then.ids), slices.Clone(then.archived)}
			m.writeState(then.file)
		} else {
			m.apply(o)
		}
		remember()
	}
}

func (m *markdownTwin) apply(o workloadtest.Operation) {
	switch o.Verb {
	case "create_todo":
		m.ids[o.TodoID] = m.add(o.With.Set)
	case "update_todo":
		flags := flagsOf(o.With.Set)
		for _, field := range o.With.Clear {
			flags = append(flags, "--clear-"+field)
		}
		m.change("update", o.TodoID, flags...)
	case "claim_work", "reclaim_work":
		m.transfer(o.TodoID, o.Agent)
	case "release_work", "override_claim":
		m.transfer(o.TodoID, o.With.NewOwner)
	case "complete_work":
		m.complete(o)
	case "supersede_todo":
		m.change("supersede", o.TodoID)
	case "archive_todo":
		m.archived = append(m.archived, o.TodoID)
	}
}

func (m *markdownTwin) add(fields map[string]any) (id string) {
	return m.ask(append([]string{"todo", "add"}, flagsOf(fields)...)...).OK(m.t).Str("todo_id")
}

// change runs a command on a Todo as the agent that has claimed it.
func (m *markdownTwin) change(verb, todo string, flags ...string) {
	agent := cmp.Or(m.claimant(todo), "owner")
	m.ask(append([]string{"todo", verb, "--todo-id", m.ids[todo], "--agent-id", agent}, flags...)...).OK(m.t)
}

func (m *markdownTwin) claimant(todo string) string {
	return m.writtenValue(todo, "claimed_by")
}

// writtenValue returns the value of a key in a Todo's metadata line, or "".
func (m *markdownTwin) writtenValue(todo, key string) string {
	token := regexp.MustCompile(`<!-- loopx:todo todo_id=` + m.ids[todo] + `\b.* ` + key + `=(\S+)`)
	if match := token.FindSubmatch(m.read(m.statePath)); match != nil {
		return string(match[1])
	}
	return ""
}

func (m *markdownTwin) transfer(todo, to string) {
	if m.claimant(todo) != "" {
		m.change("update", todo, "--clear-claim")
	}
	if to != "" {
		m.ask("todo", "claim", "--todo-id", m.ids[todo], "--claimed-by", to, "--agent-id", to).OK(m.t)
	}
}

// complete adds a successor as a copy of its parent, which is what the workload's command means by one.
func (m *markdownTwin) complete(o workloadtest.Operation) {
	flags := []string{"--evidence", "Done"}
	if o.With.NoFollowup {
		flags = append(flags, "--no-follow-up")
	}
	m.change("complete", o.TodoID, flags...)
	for _, successor := range o.With.Successors {
		parent := m.listTodos()[m.ids[o.TodoID]]
		fields := map[string]any{}
		for _, field := range inheritedFields {
			if parent[field] != nil {
				fields[field] = parent[field]
			}
		}
		if m.writtenValue(o.TodoID, "task_class") == "" {
			delete(fields, "task_class")
		}
		m.ids[successor] = m.add(fields)
	}
}

var (
	inheritedFields = []string{"role", "text", "task_class", "action_kind", "task_domain", "continuation_policy",
		"required_write_scopes", "required_capabilities", "target_capabilities"}
	comparedFields = append([]string{"priority", "title", "status", "done", "claimed_by", "note", "reason", "goal_bound",
		"no_followup"}, inheritedFields...)
	flagOfField = map[string]string{
		"task_class":            "task-class",
		"action_kind":           "action-kind",
		"task_domain":           "task-domain",
		"continuation_policy":   "continuation-policy",
		"goal_bound":            "goal-bound",
		"required_write_scopes": "required-write-scope",
		"required_capabilities": "required-capability",
		"target_capabilities":   "target-capability",
	}
)

func flagsOf(fields map[string]any) (flags []string) {
	for field, value := range fields {
		flag := "--" + cmp.Or(flagOfField[field], field)
		switch v := value.(type) {
		case bool:
			flags = append(flags, flag)
		case string:
			flags = append(flags, flag+"="+v)
		case []any:
			for _, item := range v {
				flags = append(flags, fmt.Sprint(flag, "=", item))
			}
		}
	}
	return flags
}

type todosByID map[string]map[string]any

func (m *markdownTwin) listTodos() todosByID {
	todos := todosByID{}
	listed, _ := m.ask("todo", "list").OK(m.t).At("todos").([]any)
	for _, item := range listed {
		todo, _ := item.(map[string]any)
		todos[fmt.Sprint(todo["todo_id"])] = todo
	}
	return todos
}

func (m *markdownTwin) listByWorkloadID() todosByID {
	listed := m.listTodos()
	require.Len(m.t, listed, len(m.ids), "LoopX has other Todos than the workload made")
	todos := todosByID{}
	for id, own := range m.ids {
		if !slices.Contains(m.archived, id) {
			todos[id] = listed[own]
		}
	}
	return keepComparedFields(todos)
}

// keepComparedFields drops the fields that hold ids, times and positions.
func keepComparedFields(todos todosByID) todosByID {
	for _, todo := range todos {
		maps.DeleteFunc(todo, func(field string, _ any) bool { return !slices.Contains(comparedFields, field) })
	}
	return todos
}
