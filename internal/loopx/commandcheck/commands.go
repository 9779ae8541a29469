package commandcheck

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
)

// The lengths of leases differ from each other and from LoopX's defaults, so that an ignored one shows. Those are
// 45 minutes, and three hours in later releases.
const (
	acquiredFor    = 2 * time.Hour
	renewedFor     = 5 * time.Hour
	transferredFor = 4 * time.Hour
)

func formatSeconds(d time.Duration) string { return strconv.Itoa(int(d.Seconds())) }

// noTodo stands for the id of a Todo that a command should have added.
const noTodo = "(new)"

// findNewTodo returns the id of the Todo that was added, preferring one with the given text, or noTodo.
func findNewTodo(before, after head.Head, text string) string {
	id := noTodo
	for _, todo := range after.Todos {
		isNew := before.Todos.Text(todo.TodoID) == nil
		if isNew && (id == noTodo || canonical.MapOf(todo.Text).Text("text") == text) {
			id = todo.TodoID
		}
	}
	return id
}

// wording returns the fields that todo add and todo update derive from a text such as "[P1] Paint".
func (r *runner) wording(text string) fields {
	if !r.Release.DerivesPriority() {
		return fields{"text": text, "priority": anyValue{}, "title": anyValue{}}
	}
	priority, title := markdown.Priority(markdown.Later, text)
	return fields{"text": text, "priority": priority, "title": title}
}

// successorWording is wording for a successor, of which sound releases store only the text.
func successorWording(text string) fields {
	priority, title := markdown.Priority(markdown.Later, text)
	return fields{"text": text, "priority": optional{priority}, "title": optional{title}}
}

func merge(all ...fields) fields {
	merged := fields{}
	for _, f := range all {
		maps.Copy(merged, f)
	}
	return merged
}

// touched returns the fields that every change of a Todo sets. Not every command records its agent.
func touched(seen observation) fields {
	return fields{"updated_at": seen.timeAfter(0), "last_actor_agent_id": optional{check.Agent}}
}

// touchedByHolder is touched for a command that records its agent.
func touchedByHolder(seen observation, id string) fields {
	return merge(touched(seen), fields{"last_actor_agent_id": holderOf(seen.before, id)})
}

func (r *runner) newTodo(seen observation, wording fields, class string) fields {
	todo := merge(touched(seen), wording, fields{
		"role":           "agent",
		"status":         "open",
		"done":           false,
		"archive_state":  "active",
		"task_class":     class,
		"todo_id":        anyValue{},
		"schema_version": anyValue{},
		"source_section": anyValue{},
		"index":          anyValue{},
		"created_by":     optional{check.Agent},
	})
	if r.Release.SetsCreationTime() {
		todo["created_at"] = seen.timeAfter(0)
	}
	return todo
}

var capabilities = []string{"filesystem_write", "shell"}

// successorFlags returns the flags that create a successor.
func (r *runner) successorFlags(text string) []string {
	flags := []string{
		"--next-agent-todo", text,
		"--next-task-class", r.Samples.class,
		"--next-action-kind", "review",
		"--next-task-repository", successorRepository,
		"--next-continuation-policy", "independent_handoff",
		"--next-excluded-agent", check.Agent,
	}
	return append(flags, repeatFlag("--next-required-capability", capabilities)...)
}

const successorRepository = "git:example.org/bakery/oven"

// newSuccessor is newTodo for the Todo that successorFlags create after the one with the given id.
func (r *runner) newSuccessor(seen observation, id, text string) fields {
	todo := r.newTodo(seen, successorWording(text), r.Samples.class)
	return merge(todo, touchedByHolder(seen, id), fields{
		"created_by":            holderOf(seen.before, id),
		"action_kind":           "review",
		"task_repository":       successorRepository,
		"continuation_policy":   "independent_handoff",
		"excluded_agents":       []string{check.Agent},
		"required_capabilities": capabilities,
	})
}

// add adds a Todo that the state file can show.
func (r *runner) add(text, class string) command {
	const note, kind = "a first note", "rehearse"
	return r.addWith(text, class, fields{"note": note, "action_kind": kind}, "--note", note, "--action-kind", kind)
}

// addInDetail adds a Todo with the flags that describe an agent's work.
func (r *runner) addInDetail(text, class string) command {
	note, scopes := newProse("A first note"), r.Samples.variedScopes("added")
	details := fields{
		"note":                     note,
		"action_kind":              "rehearse",
		"task_domain":              "rehearsal",
		"continuation_policy":      "independent_handoff",
		"target_key":               r.Samples.id("target"),
		"required_write_scopes":    scopes,
		"required_capabilities":    capabilities,
		"target_capabilities":      []string{"rehearsal"},
		"excluded_agents":          []string{Peer},
		"explore_result_node_refs": []string{"Node.1"},
	}
	flags := []string{
		"--note", string(note),
		"--action-kind", "rehearse",
		"--task-domain", "rehearsal",
		"--continuation-policy", "independent_handoff",
		"--target-key", r.Samples.id("target"),
		"--target-capability", "rehearsal",
		"--excluded-agent", Peer,
		"--explore-result-node-ref", "Node.1",
	}
	flags = append(flags, repeatFlag("--required-write-scope", scopes)...)
	flags = append(flags, repeatFlag("--required-capability", capabilities)...)
	return r.addWith(text, class, details, flags...)
}

// addWith adds a Todo with further flags, which must set the given fields.
func (r *runner) addWith(text, class string, details fields, flags ...string) command {
	return command{
		args: append([]string{"todo", "add", "--role", "agent", "--task-class", class, "--text", text}, flags...),
		effect: func(seen observation) effect {
			todo := merge(r.newTodo(seen, r.wording(text), class), details)
			return effect{todos: map[string]fields{findNewTodo(seen.before, seen.after, text): todo}}
		},
	}
}

// heldLease is a lease as a command must name it.
type heldLease struct {
	owner, key     string
	version, epoch int64
	isActive       bool
}

func (r *runner) leaseOf(id string) heldLease {
	record := r.now.Leases.Of(id)
	lease := heldLease{owner: record.Text("owner"), key: record.Text("idempotency_key")}
	lease.version, _ = canonical.Integer(record["version"])
	lease.epoch, _ = canonical.Integer(record["lease_epoch"])
	lease.isActive = record.Text("status") == "active"
	return lease
}

// leaseArgs returns a command on a Todo's lease, by its holder.
func (r *runner) leaseArgs(verb, id string, flags ...string) []string {
	lease := r.leaseOf(id)
	args := []string{"task-lease", verb, "--todo-id", id, "--owner", cmp.Or(lease.owner, check.Agent),
		"--idempotency-key", cmp.Or(lease.key, check.Agent), "--expected-version", strconv.FormatInt(lease.version, 10)}
	return append(args, flags...)
}

// holderOf returns the agent that has claimed a Todo.
func holderOf(h head.Head, id string) string {
	return cmp.Or(h.Todos.Of(id).Text("claimed_by"), check.Agent)
}

// todoArgs returns a command on a Todo, by its holder.
func (r *runner) todoArgs(verb, id string, flags ...string) []string {
	args := slices.Concat([]string{"todo", verb, "--todo-id", id, "--agent-id", holderOf(r.now, id)}, flags)
	if lease := r.leaseOf(id); lease.isActive {
		args = append(args, "--task-lease-idempotency-key", lease.key,
			"--task-lease-expected-version", strconv.FormatInt(lease.version, 10))
	}
	return args
}

const acquiredKey = "acquired"

// acquire takes a lease. Its version and epoch must exceed those of an earlier one, which fences that one's holder.
func (r *runner) acquire(id string, scopes []string) command {
	earlier := r.leaseOf(id)
	args := []string{"task-lease", "acquire", "--todo-id", id, "--owner", check.Agent, "--idempotency-key", acquiredKey,
		"--ttl-seconds", formatSeconds(acquiredFor)}
	args = append(args, repeatFlag("--write-scope", scopes)...)
	return command{args: args, effect: func(seen observation) effect {
		lease := fields{
			"schema_version":      anyValue{},
			"goal_id":             seen.before.Members.Text("goal_id"),
			"todo_id":             id,
			"owner":               check.Agent,
			"idempotency_key":     acquiredKey,
			"status":              "active",
			"version":             earlier.version + 1,
			"lease_epoch":         earlier.epoch + 1,
			"acquire_ttl_seconds": acquiredFor.Seconds(),
			"acquired_at":         seen.timeAfter(0),
			"updated_at":          seen.timeAfter(0),
			"expires_at":          seen.timeAfter(acquiredFor),
			"released_at":         absent,
		}
		if len(scopes) > 0 {
			lease["write_scopes"] = scopes
		}
		return effect{leases: map[string]fields{id: lease}}
	}}
}

func (r *runner) claim(id string) command {
	return command{
		args: []string{"todo", "claim", "--todo-id", id, "--claimed-by", check.Agent, "--agent-id", check.Agent},
		effect: func(seen observation) effect {
			want := effect{todos: map[string]fields{id: merge(touched(seen), fields{"claimed_by": check.Agent})}}
			if r.Release.LeasesOnClaim() && !bytes.Equal(seen.before.Leases.Text(id), seen.after.Leases.Text(id)) {
				want.leases = map[string]fields{id: anyActiveLease(id)}
				want.note = "also took the lease, as LoopX does from 2.2"
			}
			return want
		},
	}
}

func anyActiveLease(id string) fields {
	lease := fields{}
	for _, name := range leaseRecord.known {
		lease[name] = anyValue{}
	}
	return merge(lease, fields{"todo_id": id, "owner": check.Agent, "status": "active"})
}

func extended(seen observation, earlier heldLease, length time.Duration) fields {
	return fields{"version": earlier.version + 1, "updated_at": seen.timeAfter(0), "expires_at": seen.timeAfter(length)}
}

func (r *runner) renew(id string) command {
	earlier := r.leaseOf(id)
	return command{
		args: r.leaseArgs("renew", id, "--ttl-seconds", formatSeconds(renewedFor)),
		effect: func(seen observation) effect {
			return effect{leases: map[string]fields{id: extended(seen, earlier, renewedFor)}}
		},
	}
}

func (r *runner) transfer(id, to string) command {
	const key = "transferred"
	earlier := r.leaseOf(id)
	return command{
		args: r.leaseArgs("transfer", id, "--new-owner", to, "--new-idempotency-key", key,
			"--ttl-seconds", formatSeconds(transferredFor)),
		effect: func(seen observation) effect {
			handedOver := fields{"owner": to, "idempotency_key": key, "lease_epoch": earlier.epoch + 1}
			return effect{leases: map[string]fields{id: merge(extended(seen, earlier, transferredFor), handedOver)}}
		},
	}
}

func (r *runner) transferWithClaim(id, to string) command {
	ofLease := r.transfer(id, to)
	return command{
		args: append(ofLease.args, "--transfer-claim"),
		effect: func(seen observation) effect {
			want := ofLease.effect(seen)
			want.todos = map[string]fields{id: merge(touchedByHolder(seen, id), fields{"claimed_by": to})}
			return want
		},
	}
}

func released(seen observation) fields {
	return fields{"status": "released", "updated_at": seen.timeAfter(0), "released_at": seen.timeAfter(0)}
}

func (r *runner) release(id string) command {
	return command{
		args:   r.leaseArgs("release", id),
		effect: func(seen observation) effect { return effect{leases: map[string]fields{id: released(seen)}} },
	}
}

func (r *runner) update(id string) command {
	note, evidence := newProse("Another note"), newProse("Other evidence")
	text := "[P1] " + lengthen(r.Samples.title("updated"))
	return command{
		args: r.todoArgs("update", id, "--text", text, "--note", string(note), "--evidence", string(evidence)),
		effect: func(seen observation) effect {
			todo := merge(touchedByHolder(seen, id), r.wording(text), fields{"note": note, "evidence": evidence})
			return effect{todos: map[string]fields{id: todo}}
		},
	}
}

func (r *runner) block(id string) command {
	reason := newProse("It waits for a part")
	return command{
		args: r.todoArgs("update", id, "--status", "blocked", "--reason", string(reason)),
		effect: func(seen observation) effect {
			return effect{todos: map[string]fields{id: merge(touched(seen), fields{"status": "blocked", "reason": reason})}}
		},
	}
}

var completionEvidence = newProse("It was tried")

func (r *runner) complete(id string) command {
	note := newProse("Nothing follows")
	return command{
		args: r.todoArgs("complete", id, "--evidence", string(completionEvidence), "--note", string(note),
			"--no-follow-up"),
		effect: func(seen observation) effect {
			return r.finishEffect(seen, id, fields{
				"evidence":                completionEvidence,
				"note":                    note,
				"no_followup":             true,
				"completion_continuation": "no_followup",
			})
		},
	}
}

func (r *runner) completeWithSuccessor(id string) command {
	note := newProse("A last note")
	text := "[P2] " + lengthen(r.Samples.title("successor"))
	flags := []string{"--evidence", string(completionEvidence), "--note", string(note), "--next-claimed-by", Peer}
	return command{
		args: r.todoArgs("complete", id, append(flags, r.successorFlags(text)...)...),
		effect: func(seen observation) effect {
			next := findNewTodo(seen.before, seen.after, text)
			want := r.finishEffect(seen, id, fields{
				"evidence":                completionEvidence,
				"note":                    note,
				"successor_todo_ids":      []string{next},
				"completion_continuation": "successor",
			})
			link := fields{"unblocks_todo_id": id, "claimed_by": Peer}
			want.todos[next] = merge(r.newSuccessor(seen, id, text), link)
			return want
		},
	}
}

func (r *runner) supersede(id string) command {
	reason := newProse("Another way is better")
	text := "[P2] " + lengthen(r.Samples.title("replacement"))
	return command{
		args: r.todoArgs("supersede", id, append(r.successorFlags(text), "--reason", string(reason))...),
		effect: func(seen observation) effect {
			next := findNewTodo(seen.before, seen.after, text)
			want := r.finishEffect(seen, id, fields{
				"reason":                  reason,
				"note":                    "superseded",
				"superseded_by":           next,
				"successor_todo_ids":      []string{next},
				"completion_continuation": "active_goal",
			})
			want.todos[next] = r.newSuccessor(seen, id, text)
			return want
		},
	}
}

// finishEffect returns the effect of a command that finishes a Todo and releases its lease.
func (r *runner) finishEffect(seen observation, id string, own fields) effect {
	todo := merge(touchedByHolder(seen, id), own, fields{
		"status":                "done",
		"done":                  true,
		"completed_at":          seen.timeAfter(0),
		"completion_receipt_id": anyValue{},
		"completion_turn_key":   anyValue{},
	})
	want := effect{todos: map[string]fields{id: todo}}
	if seen.before.Leases.Of(id).Text("status") == "active" {
		want.leases = map[string]fields{id: merge(released(seen), fields{"released_at": optional{seen.timeAfter(0)}})}
	}
	if r.Release.ArchivesOnCompletion() {
		allowArchiving(&want, seen, id)
	}
	return want
}

// allowArchiving adds to an effect the finished Todos that were archived with the one that the command finished.
func allowArchiving(want *effect, seen observation, finished string) {
	for _, record := range seen.before.Todos {
		id, todo := record.TodoID, canonical.MapOf(record.Text)
		isMovable := id == finished || todo.Text("status") == "done" && !isStandingDecision(todo)
		if isMovable && todo.Text("archive_state") == "active" && isArchived(seen.after, id) {
			want.todos[id] = merge(want.todos[id], fields{"archive_state": "archive", "updated_at": anyValue{}})
			want.note = "also archived finished Todos, as LoopX does from 2.3"
		}
	}
}
