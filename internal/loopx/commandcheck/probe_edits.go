package commandcheck

import (
	"bytes"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
)

// The samples of a request.
const (
	probed    = "probed"
	neighbour = "neighbour"
)

// request is a command, and the head on which it is to run.
type request struct {
	sampleWriter
	command
}

func (q *request) todoID() string { return q.id(probed) }

// repeatOn returns the same command for a later head. Every Todo has a new note there, which a second effect would
// overwrite.
func (q *request) repeatOn(later head.Head) *request {
	again := *q
	again.args = slices.Clone(q.args)
	again.head = later
	for _, todo := range later.Todos {
		setFields(&again.head.Todos, todo.TodoID, fields{"note": "a later note"})
	}
	return &again
}

// edit changes a request. Most change only its head, so that a wrong request has exactly the flags of the valid one.
type edit func(*request)

func (q *request) apply(edits ...edit) {
	for _, change := range edits {
		change(q)
	}
}

// setFields changes a record. The value nil removes a field.
func setFields(records *head.Records, id string, changed fields) {
	record := records.Of(id)
	for name, value := range changed {
		if value == nil {
			delete(record, name)
		} else {
			record[name] = encode(value)
		}
	}
	records.Put(id, record.Spell())
}

func setTodo(changed fields) edit {
	return func(q *request) { setFields(&q.head.Todos, q.todoID(), changed) }
}

func setLease(changed fields) edit {
	return func(q *request) { setFields(&q.head.Leases, q.todoID(), changed) }
}

func setMode(mode string) edit {
	return func(q *request) { q.head.Members.SetText("handoff_mode", mode) }
}

func removeRecord(records *head.Records, id string) {
	*records = slices.DeleteFunc(*records, func(r head.Record) bool { return r.TodoID == id })
}

func removeLease(q *request) { removeRecord(&q.head.Leases, q.todoID()) }

func removeSample(name string) edit {
	return func(q *request) {
		removeRecord(&q.head.Todos, q.id(name))
		removeRecord(&q.head.Leases, q.id(name))
	}
}

func unclaim(q *request) { q.apply(setTodo(fields{"claimed_by": nil})) }

func finish(q *request) { q.apply(setTodo(fields{"status": "done", "done": true})) }

func expireLease(q *request) {
	q.apply(setLease(fields{"expires_at": formatTime(q.past.Add(time.Minute))}))
}

// leaseTo gives an agent a live lease with the usual key and version, so that only its owner tells it apart.
func leaseTo(agent string) edit {
	return func(q *request) { q.addLease(probed, agent, fields{"idempotency_key": check.Agent}) }
}

func useSoftClaims(q *request) {
	q.head.Leases = nil
	q.apply(setMode("soft_claim"))
}

// replaceTodo makes the sample anew, without a claim.
func replaceTodo(changed fields) edit { return func(q *request) { q.addTodo(probed, changed) } }

func waitForNeighbour(q *request) {
	q.apply(setTodo(fields{"resume_when": "todo_done:" + q.id(neighbour)}))
}

// holdScope gives the neighbour's lease a scope.
func holdScope(scope string) edit {
	return func(q *request) { setFields(&q.head.Leases, q.id(neighbour), fields{"write_scopes": []string{scope}}) }
}

// copyTextToNeighbour gives the neighbour the text that a flag has.
func copyTextToNeighbour(flag string) edit {
	return func(q *request) {
		text := q.args[slices.Index(q.args, flag)+1]
		setFields(&q.head.Todos, q.id(neighbour), fields{"text": text, "title": nil, "priority": nil})
	}
}

// makeGate turns the sample into a user's decision, for which the neighbour waits.
func makeGate(q *request) {
	q.head.Leases = nil
	q.addTodo(neighbour, fields{"status": "blocked"})
	q.addTodo(probed, fields{
		"role":             "user",
		"task_class":       "user_gate",
		"blocks_agent":     check.Agent,
		"unblocks_todo_id": q.id(neighbour),
	})
}

func setFlag(flag, value string) edit {
	return func(q *request) { q.args[slices.Index(q.args, flag)+1] = value }
}

func dropFlag(flag string) edit {
	return func(q *request) {
		at := slices.Index(q.args, flag)
		q.args = slices.Delete(q.args, at, at+2)
	}
}

func linkToItself(q *request) { q.apply(setFlag("--successor-todo-id", q.todoID())) }

// renameAgent puts another agent in the place of check.Agent, in both the head and the command.
func renameAgent(agent string) edit {
	return func(q *request) {
		q.head = head.Of(bytes.ReplaceAll(q.head.Spell(), encode(check.Agent), encode(agent)))
		for i, arg := range q.args {
			if arg == check.Agent {
				q.args[i] = agent
			}
		}
	}
}

func digestOf(value any) string { return authority.DigestOf(encode(value)).String() }

// reviseObjective adds a revision of the Goal's objective that no agent has adopted.
func reviseObjective(q *request) {
	original := fields{"owner_goal_ref": nil, "original_objective": "Rehearse"}
	revision := fields{"revision": 1, "objective": "Rehearse again", "reason": "a reason", "source_ref": "note:sample"}
	revision["digest"] = digestOf(merge(revision, fields{"previous": digestOf(original)}))
	q.head.Members["goal_objective"] = encode(merge(original, fields{
		"schema_version":    "goal_objective_revision_v0",
		"revisions":         []fields{revision},
		"registered_agents": []string{check.Agent, Peer},
		"adoptions":         fields{},
	}))
}

// requireAcceptance adds an acceptance check to which the owner has bound no Todo.
func requireAcceptance(q *request) {
	criterion := fields{
		"id":                         "sample",
		"description":                "A sample",
		"validation_argv":            []string{"true"},
		"validation_timeout_seconds": 5,
		"validation_files":           []string{},
	}
	none := []string{}
	document := fields{"objective": "Rehearse", "non_goals": none, "criteria": []fields{criterion}, "bindings": none}
	q.head.Members["goal_acceptance"] = encode(fields{
		"schema_version": "loopx_goal_acceptance_v0",
		"enabled":        true,
		"revision":       1,
		"document":       document,
		"digest":         digestOf(document),
		"bindings":       none,
		"verification":   nil,
	})
}
