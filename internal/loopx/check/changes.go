package check

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
)

// Change classifies a difference between Markdown files and a store that loses no data and stops no agent. An operator
// cannot mend it, but has to know of it.
type Change int

// The values of Change.
const (
	NoChange      Change = iota // the difference is a fault
	DerivedMember               // a Todo's member that no record can have
	OtherAdvice                 // what LoopX advises, such as the selected Todo
	BetterHealth                // LoopX calls Markdown unhealthy, and the store healthy
	UnboundAction               // the advice differs because only Markdown follows the binding of Next Action
	InferredClass               // a Todo without a task class gets another one from its whole text
)

// selections are the members of the answer about a turn that have the Todo which the agent is offered.
var selections = []string{"selected_todo", "agent_lane_next_action"}

// openGates is the member of that answer with the gates that apply to the agent.
const openGates = "user_todo_summary.gate_open_items"

// maxListedGates is where LoopX cuts that list, in a store too.
const maxListedGates = 3

// advicePaths are those decisionPaths that do not say whether an agent may work.
var advicePaths = map[Reader][]string{
	Status: {"attention_queue.items.status", "attention_queue.items.waiting_on",
		"attention_queue.items.agent_next_actions"},
	Quota: append([]string{"decision", "effective_action"}, selections...),
}

var recordFields = head.LegacyContract().Fields

func (d Difference) isAdvice(reader Reader) bool {
	return slices.ContainsFunc(advicePaths[reader], func(path string) bool { return isWithin(d.member, path) })
}

func (d Difference) isCount() bool { return strings.HasSuffix(d.Field, "_count") }

func (d Difference) isGate() bool { return isWithin(d.member, openGates) }

func (d Difference) isDerivedMember() bool {
	names := strings.Split(d.member, ".")
	isOfTodo := len(names) > 1 && (names[0] == "todos" || names[0] == "todo")
	return isOfTodo && !slices.Contains(recordFields, names[1])
}

// classifyChanges judges the differences between Markdown files and a store by their consequence. Advice that comes
// with a fault follows from it, and is no change of its own.
func (c *Comparison) classifyChanges(reader Reader, files, store answer) {
	isHealthier := isUnhealthyOnlyIn(files, store, reader)
	hasOnlyAdvice := c.differsOnlyInAdvice(reader)
	for i, d := range c.Differences {
		switch {
		case reader == TodoList && d.isDerivedMember():
			c.Differences[i].Change = DerivedMember
		case hasOnlyAdvice:
			c.Differences[i].Change = OtherAdvice
		case isHealthier && !d.isCount() && !d.isGate():
			c.Differences[i].Change = BetterHealth
		}
	}
}

func (c *Comparison) differsOnlyInAdvice(reader Reader) bool {
	return !slices.ContainsFunc(c.Differences, func(d Difference) bool { return !d.isAdvice(reader) })
}

// excuseBinding excuses the advice that differs because Markdown selects the Todo to which Next Action is bound, and
// the store another one.
func (c *Comparison) excuseBinding(reader Reader, bound string) {
	selectsBoundTodo := func(d Difference) bool {
		return d.TodoID == bound && strings.HasSuffix(d.member, ".todo_id") && strings.HasPrefix(d.Got, "todo_")
	}
	for i, d := range c.ExcusedChanges { // another exception came first, as in a long list
		if selectsBoundTodo(d) {
			c.ExcusedChanges[i].Change = UnboundAction
		}
	}
	if !slices.ContainsFunc(c.Differences, selectsBoundTodo) || !c.differsOnlyInAdvice(reader) {
		return
	}
	for _, d := range c.Differences {
		c.addExcusedChange(d, UnboundAction)
	}
	c.Differences = nil
	c.noteException(exceptBinding)
}

// excuseInferredClasses excuses the task classes of the given Todos.
func (c *Comparison) excuseInferredClasses(todos []string) {
	c.Differences = slices.DeleteFunc(c.Differences, func(d Difference) bool {
		if d.member != "todos.task_class" || !slices.Contains(todos, d.TodoID) {
			return false
		}
		c.addExcusedChange(d, InferredClass)
		c.noteException(exceptInferredClass)
		return true
	})
}

// withdrawExcuses takes back the excuse for lost work, and for a gate that its cause does not explain. A long list
// hides Todos from Markdown, and never from a store.
func (c *Comparison) withdrawExcuses(p Pair, files, store answer) {
	c.ExcusedChanges = slices.DeleteFunc(c.ExcusedChanges, func(d Difference) bool {
		if !d.isLostWork(p, files, store) && !d.isUnexplainedGate(files, store) {
			return false
		}
		d.Change = NoChange
		c.Differences = append(c.Differences, d)
		return true
	})
}

// isLostWork reports whether the store takes an agent's turn, or leaves it a turn without a Todo. An agent that is
// still eligible, and was offered no Todo, has only lost an idle turn.
func (d Difference) isLostWork(p Pair, files, store answer) bool {
	isEligible := store.valueAt("state") == "eligible"
	hadTodo := todoID(files.valueAt("selected_todo")) != ""
	switch {
	case d.member == "selected_todo.todo_id":
		return d.Change == OtherAdvice && d.Got == jsondiff.Absent && store.valueAt("should_run") == true
	case d.member != "should_run" || d.Want != "true":
		return false
	case p.Across == FromRendered: // the Goal is in a store, so its agents already wait at a hidden gate
		return isEligible && hadTodo
	}
	return !isEligible || hadTodo || len(p.Reclassified) > 0
}

// isUnexplainedGate reports whether only one answer has a gate, although the other has all of its gates.
func (d Difference) isUnexplainedGate(files, store answer) bool {
	switch {
	case !d.isGate():
		return false
	case d.Want == jsondiff.Absent:
		return files.valueAt("user_todo_summary", "work_counts", "complete") == true
	}
	return len(indexIDs(store.valueAt(strings.Split(openGates, ".")...))) < maxListedGates
}

func (c *Comparison) addExcusedChange(d Difference, change Change) {
	d.Change = change
	c.ExcusedChanges = append(c.ExcusedChanges, d)
}
