package commandcheck

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
)

// The further samples of a turn. The probed Todo is the most urgent, and the neighbour is Peer's.
const (
	spare = "less_urgent" // its id comes first, so that only its priority puts it behind
	gate  = "gate"
)

// turnRule is a change to the samples, and what check.Agent must then be offered. All stores share the code that
// decides on a turn, and from 2.2 there is no Markdown arm to compare them with.
type turnRule struct {
	form
	// offered is the name of a sample, or noTurn.
	offered string
}

const noTurn = ""

func offers(sample, situation string, edits ...edit) turnRule {
	return turnRule{form{name: situation, edits: edits}, sample}
}

// turnsSince is the first release that is known to decide on a turn from the store alone.
const turnsSince = "1.1.0"

var (
	decisionScope = fields{
		"schema_version": "decision_scope_v0",
		"kind":           "production",
		"granularity":    "action",
		"scope_key":      "deploy",
	}
	needDecision = setTodo(fields{"required_decision_scopes": []fields{decisionScope}})

	// The first rule shows that the others are the only reason for a withheld turn or Todo.
	basicTurns = []turnRule{
		offers(probed, "by an agent that is free to work"),
		offers(noTurn, "by a gated agent", addGate(nil)),
		offers(spare, "by an agent that the most urgent Todo excludes", excluded.edits...),
		offers(spare, "while the most urgent Todo waits for another", waitForNeighbour),
	}
	furtherTurns = []turnRule{
		offers(probed, "while another agent is gated", addGate(fields{"blocks_agent": Peer})),
		offers(spare, "while another agent has claimed the most urgent Todo", rivalsClaim.edits...),
		offers(spare, "by an agent that has claimed a less urgent Todo", claimSpare),
		offers(spare, "while the most urgent Todo is deferred",
			setTodo(fields{"status": "deferred", "done": true}), waitForNeighbour),
		offers(spare, "by an agent that lacks a capability for the most urgent Todo",
			setTodo(fields{"required_capabilities": []string{"gpu"}})),
		offers(spare, "while the most urgent Todo needs a decision",
			needDecision, addGate(fields{"decision_scope": decisionScope})),
	}
)

// addGate adds an open gate for check.Agent, with the given fields changed.
func addGate(changed fields) edit {
	usual := fields{"role": "user", "task_class": "user_gate", "blocks_agent": check.Agent, "action_kind": "decide"}
	return func(q *request) { q.addTodo(gate, merge(usual, changed)) }
}

func claimSpare(q *request) { setFields(&q.head.Todos, q.id(spare), fields{"claimed_by": check.Agent}) }

func (p *Prober) selectTurnRules(depth Depth) []turnRule {
	switch {
	case !p.Release.IsBetween(turnsSince, ""):
		return nil
	case depth == All:
		return slices.Concat(basicTurns, furtherTurns)
	}
	return basicTurns
}

// judgeTurns asks for a turn under each rule. If the first one fails, the others would fail or pass for its reason.
func (p *Prober) judgeTurns(ctx context.Context, rules []turnRule) (result ProbeResult, err error) {
	for i, rule := range rules {
		o, err := p.judgeTurn(ctx, rule)
		if err != nil {
			return result, err
		}
		result.Outcomes = append(result.Outcomes, o)
		if o.hasPassed() {
			result.Turns++
		} else if i == 0 {
			break
		}
	}
	return result, nil
}

func (p *Prober) judgeTurn(ctx context.Context, rule turnRule) (Outcome, error) {
	q := p.newSample()
	q.addTodo(spare, nil)
	q.apply(removeLease, replaceTodo(fields{"text": "[P0] " + q.title(probed), "priority": "P0"}))
	q.apply(rule.edits...)
	if err := p.replaceHead(ctx, q.head); err != nil {
		return Outcome{}, err
	}
	args := append(strings.Fields(notchecked.Turn), "--agent-id", check.Agent)
	o, seen, err := p.observe(ctx, command{name: notchecked.Turn, args: args})
	if err != nil {
		return o, err
	}
	o.form = rule.name
	var turn struct {
		ShouldRun *bool `json:"should_run"`
		Selected  struct {
			TodoID string `json:"todo_id"`
		} `json:"selected_todo"`
	}
	isReadable := json.Unmarshal(o.reply.Text, &turn) == nil && turn.ShouldRun != nil
	switch mustRun := rule.offered != noTurn; {
	case o.Code != "":
		o.Unchecked = o.Command + ", sent " + rule.name + ", answers " + o.Refusal
	case !isReadable:
		o.addDifference("", "should_run", strconv.FormatBool(mustRun), jsondiff.Absent)
	case *turn.ShouldRun != mustRun:
		o.addDifference("", "should_run", strconv.FormatBool(mustRun), strconv.FormatBool(*turn.ShouldRun))
	case mustRun && turn.Selected.TodoID != q.id(rule.offered):
		o.addDifference("", "selected_todo", q.id(rule.offered), cmp.Or(turn.Selected.TodoID, jsondiff.Absent))
	}
	judge(&o, seen, effect{})
	return o, nil
}
