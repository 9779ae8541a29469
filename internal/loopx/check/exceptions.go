package check

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// Across says how two compared copies differ. It determines which exceptions apply to their answers.
type Across int

// The values of Across.
const (
	BetweenStores    Across = iota
	FromMarkdown            // Markdown files against a store
	WithoutStateFile        // one store, with its state file and without
	FromRendered            // Markdown files that were rendered from a store's head, against a store
)

// HasMarkdown reports whether the first copy is Markdown files.
func (a Across) HasMarkdown() bool { return a == FromMarkdown || a == FromRendered }

// The exceptions: the only reasons for which answers may differ in a strict rehearsal.
const (
	exceptClock             = "times: no two commands run at the same moment"
	exceptStore             = "the store's name and revision"
	exceptDigests           = "digests: they cover the copy's paths, its state file or its revision"
	exceptDoneOrder         = "the order of completed Todos: LoopX lists those of a store by time"
	exceptNoRole            = "archived Todos without a role: LoopX does not find them in Markdown files"
	exceptOrphanedCondition = "the resume condition of a completed Todo: the archived row that it names is not copied"
	exceptArchivedIndex     = "the index of an archived Todo: in a store, LoopX counts the active Todos too"
	exceptSectionName       = "the name of a Todo's section: for a store, LoopX gives its own heading"
	exceptReviewMaterials   = "the documents that a Todo names: LoopX lists them only for Markdown files"
	exceptBinding           = "the selected Todo: LoopX follows the binding of Next Action only in Markdown files"
	exceptInferredClass     = "an inferred task class: in Markdown files LoopX reads only the beginning of a long text"
	exceptLeaseSchema       = "a lease's schema_version: an old lease file has none"
	exceptSummaries         = "summaries: for Markdown files LoopX shortens or omits them"
	exceptPartialView       = "decisions: LoopX says that it made them from only some Todos of the Markdown files"
	exceptMissingStateFile  = "health and prose: LoopX reports the missing state file"
	exceptNoTurnWithoutFile = "a turn without the state file: LoopX refuses to dispatch one that cannot read its Goal"
	exceptHealed            = "health and turns: with its sections and metadata, the Goal is healthy only after the move"
	exceptStillRepeated     = "status and turns: LoopX gives neither until the repeated section is merged"
	exceptPathSuffix        = ": it depends on the copy's path" // follows the member's name
)

// ExceptionPrefix begins the stored note of a verdict that names an exception.
const ExceptionPrefix = "except "

// IsNoteworthy reports whether a note ends with an exception that is particular to this Goal or this LoopX.
func IsNoteworthy(note string) bool {
	return strings.HasSuffix(note, exceptPathSuffix) || strings.HasSuffix(note, exceptHealed) || strings.HasSuffix(note, exceptStillRepeated)
}

// WhyTurnsWereNotCompared returns the cause if an exception has kept the agents' turns from being compared, or "".
func (c Comparison) WhyTurnsWereNotCompared() string {
	for _, reason := range c.Excepted {
		if cause, found := turnExceptions[reason]; found {
			return cause
		}
	}
	return ""
}

var turnExceptions = map[string]string{
	exceptHealed:         "LoopX gives no turn with the Goal's sections and metadata as they are before the move",
	exceptStillRepeated:  "LoopX gives no turn until the repeated section is merged",
	exceptUnhealthyStore: "LoopX already gives no turn in the Goal's store, because of an archived Todo; status says why",
}

var (
	clockMembers   = []string{"generated_at", "projection_envelope", "rollout_event"}
	storeMembers   = []string{"source_authority", "provider_revision"}
	sectionMembers = []string{"source_section", "target_source_section"} // of a Todo, and of the one that it waits for
	storeNames     = []string{"file_v0", "sqlite_v0", "postgresql_v0"}   // under whichever key
	freeTextFields = []string{"text", "title", "note", "evidence", "reason", "result_hash", "target_key"}
	digestPattern  = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)
)

// pathPatterns name members of an answer by their dotted keys; * matches any one key.
type pathPatterns []string

// totalPaths are the members that are compared even if the rest of an answer cannot be.
var totalPaths = map[Reader]pathPatterns{
	TodoList: {"ok", "todo_count", "todos", "todo", "matched", "relations", "*.total_count", "*.open_count", "*.done_count", "*.deferred_count"},
	Leases:   {"ok", "lease", "handoff_mode"},
	Status:   {"goal_count"},
	Quota:    {"*.total_count", "*.done_count", "*.deferred_count", "*.monitor_due_count"},
}

// storeOnlyPaths are further members that LoopX derives from the store alone, without the state file. The empty path
// is the whole answer.
var storeOnlyPaths = map[Reader]pathPatterns{TodoList: {""}, Leases: {""}, Status: {"todo_index"}, Quota: {"*.open_count", "*.work_counts"}}

// decisionPaths are the members that are compared between Markdown files and a store, in addition to totalPaths.
var decisionPaths = map[Reader]pathPatterns{
	Status: {"ok", "attention_queue.items.status", "attention_queue.items.waiting_on", "attention_queue.items.quota.state",
		"attention_queue.items.*.total_count", "attention_queue.items.*.open_count", "attention_queue.items.*.done_count",
		"attention_queue.items.*.claimed_open_count", "attention_queue.items.*.monitor_due_count", "attention_queue.items.*.resume_blocked_count",
		"attention_queue.items.agent_next_actions.todo_id"},
	Quota: {"ok", "should_run", "state", "decision", "effective_action", "requires_user_action", "selected_todo.todo_id",
		"agent_lane_next_action.todo_id", "user_todo_summary.gate_open_items.todo_id"},
}

// covers reports whether a member matches one of the patterns, lies inside a match, or is an ancestor of one. A
// wildcard in the member's own position matches only if holds is set, which says that the member can contain the rest
// of the pattern.
func (all pathPatterns) covers(names []string, holds bool) bool {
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

// hasNoDecision reports whether quota should-run has ended with an error instead of a decision and its summaries. LoopX
// 2.4 does so if a turn, such as one for a repair, is due although the state file is missing.
func (a answer) hasNoDecision() bool { return a.valueAt("status") == "quota_collection_failed" }

// reasonMemberMayDiffer is the reason why a member may differ, or "" if it may not.
func (c *comparer) reasonMemberMayDiffer(names []string, want, got any) string {
	if len(names) == 0 {
		return ""
	}
	wantText, _ := want.(string)
	gotText, _ := got.(string)
	wantObject, _ := want.(map[string]any)
	gotObject, _ := got.(map[string]any)
	holds := wantObject != nil && gotObject != nil || wantObject["total_count"] != nil || gotObject["total_count"] != nil
	switch name := names[len(names)-1]; {
	case c.reader == TodoList && slices.Contains(freeTextFields, name) && totalPaths[TodoList].covers(names, holds):
		return "" // an agent may write a digest or a store's name there
	case slices.Contains(clockMembers, name):
		return exceptClock
	case slices.Contains(storeMembers, name), slices.Contains(storeNames, wantText) && slices.Contains(storeNames, gotText):
		return exceptStore
	case digestPattern.MatchString(wantText) && digestPattern.MatchString(gotText):
		return exceptDigests
	case c.across.HasMarkdown() && slices.Contains(sectionMembers, name) && areTexts(want, got):
		return exceptSectionName
	case c.across.HasMarkdown() && name == "review_materials" && got == (absent{}):
		return exceptReviewMaterials
	case c.across.HasMarkdown() && slices.Equal(names, []string{"lease", "schema_version"}) && want == (absent{}):
		return exceptLeaseSchema
	case c.across.HasMarkdown() && wantObject == nil && gotObject["total_count"] == json.Number("0"):
		return exceptSummaries // of a section without Todos
	case c.across == BetweenStores, totalPaths[c.reader].covers(names, holds):
		return ""
	case c.across == WithoutStateFile && storeOnlyPaths[c.reader].covers(names, holds):
		return ""
	case c.across == WithoutStateFile:
		return exceptMissingStateFile
	case !decisionPaths[c.reader].covers(names, holds):
		return exceptSummaries
	case c.partial && c.reader == Quota && name != "ok": // the health check sees all Todos
		return exceptPartialView
	}
	return ""
}

func areTexts(want, got any) bool {
	_, wantIsText := want.(string)
	_, gotIsText := got.(string)
	return wantIsText && gotIsText
}
