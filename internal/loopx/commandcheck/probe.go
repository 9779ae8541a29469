package commandcheck

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Depth selects the forms of a command that are sent.
type Depth int

const (
	// Basic sends the acceptance checks of LoopX's RFC.
	Basic Depth = iota
	// All sends every form, and takes a changed policy for a difference.
	All
)

// ProbeResult is the result of a ProbeCheck.
type ProbeResult struct {
	Outcomes []Outcome
	// Refused counts the wrong requests that LoopX refused, and Repeated those that had no second effect.
	Refused, Repeated uint64
	// Turns counts the answers about a turn that obeyed their rule.
	Turns uint64
}

// ProbeCheck is a group of requests, mostly those of one command.
type ProbeCheck struct {
	Name string
	Run  func(context.Context) (ProbeResult, error)
}

// ListChecks returns the checks of a depth. The last one leaves the copy without its store.
func (p *Prober) ListChecks(depth Depth) (checks []ProbeCheck) {
	for _, c := range p.listProbedCommands() {
		if len(p.selectForms(c, depth)) > 0 {
			run := func(ctx context.Context) (ProbeResult, error) { return p.probeCommand(ctx, c, depth) }
			checks = append(checks, ProbeCheck{c.name, run})
		}
	}
	if rules := p.selectTurnRules(depth); len(rules) > 0 {
		run := func(ctx context.Context) (ProbeResult, error) { return p.judgeTurns(ctx, rules) }
		checks = append(checks, ProbeCheck{notchecked.Turn, run})
	}
	if p.Release.UpdatesStateFile() {
		checks = append(checks, ProbeCheck{"the state file", p.checkStateFileUpdate})
	}
	return append(checks, ProbeCheck{"task-lease inspect", p.inspectLeases}, ProbeCheck{"a lost store", p.loseStore})
}

// CountOmitted returns the number of probes that only a greater depth has.
func (p *Prober) CountOmitted(depth Depth) (n uint64) {
	for _, c := range p.listProbedCommands() {
		n += uint64(len(p.selectForms(c, All)) - len(p.selectForms(c, depth)))
	}
	return n + uint64(len(p.selectTurnRules(All))-len(p.selectTurnRules(depth)))
}

func (p *Prober) selectForms(c probedCommand, depth Depth) []form {
	if !p.Release.IsBetween(c.since, "") {
		return nil
	}
	forms := slices.Clone(c.basic)
	if depth == All {
		forms = append(forms, c.further...)
	}
	return slices.DeleteFunc(forms, func(f form) bool { return !f.holdsFor(p.Release) && !f.mayChangeIn(p.Release) })
}

// probeCommand runs a command on a valid sample, and then sends its forms. These are left out if the valid request
// fails, because a flag that LoopX does not know would make each of them fail too.
func (p *Prober) probeCommand(ctx context.Context, c probedCommand, depth Depth) (ProbeResult, error) {
	valid := p.newRequest(c)
	if err := p.replaceHead(ctx, valid.head); err != nil {
		return ProbeResult{}, err
	}
	first, err := p.run(ctx, valid.command)
	result := ProbeResult{Outcomes: []Outcome{first}}
	if err != nil || !first.hasPassed() {
		return result, err
	}
	afterFirst := p.now.Spell()
	for _, f := range p.selectForms(c, depth) {
		q := valid.repeatOn(head.Of(afterFirst))
		if !f.isRepeat {
			q = p.newRequest(c)
		}
		o, err := p.sendForm(ctx, q, f, first, depth)
		if err != nil {
			return result, err
		}
		result.addProbe(o)
	}
	return result, nil
}

func (o Outcome) hasPassed() bool { return o.Unchecked == "" && len(o.Differences) == 0 }

func (r *ProbeResult) addProbe(o Outcome) {
	r.Outcomes = append(r.Outcomes, o)
	switch {
	case !o.hasPassed(), o.isGranted, o.ChangedPolicy != "":
	case o.Code != "":
		r.Refused++
	default:
		r.Repeated++
	}
}

// newRequest returns a valid request on a new sample.
func (p *Prober) newRequest(c probedCommand) *request {
	q := p.newSample()
	q.apply(c.sample...)
	p.now = q.head
	q.command = c.build(q.todoID())
	q.name = c.name
	return q
}

// newSample returns a Todo that check.Agent has claimed and leased, beside a neighbour that Peer has.
func (p *Prober) newSample() *request {
	p.samples++
	q := &request{sampleWriter: *newSampleWriter(p.empty, time.Now())}
	q.prefix += strconv.Itoa(p.samples) + "_"
	p.Samples = q.Samples
	for name, agent := range map[string]string{probed: check.Agent, neighbour: Peer} {
		q.addTodo(name, fields{"claimed_by": agent})
		q.addLease(name, agent, nil)
	}
	return q
}

// sendForm sends a request in a wrong or repeated form. first is the outcome of the valid one.
func (p *Prober) sendForm(ctx context.Context, q *request, f form, first Outcome, depth Depth) (Outcome, error) {
	q.apply(f.edits...)
	if err := p.replaceHead(ctx, q.head); err != nil {
		return Outcome{}, err
	}
	o, seen, err := p.observe(ctx, q.command)
	if err != nil {
		return o, err
	}
	o.form = f.name
	var want effect
	switch {
	case o.Code == loopx.NotUsable:
		o.Unchecked = o.Command + ", sent " + f.name + ", answers " + o.Refusal
	case f.mayChangeIn(p.Release):
		if o.isGranted = o.Code == ""; o.isGranted {
			want = q.effect(seen)
			want.leases[q.todoID()]["write_scopes"] = anyValue{} // the form has replaced those of the valid request
		}
		o.comparePolicy(q.todoID(), f, f.holdsFor(p.Release), depth)
	case f.want == refusal && o.Code == "":
		o.addDifference(q.todoID(), "answer", "a refusal", "success")
	case f.want == firstAnswer && summarizeAnswer(o.reply) != summarizeAnswer(first.reply):
		o.addDifference(q.todoID(), "answer", summarizeAnswer(first.reply), summarizeAnswer(o.reply))
	}
	judge(&o, seen, want)
	return o, nil
}

// comparePolicy names the policy of a form if LoopX has answered otherwise than the table of releases expects.
func (o *Outcome) comparePolicy(id string, f form, isRefusalExpected bool, depth Depth) {
	if isRefusalExpected != o.isGranted {
		return
	}
	verb, want, got := "grants", "a refusal", "success"
	if !o.isGranted {
		verb, want, got = "refuses", got, want
	}
	o.ChangedPolicy = fmt.Sprintf("unlike LoopX %s, this release %s %s", loopx.Newest, verb, f.policy)
	if depth == All {
		o.addDifference(id, "answer", want, got)
		o.Differences[len(o.Differences)-1].Code = reason.PolicyChanged
	}
}

// summarizeAnswer returns what an agent takes from an answer for its next command.
func summarizeAnswer(reply loopx.Reply) string {
	switch {
	case reply.Code() != "":
		return "the refusal " + reply.Code()
	case reply.Lease.Version != 0:
		return fmt.Sprintf("success with lease version %d", reply.Lease.Version)
	}
	return "success for " + reply.TodoID
}
