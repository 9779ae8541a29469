package commandcheck

import (
	"cmp"
	"context"
	"math"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
)

// Roles are the roles of Todos, in the order of notchecked.ArchiveCommands.
var Roles = []string{"agent", "user"}

// lastArchived names, by role, the sample up to which Todos are to be archived.
var lastArchived = map[string]string{"agent": "done_b", "user": "answered_y"}

// AddArchiveSamples returns a head with the Todos that Archive needs. Their indexes, times and ids are in different
// orders, so that a wrong sort key selects other Todos.
func AddArchiveSamples(projection authority.Canonical, now time.Time) (authority.Canonical, Samples) {
	w := newSampleWriter(projection, now)
	w.addBystanders()
	w.addTodo("done_z", w.finishedAt(9, fields{"index": w.nextIndex()}))
	w.addTodo("done_d", w.finishedAt(1, nil))
	w.addTodo("done_b", w.finishedAt(2, nil))
	w.addTodo("done_c", w.finishedAt(2, nil))
	w.addTodo("done_a", w.finishedAt(3, nil))
	w.addTodo("decided", w.finishedAt(0, fields{
		"index":            w.nextIndex(),
		"role":             "user",
		"task_class":       "user_gate",
		"blocks_agent":     Peer,
		"decision_outcome": "approve",
		"decision_scope": fields{
			"schema_version": "decision_scope_v0",
			"kind":           "direction",
			"granularity":    "goal",
			"scope_key":      w.id("decided"),
		},
	}))
	addAnswered := func(name string, minutes int) {
		todo := fields{"index": w.nextIndex(), "role": "user", "task_class": "user_action", "bound_agent": Peer}
		w.addTodo(name, w.finishedAt(minutes, todo))
	}
	addAnswered("answered_y", 2)
	addAnswered("answered_z", 1)
	addAnswered("answered_x", 3)
	return w.head.Spell(), w.Samples
}

// Archive has LoopX archive finished Todos of each role, under a limit that forces a choice. It also returns, by role,
// the ids of the Todos that remain, in their order.
func (c Copy) Archive(ctx context.Context) (outcomes []Outcome, remaining map[string][]string, err error) {
	r := &runner{Copy: c}
	if r.now, err = c.Load(ctx); err != nil {
		return nil, nil, err
	}
	remaining = map[string][]string{}
	for i, role := range Roles {
		if err := r.archiveRole(ctx, notchecked.ArchiveCommands[i], role); err != nil {
			return nil, nil, err
		}
		for _, todo := range listActive(r.now, role) {
			remaining[role] = append(remaining[role], todo.Text("todo_id"))
		}
	}
	return r.outcomes, remaining, nil
}

// archiveRole runs the command for one role. It must take exactly the finished Todos that exceed the limit, first in
// order first. Standing decisions count towards the limit, but stay.
func (r *runner) archiveRole(ctx context.Context, name, role string) error {
	var finished int
	var movable []string
	for _, todo := range listActive(r.now, role) {
		if todo.Text("status") != "done" {
			continue
		}
		finished++
		if !isStandingDecision(todo) {
			movable = append(movable, todo.Text("todo_id"))
		}
	}
	selected := movable[:slices.Index(movable, r.Samples.id(lastArchived[role]))+1]
	if len(selected) == 0 {
		r.skip(name, Outcome{Unchecked: "the Todos to choose from were gone"})
		return nil
	}
	limit := strconv.Itoa(finished - len(selected))
	_, err := r.run(ctx, command{
		name:   name,
		args:   []string{"todo", "archive-completed", "--role", role, "--max-active-done", limit, "--execute"},
		effect: func(seen observation) effect { return r.archiveEffect(seen, selected) },
	})
	return err
}

func isArchived(h head.Head, id string) bool {
	return h.Todos.Of(id).Text("archive_state") == "archive"
}

func (r *runner) archiveEffect(seen observation, ids []string) effect {
	want := effect{todos: map[string]fields{}}
	if r.IsMarkdown {
		for _, todo := range seen.before.Todos { // the order is compared with that in the stores
			want.todos[todo.TodoID] = fields{"index": anyValue{}}
		}
	}
	for _, id := range ids {
		want.todos[id] = fields{"archive_state": "archive", "updated_at": seen.timeAfter(0)}
		if r.IsMarkdown {
			want.todos[id] = fields{"archive_state": "archive", "index": anyValue{}, "source_section": anyValue{}}
		}
	}
	return want
}

// listActive returns a role's Todos that are not archived: by index, and those without one last; then by the time of
// their completion or last change; then by id.
func listActive(h head.Head, role string) (todos []canonical.Map) {
	for _, record := range h.Todos {
		if todo := canonical.MapOf(record.Text); todo.Text("role") == role && todo.Text("archive_state") == "active" {
			todos = append(todos, todo)
		}
	}
	index := func(todo canonical.Map) int64 {
		if n, has := canonical.Integer(todo["index"]); has && n >= 0 {
			return n
		}
		return math.MaxInt64
	}
	changedAt := func(todo canonical.Map) string { return cmp.Or(todo.Text("completed_at"), todo.Text("updated_at")) }
	slices.SortFunc(todos, func(a, b canonical.Map) int {
		return cmp.Or(
			cmp.Compare(index(a), index(b)),
			cmp.Compare(changedAt(a), changedAt(b)),
			cmp.Compare(a.Text("todo_id"), b.Text("todo_id")),
		)
	})
	return todos
}

// NumberInArchiveOrder returns a store's head as rows whose indexes have the order in which that store archives. That
// can differ from the order in which it lists, while Markdown has one order for both.
func NumberInArchiveOrder(projection authority.Canonical) authority.Canonical {
	h := head.Of(projection)
	indexes := map[string][]byte{}
	for _, role := range Roles {
		for i, todo := range listActive(h, role) {
			indexes[todo.Text("todo_id")] = []byte(strconv.Itoa(i + 1))
		}
	}
	var rows [][]byte
	for _, record := range h.Todos {
		todo := canonical.MapOf(record.Text)
		section := sectionOf(fields{"role": todo.Text("role"), "archive_state": todo.Text("archive_state")})
		todo.SetText("schema_version", head.ItemLegacy)
		todo.SetText("source_section", section)
		if index, isActive := indexes[record.TodoID]; isActive {
			todo["index"] = index
		}
		rows = append(rows, todo.Spell())
	}
	return head.New(h.Members.Text("goal_id"), string(handoffMode(h)), canonical.List(rows...), h.Members["leases"])
}

var (
	scopeKinds = []string{"private_read", "write_scope", "resource", "production", "public_claim", "direction", "other"}
	scopeKey   = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(\*|[a-z0-9][a-z0-9_.:@*/-]{0,95})$`)
	})
)

// isStandingDecision reports whether a finished Todo is a user's decision about a whole Goal or more, which stays in
// force for agents.
func isStandingDecision(todo canonical.Map) bool {
	if todo.Text("role") != "user" || todo.Text("task_class") != "user_gate" || todo.Text("unblocks_todo_id") != "" {
		return false
	}
	scope := canonical.MapOf(todo["decision_scope"])
	isBroad := slices.Contains([]string{"goal", "project", "global"}, scope.Text("granularity"))
	isValid := slices.Contains(scopeKinds, scope.Text("kind")) && scopeKey().MatchString(scope.Text("scope_key"))
	isDecided := slices.Contains([]string{"approve", "reject", "cancel"}, todo.Text("decision_outcome"))
	stopsAgents := string(todo["global_gate"]) == "true" || todo.Text("blocks_agent") != ""
	return isBroad && isValid && isDecided && stopsAgents
}
