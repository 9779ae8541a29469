package parity

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
)

// listEntry is one item of a consumer's list: a Todo id and the fields that the consumer reads.
type listEntry struct {
	id     string
	fields []byte // a JSON object in canonical form
}

// consumerLists are the lists that LoopX's readers derive from a head, by name.
type consumerLists map[string][]listEntry

// The fields that consumers read, for each kind of list.
var (
	todoFields = []string{
		"archive_state", "blocks_agent", "bound_agent", "done", "excluded_agents", "goal_bound",
		"priority", "resume_ready", "resume_when", "role", "status", "task_class", "title",
		"unblocks_todo_id",
	}
	claimFields = []string{"bound_agent", "claimed_by", "excluded_agents"}
	leaseFields = []string{
		"acquire_ttl_seconds", "acquired_at", "expires_at", "idempotency_key", "lease_epoch",
		"owner", "released_at", "status", "version", "write_scopes",
	}
	archiveFields = []string{"completed_at", "status", "superseded_by"}
	gateFields    = []string{
		"blocks_agent", "decision_outcome", "decision_scope", "decision_scope_outcomes",
		"global_gate", "required_decision_scopes", "status", "unblocks_todo_id",
	}
	monitorFields = []string{
		"cadence", "consecutive_no_change", "expires_at", "last_checked_at", "material_change",
		"material_change_generation", "max_no_change_before_replan", "monitor_effect_id",
		"next_due_at", "result_hash", "status", "target_key", "watch_only",
	}
	modelFields = []string{"contract_fields", "records_sha256", "schema_version", "todo_count"}
)

// compareConsumerViews compares what the readers of a Goal see at the head: Todo
// lists by role and status in order of priority, claims, leases, archive, gates,
// monitors, handoff mode, and the read model that goes with them.
func (c *comparison) compareConsumerViews(context.Context) {
	if c.incomplete {
		c.skip(CheckConsumers, "not every arm has a head that can be read")
		return
	}
	seen := make([]consumerLists, len(c.sides))
	names := map[string]bool{}
	for i, s := range c.sides {
		if i > 0 && bytes.Equal(s.head.Projection, c.sides[0].head.Projection) {
			seen[i] = seen[0]
		} else {
			seen[i] = buildConsumerLists(s.head.Projection)
		}
		if seen[i] == nil {
			why := fmt.Sprintf("the head of arm %s has no list of Todos; it is compared by its bytes alone", s.Name)
			c.skip(CheckConsumers, why)
			return
		}
		for name := range seen[i] {
			names[name] = true
		}
		if !s.readModelMatches { // LoopX's stores never check the read model, so this alone is no difference
			note := fmt.Sprintf("%s: the read model of arm %s does not describe its records",
				authority.FindingReadModel, s.Name)
			c.addNote(CheckConsumers, note)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		c.checks[CheckConsumers].Compared++
		c.compareList(name, seen)
	}
}

// compareList compares one list over all arms and reports its first difference.
func (c *comparison) compareList(name string, seen []consumerLists) {
	printed := make([][]byte, len(seen))
	for i := range seen {
		printed[i] = encodeList(seen[i][name])
	}
	left, right := findDifferingPair(printed)
	if left < 0 {
		return
	}
	a, b := seen[left][name], seen[right][name]
	d := Difference{
		Code:   "list_differs",
		Arm:    findOutlier(c.sides, printed),
		Cursor: c.sides[left].head.Cursor,
		Values: map[string]string{
			c.sides[left].Name:  jsondiff.Digest(printed[left]),
			c.sides[right].Name: jsondiff.Digest(printed[right]),
		},
	}
	for i := range max(len(a), len(b)) {
		inBoth := i < len(a) && i < len(b)
		if inBoth && a[i].id == b[i].id && bytes.Equal(a[i].fields, b[i].fields) {
			continue
		}
		d.Field, d.TodoID = locateListDifference(name, i, a, b)
		break
	}
	c.recordDifference(CheckConsumers, d)
}

// locateListDifference returns the JSON path and Todo id of the first difference between two lists at index
// i.
func locateListDifference(name string, i int, a, b []listEntry) (field, todo string) {
	switch {
	case i >= len(a):
		return fmt.Sprintf("%s[%d]", name, i), b[i].id
	case i >= len(b) || a[i].id != b[i].id:
		return fmt.Sprintf("%s[%d]", name, i), a[i].id
	}
	return joinPath(name+"["+jsondiff.Segment(a[i].id)+"]", jsondiff.First(a[i].fields, b[i].fields).Path), a[i].id
}

func encodeList(list []listEntry) []byte {
	out := []byte{'['}
	for _, e := range list {
		out = canonical.AppendString(out, e.id)
		out = append(append(out, ':'), e.fields...)
		out = append(out, ',')
	}
	return append(out, ']')
}

// buildConsumerLists derives the lists from a head. It returns nil if the head has no list of Todos.
func buildConsumerLists(head []byte) consumerLists {
	m := canonical.MapOf(head)
	if canonical.Kind(m["todos"]) != canonical.Array {
		return nil
	}
	seen := consumerLists{
		"handoff_mode":    {{fields: m.Pick("handoff_mode").Spell()}},
		"todo_read_model": {{fields: canonical.MapOf(m["todo_read_model"]).Pick(modelFields...).Spell()}},
	}
	for _, todo := range sortTodos(m["todos"]) {
		seen.addTodo(todo)
	}
	for lease := range canonical.Elements(m["leases"]) {
		seen.add("leases", canonical.MapOf(lease), leaseFields)
	}
	return seen
}

func (l consumerLists) add(name string, record canonical.Map, fields []string) {
	l[name] = append(l[name], listEntry{record.Text("todo_id"), record.Pick(fields...).Spell()})
}

// addTodo adds a Todo to every list that it belongs to.
func (l consumerLists) addTodo(todo canonical.Map) {
	if todo.Text("archive_state") == "archive" {
		l.add("archive", todo, archiveFields)
	} else {
		l.add("todos:"+jsondiff.Segment(todo.Text("role"))+":"+jsondiff.Segment(todo.Text("status")), todo, todoFields)
	}
	if todo["claimed_by"] != nil {
		l.add("claims", todo, claimFields)
	}
	class := todo.Text("task_class")
	hasGateClass := class == "user_gate" || class == "blocker"
	if hasGateClass || string(todo["global_gate"]) == "true" || todo["decision_scope"] != nil {
		l.add("gates", todo, gateFields)
	}
	if class == "continuous_monitor" || todo["target_key"] != nil || todo["cadence"] != nil {
		l.add("monitors", todo, monitorFields)
	}
}

// sortTodos returns the Todos in display order: by priority, then by index, then by the code points of the
// id.
func sortTodos(todos []byte) []canonical.Map {
	var all []canonical.Map
	for todo := range canonical.Elements(todos) {
		all = append(all, canonical.MapOf(todo))
	}
	slices.SortStableFunc(all, func(a, b canonical.Map) int {
		return cmp.Or(
			cmp.Compare(priorityRank(a.Text("priority")), priorityRank(b.Text("priority"))),
			cmp.Compare(todoIndex(a), todoIndex(b)),
			canonical.CompareKeys(a.Text("todo_id"), b.Text("todo_id")))
	})
	return all
}

// priorityRank orders priorities as LoopX does: P0 to P4 by their digit, even if more text follows, and
// everything else last.
func priorityRank(priority string) int {
	if len(priority) >= 2 && priority[0] == 'P' && priority[1] >= '0' && priority[1] <= '4' {
		return int(priority[1] - '0')
	}
	return 50
}

func todoIndex(todo canonical.Map) int {
	n, err := strconv.Atoi(string(todo["index"]))
	if err != nil {
		return math.MaxInt
	}
	return n
}
