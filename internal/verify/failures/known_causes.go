package failures

import (
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
)

// blameNamedChanges gives one cause to the findings that probably follow from a named change: a gate that LoopX
// overlooks in Markdown, or a task class that the move changes. A lost turn comes first among them.
func blameNamedChanges(r *evidence.Rehearsal, all []finding) {
	changes := findChanges(r)
	if i := slices.IndexFunc(changes, change.isOverlookedGate); i >= 0 {
		assignBlame(all, blameGate(changes[i].TodoID, r.Plan.SourceKind), finding.comparesTurnsWithMarkdown)
	}
	var todos []string
	for _, c := range changes {
		if c.Code == TaskClassInferred {
			todos = append(todos, c.TodoID)
		}
	}
	if len(todos) > 0 {
		assignBlame(all, blameClasses(todos), finding.mayFollowFromClass)
	}
	slices.SortStableFunc(all, func(a, b finding) int { return cmp.Compare(b.rankByCause(), a.rankByCause()) })
}

// assignBlame leaves out a finding that has an arm at fault or a cause already, and the Goal's health, which depends on
// neither change.
func assignBlame(all []finding, cause *blame, follows func(finding) bool) {
	for i, f := range all {
		if f.Arm == "" && f.cause == nil && lastPathSegment(f.Field) != "ok" && follows(f) {
			all[i].cause = cause
		}
	}
}

// rankByCause puts the findings without a known cause first, since the owner cannot mend them.
func (f finding) rankByCause() int {
	switch {
	case f.cause == nil && !f.failsOnlyIfStrict():
		return 2
	case f.cause != nil && lastPathSegment(f.Field) == "should_run":
		return 1
	}
	return 0
}

// mayFollowFromClass includes a condition on another Todo, because LoopX does not wait for a monitor's completion.
func (f finding) mayFollowFromClass() bool {
	isCondition := f.check.Check == "loopx_todo_list" && strings.Contains(f.Field, ".resume_")
	return f.comparesTurnsWithMarkdown() || isCondition && slices.Contains(f.check.Arms, string(authority.KindLegacy))
}

func blameGate(gate string, source authority.Kind) *blame {
	remedy := "decide that gate, or raise its priority above the user's other Todos, and rehearse again"
	if source != authority.KindLegacy {
		remedy = "decide that gate before an export to Markdown; " + withoutMarkdownArm
	}
	return &blame{"probably the gate " + gate + ", which LoopX overlooks in a long Markdown list", remedy}
}

func blameClasses(todos []string) *blame {
	return &blame{
		"probably the task class that the move gives to " + shorten(strings.Join(todos, ", ")),
		"write the present class into the state file, as the row `" + screen.AfterMoveLabel + "` says, and rehearse again",
	}
}
