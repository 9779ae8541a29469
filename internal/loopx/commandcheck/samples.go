package commandcheck

import (
	"bytes"
	"cmp"
	"maps"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
)

// Samples are the Todos and leases that a check adds to a copy: those that its commands work on, and bystanders. None
// has a validation command or is bound to an acceptance check, so LoopX runs none of the Goal's commands.
type Samples struct {
	prefix string // of their ids
	class  string
}

func (s Samples) id(name string) string { return s.prefix + name }

// title returns a title that no Todo of the Goal has. LoopX would take an equal one for the same Todo.
func (s Samples) title(name string) string { return "Rehearse " + s.id(name) }

func (s Samples) scopes(name string) []string { return []string{s.id(name) + "/**"} }

// variedScopes is scopes for a command's flags. One has a comma, at which LoopX splits a list in Markdown.
func (s Samples) variedScopes(name string) []string {
	return []string{s.id(name) + "/src/*.{ts,tsx}", s.id(name) + "/文書/**"}
}

// blocker is the task class to which a Goal's acceptance checks do not apply.
const blocker = "blocker"

func hasAcceptanceChecks(h head.Head) bool {
	return !head.Absent(h.Members["goal_acceptance"]) || !head.Absent(h.Members["goal_acceptance_lifecycle"])
}

func handoffMode(h head.Head) coordination.Mode {
	return cmp.Or(coordination.Mode(h.Members.Text("handoff_mode")), coordination.LegacyMode)
}

// SampleAdder is AddWorkSamples or AddArchiveSamples.
type SampleAdder func(projection authority.Canonical, now time.Time) (authority.Canonical, Samples)

// sampleWriter adds samples to a head.
type sampleWriter struct {
	Samples
	head head.Head
	// past is when the samples were last changed, long enough ago to tell it from a command's time.
	past      time.Time
	lastIndex int64
}

func newSampleWriter(projection authority.Canonical, now time.Time) *sampleWriter {
	w := &sampleWriter{head: head.Of(projection), past: now.Add(-time.Hour)}
	w.prefix = "todo_sample_"
	for n := 2; bytes.Contains(projection, []byte(w.prefix)); n++ {
		w.prefix = "todo_sample" + strconv.Itoa(n) + "_"
	}
	w.class = check.Advancement
	if hasAcceptanceChecks(w.head) {
		w.class = blocker
	}
	for _, todo := range w.head.Todos {
		index, _ := canonical.Integer(canonical.Member(todo.Text, "index"))
		w.lastIndex = max(w.lastIndex, index)
	}
	return w
}

// addTodo adds an open Todo for an agent, with the given fields changed.
func (w *sampleWriter) addTodo(name string, changed fields) {
	todo := fields{
		"schema_version": head.ItemNative,
		"todo_id":        w.id(name),
		"role":           "agent",
		"status":         "open",
		"done":           false,
		"archive_state":  "active",
		"text":           "[P3] " + w.title(name),
		"priority":       "P3",
		"title":          w.title(name),
		"task_class":     w.class,
		"action_kind":    "rehearse",
		"note":           "a note",
		"updated_at":     formatTime(w.past),
	}
	maps.Copy(todo, changed)
	if w.head.Native() {
		delete(todo, "index")
	} else {
		todo["schema_version"] = head.ItemLegacy
		todo["source_section"] = sectionOf(todo)
	}
	w.head.Todos.Put(w.id(name), encode(todo))
}

func sectionOf(todo fields) string {
	switch {
	case todo["archive_state"] == "archive":
		return "Completed Work Archive"
	case todo["role"] == "user":
		return "User Todo"
	}
	return "Agent Todo"
}

// nextIndex returns an index after all that the head has.
func (w *sampleWriter) nextIndex() int64 {
	w.lastIndex++
	return w.lastIndex
}

// addLease adds an active lease, with the given fields changed. A Goal with soft claims gets only released ones.
func (w *sampleWriter) addLease(name, owner string, changed fields) {
	const length = 24 * time.Hour
	lease := fields{
		"schema_version":      "task_lease_v0",
		"goal_id":             w.head.Members.Text("goal_id"),
		"todo_id":             w.id(name),
		"owner":               owner,
		"idempotency_key":     owner,
		"write_scopes":        w.scopes(name),
		"acquire_ttl_seconds": length.Seconds(),
		"version":             5,
		"lease_epoch":         3,
		"acquired_at":         formatTime(w.past),
		"updated_at":          formatTime(w.past),
		"expires_at":          formatTime(w.past.Add(length)),
		"status":              "active",
	}
	maps.Copy(lease, changed)
	if handoffMode(w.head) != coordination.SoftClaim || lease["status"] == "released" {
		w.head.Leases.Put(w.id(name), encode(lease))
	}
}

// finishedAt returns the fields of a Todo that was completed some minutes after w.past. The later it was completed,
// the earlier it was updated, so that the two times give different orders.
func (w *sampleWriter) finishedAt(minutes int, changed fields) fields {
	delay := time.Duration(minutes) * time.Minute
	todo := fields{
		"status":       "done",
		"done":         true,
		"evidence":     "some evidence",
		"completed_at": formatTime(w.past.Add(delay)),
		"updated_at":   formatTime(w.past.Add(30*time.Minute - delay)),
	}
	maps.Copy(todo, changed)
	return todo
}

// addBystanders adds a Todo in each state, and a lease in each, which no command names.
func (w *sampleWriter) addBystanders() {
	w.addTodo("free", nil)
	w.addTodo("blocked", fields{"status": "blocked", "reason": "a reason"})
	w.addTodo("deferred", fields{"status": "deferred", "done": true, "resume_when": "todo_done:" + w.id("free")})
	w.addTodo("asked", fields{"role": "user", "task_class": "user_action", "bound_agent": Peer})
	w.addTodo("mine", fields{"claimed_by": check.Agent})
	w.addLease("mine", check.Agent, nil)
	w.addTodo("theirs", fields{"claimed_by": Peer})
	w.addLease("theirs", Peer, nil)
	w.addTodo("expired", fields{"claimed_by": Peer})
	w.addLease("expired", Peer, fields{"expires_at": formatTime(w.past.Add(time.Minute))})
	w.addTodo("released", nil)
	w.addLease("released", Peer, fields{"status": "released"})
	w.addTodo("finished", w.finishedAt(0, nil))
	w.addLease("finished", Peer, fields{"status": "released"})
	w.addTodo("archived", w.finishedAt(0, fields{"archive_state": "archive"}))
}
