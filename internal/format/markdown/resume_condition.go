package markdown

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Later releases have resume conditions that LoopX 1.4.2, the last to write Markdown, cannot evaluate. It reads some
// of them and never finds them met, such as a monitor's scope. It ignores the others, such as a time in microseconds.

// CodeConditionUnsupported is the code of a finding on such a condition.
const CodeConditionUnsupported = "resume_condition_unsupported"

const resumeKey = "resume_when"

var (
	laterConditionPattern = lazyRegexp(`^[a-z][a-z0-9_-]{0,31}:[A-Za-z0-9_.:@#/+-]+$`)
	// readResume has already checked what follows pr_merged with a number sign, and resume_at.
	evaluatedConditionPattern = lazyRegexp(`^(?:(?:todo_done|monitor_changed):todo_[a-z0-9_-]{3,64}` +
		`|capacity_available:[a-z][a-z0-9_:-]{0,63}|pr_merged:.*#.*|resume_at:.*)$`)
)

// hasLaterCondition reports whether a Todo has a resume condition that only a later LoopX reads from a row.
func hasLaterCondition(todo canonical.Map) bool {
	condition := todo.Text(resumeKey)
	return condition != "" && readResume(condition) == nil && laterConditionPattern().MatchString(condition)
}

func isUnfinished(todo canonical.Map) bool {
	return !isFinished(todo) && sectionRole(todo) != RoleArchive
}

func newOmittedConditionFinding(todo canonical.Map) Finding {
	effect := "the Todo no longer waits"
	if todo.Text("status") != "open" {
		effect = "the Todo stays " + todo.Text("status") + " until someone changes it"
	}
	return newConditionFinding(todo, "LoopX 1.4.2 cannot read this condition: it is omitted, and "+effect)
}

func newConditionFinding(todo canonical.Map, detail string) Finding {
	id := todo.Text("todo_id")
	return Finding{Code: CodeConditionUnsupported, Weight: Acceptable, TodoID: id, Key: resumeKey, Detail: detail}
}

// FindEndlessWaits returns a finding for each unfinished Todo whose row would have a resume condition that LoopX 1.4.2
// never finds met. It passes over a condition that the state file had before its import, which was as endless then.
func FindEndlessWaits(projection authority.Canonical, imported []byte) (findings []Finding) {
	for _, todo := range todosOf(projection) {
		condition := todo.Text(resumeKey)
		isWritten := condition != "" && fieldOf(Later, resumeKey).holds(todo[resumeKey])
		if isWritten && isUnfinished(todo) && !evaluatedConditionPattern().MatchString(condition) {
			const detail = "LoopX 1.4.2 cannot evaluate this condition, so the Todo would wait for ever"
			found := newConditionFinding(todo, detail)
			found.Value = condition
			findings = append(findings, found)
		}
	}
	if findings == nil {
		return nil
	}
	before := map[string]string{}
	if listing, err := Parse(imported).Read(Later); err == nil {
		for _, row := range listing.importableRows() {
			before[row.TodoID] = row.Fields.Text(resumeKey)
		}
	}
	return slices.DeleteFunc(findings, func(f Finding) bool { return before[f.TodoID] == f.Value })
}
