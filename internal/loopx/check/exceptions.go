package check

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// Across is what two copies differ in. It decides which exceptions apply to their answers.
type Across int

// The kinds of pair.
const (
	BetweenStores    Across = iota
	FromMarkdown            // Markdown files against a store
	WithoutStateFile        // one store, with its state file and without
)

// The exceptions: the only reasons for which answers may differ. docs/rehearsal.md lists them.
const (
	byTheClock  = "times: no two commands run at the same moment"
	byTheStore  = "the store's name and revision"
	byThePlace  = "digests: they cover the copy's paths, its state file or its revision"
	orderOfDone = "the order of completed Todos: LoopX lists those of a store by time"
	withoutRole = "archived Todos without a role: LoopX does not find them in Markdown files"
	summaries   = "summaries: for Markdown files LoopX shortens or omits them"
	partialView = "decisions: LoopX says that it made them from only some Todos of the Markdown files"
	missingFile = "health and prose: LoopX reports the missing state file"
)

var (
	clockMembers = []string{"generated_at", "projection_envelope", "rollout_event"}
	storeMembers = []string{"source_authority", "provider_revision"}
	digest       = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)
)

// paths name members of an answer by their keys, with * for any one.
type paths []string

// totals are compared even where the rest of an answer cannot be.
var totals = map[Reader]paths{
	TodoList: {"ok", "todo_count", "todos", "todo", "matched", "relations", "*.total_count", "*.open_count", "*.done_count", "*.deferred_count"},
	Leases:   {"ok", "lease", "handoff_mode"},
	Status:   {"goal_count"},
	Quota:    {"*.total_count", "*.done_count", "*.deferred_count", "*.monitor_due_count"},
}

// fromTheStore is what else LoopX answers from a store alone. The empty path is the whole answer.
var fromTheStore = map[Reader]paths{TodoList: {""}, Leases: {""}, Status: {"todo_index"}, Quota: {"*.open_count", "*.work_counts"}}

// decisions are compared between Markdown files and a store, besides the totals.
var decisions = map[Reader]paths{
	Status: {"ok", "attention_queue.items.status", "attention_queue.items.waiting_on", "attention_queue.items.quota.state",
		"attention_queue.items.*.total_count", "attention_queue.items.*.open_count", "attention_queue.items.*.done_count",
		"attention_queue.items.*.claimed_open_count", "attention_queue.items.*.monitor_due_count", "attention_queue.items.*.resume_blocked_count",
		"attention_queue.items.agent_next_actions.todo_id"},
	Quota: {"ok", "should_run", "state", "decision", "effective_action", "requires_user_action", "selected_todo.todo_id",
		"agent_lane_next_action.todo_id", "user_todo_summary.gate_open_items.todo_id"},
}

// cover reports whether a member is on one of the paths: within what it names, or on the way there.
// A wildcard at the member's own place matches only if the member can hold what follows.
func (all paths) cover(names []string, holds bool) bool {
	return slices.ContainsFunc(all, func(path string) bool {
		keys := strings.FieldsFunc(path, func(r rune) bool { return r == '.' })
		for i := range min(len(keys), len(names)) {
			if keys[i] != names[i] && (keys[i] != "*" || i == len(names)-1 && !holds) {
				return false
			}
		}
		return true
	})
}

// exception is the reason why a member may differ, or "" if it may not.
func (c *comparer) exception(names []string, want, got any) string {
	if len(names) == 0 {
		return ""
	}
	wantText, _ := want.(string)
	gotText, _ := got.(string)
	wantObject, _ := want.(map[string]any)
	gotObject, _ := got.(map[string]any)
	holds := wantObject != nil && gotObject != nil || wantObject["total_count"] != nil || gotObject["total_count"] != nil
	switch name := names[len(names)-1]; {
	case slices.Contains(clockMembers, name):
		return byTheClock
	case slices.Contains(storeMembers, name):
		return byTheStore
	case digest.MatchString(wantText) && digest.MatchString(gotText):
		return byThePlace
	case c.across == FromMarkdown && wantObject == nil && gotObject["total_count"] == json.Number("0"):
		return summaries // of a section without Todos
	case c.across == BetweenStores, totals[c.reader].cover(names, holds):
		return ""
	case c.across == WithoutStateFile && fromTheStore[c.reader].cover(names, holds):
		return ""
	case c.across == WithoutStateFile:
		return missingFile
	case !decisions[c.reader].cover(names, holds):
		return summaries
	case c.partial && c.reader == Quota:
		return partialView
	}
	return ""
}
