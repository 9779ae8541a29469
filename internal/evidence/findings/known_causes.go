package findings

import (
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
)

// blameNamedChanges gives a cause to the findings that probably follow from a named change: a gate that LoopX
// overlooks in Markdown, or a task class that the move changes. A lost turn comes first among them.
func blameNamedChanges(r *evidence.Rehearsal, all []finding) {
	changes, source := findChanges(r), r.Plan.SourceKind
	classes := blameClasses(changes)
	for i, f := range all {
		command, _, _ := strings.Cut(f.Field, ": ")
		ofAgent := slices.DeleteFunc(slices.Clone(changes), func(c change) bool { return c.command != command })
		switch {
		case !f.mayFollowFromChange():
		case f.check.Check == "loopx_quota":
			all[i].cause = cmp.Or(blameGates(ofAgent, source), classes)
		case f.check.Check == "loopx_todo_list" && strings.Contains(f.Field, ".resume_"): // no Todo can wait for a monitor
			all[i].cause = classes
		}
	}
	sortByCause(all)
	// LoopX's status sums up the turns of all agents.
	ofStatus := cmp.Or(blameGates(changes, source), classes)
	if i := slices.IndexFunc(all, finding.hasKnownCause); i >= 0 {
		ofStatus = all[i].cause
	}
	for i, f := range all {
		if f.mayFollowFromChange() && f.check.Check == "loopx_status" {
			all[i].cause = ofStatus
		}
	}
	sortByCause(all)
}

func (f finding) hasKnownCause() bool { return f.cause != blame{} }

// mayFollowFromChange is false for the Goal's health, which depends on neither change.
func (f finding) mayFollowFromChange() bool {
	hasMarkdown := slices.Contains(f.check.Arms, string(authority.KindLegacy))
	return hasMarkdown && f.Arm == "" && lastPathSegment(f.Field) != "ok"
}

// sortByCause puts the faults without a known cause first, since the owner cannot mend them.
func sortByCause(all []finding) {
	rank := func(f finding) int {
		switch {
		case !f.hasKnownCause() && !f.failsOnlyIfStrict():
			return 0
		case f.hasKnownCause() && lastPathSegment(f.Field) == "should_run":
			return 1
		}
		return 2
	}
	slices.SortStableFunc(all, func(a, b finding) int { return cmp.Compare(rank(a), rank(b)) })
}

// blameGates returns the zero value if no change is an overlooked gate.
func blameGates(changes []change, source authority.Kind) blame {
	var ids []string
	for _, c := range changes {
		if c.isOverlookedGate() && !slices.Contains(ids, c.TodoID) {
			ids = append(ids, c.TodoID)
		}
	}
	if len(ids) == 0 {
		return blame{}
	}
	gates := shorten("the gate " + strings.Join(ids, " and the gate "))
	culprit := "probably " + gates + ", which LoopX overlooks in a long Markdown list"
	if source != authority.KindLegacy {
		return blame{culprit, "decide " + gates + " before an export to Markdown; " + withoutMarkdownArm}
	}
	return blame{culprit, "in the state file, put " + gates + " first among the user's Todos, with the priority P0, " +
		"so that agents wait before the move too; then rehearse again"}
}

// blameClasses returns the zero value if no task class changes.
func blameClasses(changes []change) blame {
	var ids, edits []string
	for _, c := range changes {
		if c.Code == TaskClassInferred {
			ids = append(ids, c.TodoID)
			edits = append(edits, "task_class="+c.present+" for "+c.TodoID)
		}
	}
	if len(ids) == 0 {
		return blame{}
	}
	return blame{
		"probably the task class that the move gives to " + shorten(strings.Join(ids, ", ")),
		"in the state file's loopx:todo comments, write " + shorten(strings.Join(edits, ", ")) + "; then rehearse again",
	}
}
