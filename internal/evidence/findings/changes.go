package findings

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/parity"
)

// CheckChanges names the verdict that lists what LoopX answers differently from Markdown files and from a store,
// without failing the rehearsal. The field of a change is LoopX's command, a colon and the member.
const CheckChanges = "loopx_changes"

// NoCauseOfAdvice is the note of that verdict if the Goal has nothing for which a sound LoopX changes its advice.
const NoCauseOfAdvice = "no long list, binding of Next Action or new task class can change LoopX's advice"

// The codes of changes. A strict rehearsal fails with them, unless an exception covers the change.
const (
	DerivedMemberDiffers = "derived_member_differs"
	AdviceDiffers        = reason.AdviceDiffers
	HealthImproves       = "health_improves"
	NextActionUnbound    = "next_action_unbound"
	TaskClassInferred    = "task_class_inferred"
)

// The keys of a change's values.
const (
	InMarkdown = "markdown"
	InStore    = "store"
)

func (f finding) failsOnlyIfStrict() bool {
	return slices.Contains([]string{DerivedMemberDiffers, AdviceDiffers, HealthImproves}, f.Code)
}

// ChangeLabel introduces the changes of a Goal in the given kind of store. Only one in Markdown meets them by moving.
func ChangeLabel(source authority.Kind) string {
	if source == authority.KindLegacy {
		return human.AfterMoveLabel
	}
	return "In Markdown"
}

// ListChanges has a clause for each change that a rehearsal has named, to follow ChangeLabel.
func ListChanges(r *evidence.Rehearsal) []string { return describeChanges(r, false) }

// SummarizeChanges is ListChanges with one clause for a member that changes in several Todos.
func SummarizeChanges(r *evidence.Rehearsal) []string { return describeChanges(r, true) }

func describeChanges(r *evidence.Rehearsal, mergesTodos bool) (clauses []string) {
	changes := findChanges(r)
	todos := map[string][]string{} // by derived member
	for _, c := range changes {
		if c.Code == DerivedMemberDiffers {
			todos[c.member] = append(todos[c.member], c.TodoID)
		}
	}
	var labels []change
	for _, c := range changes {
		if c.repeatsOffer(changes) {
			continue
		}
		clause := c.describe()
		if c.losesOnlyIdleTurns(changes) {
			clause = c.agent() + " no longer gets idle turns, in which it was offered no Todo"
		}
		if clause == "" && c.Code != HealthImproves { // such a member only follows from better health
			labels = append(labels, c)
		}
		if all := todos[c.member]; mergesTodos && c.Code == DerivedMemberDiffers && len(all) > 1 {
			if c.TodoID != all[0] {
				continue
			}
			clause += fmt.Sprintf("; it also changes in %s", human.Count(len(all)-1, "other Todo"))
		}
		if clause != "" && !slices.Contains(clauses, clause) {
			clauses = append(clauses, clause)
		}
	}
	return append(clauses, describeLabels(labels)...)
}

// describeLabels has one clause for each command, with the members that have no words of their own.
func describeLabels(changes []change) (clauses []string) {
	place := map[string]int{} // by command
	for _, c := range changes {
		member := c.member + " as " + c.other + " instead of " + c.present + c.suspicion
		if i, isBegun := place[c.command]; isBegun {
			clauses[i] = strings.TrimSuffix(clauses[i], c.suspicion) + ", " + member
			continue
		}
		place[c.command] = len(clauses)
		clauses = append(clauses, "`loopx "+c.command+"` gives "+member)
	}
	return clauses
}

// change is a named change, seen from the kind of store that the Goal is in.
type change struct {
	parity.Difference
	command, member string
	// present and other are the values in that kind of store, and in the other.
	present, other string
	// suspicion ends the clause about advice that nothing explains.
	suspicion string
}

// findChanges returns the changes in agents' turns first.
func findChanges(r *evidence.Rehearsal) []change {
	i := slices.IndexFunc(r.Verdicts, func(v evidence.CheckVerdict) bool { return v.Check == CheckChanges })
	if i < 0 {
		return nil
	}
	var ofTurns, ofTodos []change
	for _, d := range r.Verdicts[i].Differences {
		c := change{Difference: d, present: showValue(d, InMarkdown), other: showValue(d, InStore)}
		if r.Plan.SourceKind != authority.KindLegacy {
			c.present, c.other = c.other, c.present
		}
		c.command, c.member, _ = strings.Cut(d.Field, ": ")
		if d.Code == AdviceDiffers && slices.Contains(r.Verdicts[i].Notes, NoCauseOfAdvice) {
			c.suspicion = "; this has no known cause, so LoopX is probably at fault"
		}
		if d.Code == DerivedMemberDiffers {
			_, c.member, _ = strings.Cut(c.member, ".") // without the Todo's place in the list
			ofTodos = append(ofTodos, c)
		} else {
			ofTurns = append(ofTurns, c)
		}
	}
	return append(ofTurns, ofTodos...)
}

// showValue returns a text itself only until the result is stored, and an id or a code without quotes.
func showValue(d parity.Difference, key string) string {
	stored, text := d.Values[key], d.Readable[key]
	if text == "" || text == `"`+stored+`"` {
		return shortDigest(stored)
	}
	return text
}

// The members of the answer about a turn that have words of their own.
const (
	selectedTodo = "selected_todo.todo_id"
	nextAction   = "agent_lane_next_action.todo_id"
	openGate     = "user_todo_summary.gate_open_items.todo_id"
)

// repeatsOffer reports whether an agent's next action only changes as its selected Todo does.
func (c change) repeatsOffer(all []change) bool {
	return c.member == nextAction && slices.ContainsFunc(all, func(o change) bool {
		return o.member == selectedTodo && o.command == c.command && maps.Equal(o.Values, c.Values)
	})
}

// losesOnlyIdleTurns reports whether the move ends an agent's turns without taking a Todo from it.
func (c change) losesOnlyIdleTurns(all []change) bool {
	isLostByMove := c.member == "should_run" && c.present == "true" && c.Values[InMarkdown] == "true"
	return c.Code == AdviceDiffers && isLostByMove && !slices.ContainsFunc(all, func(o change) bool {
		return o.member == selectedTodo && o.command == c.command && o.present != jsondiff.Absent
	})
}

func (c change) agent() string {
	_, agent, _ := strings.Cut(c.command, "--agent-id=")
	return cmp.Or(agent, "the agent")
}

// isOverlookedGate relies on the rule that a gate is only named if LoopX says that it has read just some Todos.
func (c change) isOverlookedGate() bool {
	return c.Code == AdviceDiffers && c.member == openGate && c.Values[InMarkdown] == jsondiff.Absent
}

// describe returns "" for a member that has no words of its own.
func (c change) describe() string {
	agent := c.agent()
	values := c.other + " instead of " + c.present
	offers := nameOffer(c.other) + " instead of " + nameOffer(c.present)
	switch {
	case c.Code == DerivedMemberDiffers:
		return c.member + " of " + c.TodoID + " is " + values
	case c.Code == TaskClassInferred:
		return "the class of " + c.TodoID + " is " + values + ", because a store infers it from the whole text; " +
			"to keep it, write task_class=" + c.present + " into the Todo's loopx:todo comment"
	case c.member == selectedTodo:
		return agent + " is offered " + offers + c.explainOffer()
	case c.member == nextAction && c.Code == NextActionUnbound:
		return agent + "'s next action is " + offers + c.explainOffer()
	case c.isOverlookedGate():
		return "only a store applies the gate " + c.TodoID + " to " + agent + "; LoopX overlooks it in a long Markdown list"
	case c.member == "should_run" && c.other == "true":
		return agent + " gets turns instead of none"
	case c.member == "should_run" && c.present == "true":
		return agent + " no longer gets turns"
	case c.member == "ok" && c.other == "true":
		return "LoopX calls the Goal healthy instead of unhealthy"
	case c.member == "ok":
		return "LoopX calls the Goal unhealthy instead of healthy"
	}
	return ""
}

func (c change) explainOffer() string {
	const cause = ", because only Markdown follows the binding of Next Action"
	switch {
	case c.Code != NextActionUnbound:
		return c.suspicion
	case c.present == c.Values[InMarkdown]: // a store ranks by claim first, and then by priority
		return cause + "; to keep " + c.present + " first, have " + c.agent() + " claim it, " +
			"and give it a higher priority than " + c.other
	}
	return cause
}

func nameOffer(todo string) string {
	if todo == jsondiff.Absent {
		return "no Todo"
	}
	return todo
}
