// Package commandcheck runs LoopX's commands that commit on a disposable copy of a Goal, and judges each by its
// intended effect and by what it must leave alone. All of LoopX's stores share these commands, so a comparison of
// stores cannot find a fault in them. The head is read with this program's code; LoopX's answer proves nothing.
//
// A probe is a wrong or repeated request, which must change nothing. A Prober sends those.
package commandcheck

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Peer is the agent to and from whom leases are transferred. The copy's registry must list it beside check.Agent.
const Peer = check.Agent + "-peer"

// Copy is a disposable copy of a Goal, to which Samples have been added.
type Copy struct {
	check.Driver
	Release loopx.Release
	Samples Samples
	// Load reads the copy's head.
	Load func(context.Context) (head.Head, error)
	// IsMarkdown says that the Goal is in Markdown files, where a Todo's index is its place in its section.
	IsMarkdown bool
}

// Outcome is the result of one command.
type Outcome struct {
	// Step has the command as package notchecked names it, and LoopX's refusal.
	check.Step
	// Unchecked says why the command was not run, was refused, or could not be judged in full; "" if it was checked.
	Unchecked string
	// IsSkipped says that the command was not run.
	IsSkipped bool
	// IsExcused says that the Goal's rules or the release's limits kept the command from being checked.
	IsExcused bool
	// Compared counts the Todos and leases that were judged.
	Compared uint64
	// Differences have the key "expected" and the key "loopx" in their values.
	Differences []parity.Difference
	// Notes name the changes that were not judged.
	Notes []string
	// ChangedPolicy says which policy a release after loopx.Newest has changed; "" if none.
	ChangedPolicy string

	// stoppedBy is the refusal of this command, or of an earlier one that it needs.
	stoppedBy check.Step
	// form names the way in which a probe is wrong or repeated.
	form string
	// isGranted says that LoopX's policy allows the probe, which is then no wrong request.
	isGranted bool
	reply     loopx.Reply
}

// runner runs commands on a copy, and keeps its newest head.
type runner struct {
	Copy
	now      head.Head
	outcomes []Outcome
}

// command is one of LoopX's commands, with the effect that it must have.
type command struct {
	name string
	args []string
	// effect is called after the command has run.
	effect func(observation) effect
	// mustAnswer makes an invalid answer an error instead of a refusal.
	mustAnswer bool
}

// observation is what was seen of a command.
type observation struct {
	before, after head.Head
	began, ended  time.Time
}

// run runs a command and judges it. A refused command is judged only if it has changed a Todo or a lease.
func (r *runner) run(ctx context.Context, c command) (Outcome, error) {
	o, seen, err := r.observe(ctx, c)
	if err != nil {
		return o, err
	}
	if o.Code == "" || !hasSameRecords(seen.before, seen.after) {
		judge(&o, seen, c.effect(seen))
	}
	if o.Code != "" {
		o.Unchecked = o.Command + " answers " + strings.TrimSuffix(o.Refusal, ".")
		o.stoppedBy = o.Step
	}
	r.outcomes = append(r.outcomes, o)
	return o, nil
}

// observe runs a command, and reads the head after it.
func (r *runner) observe(ctx context.Context, c command) (Outcome, observation, error) {
	seen := observation{before: r.now, began: time.Now()}
	o, err := r.ask(ctx, c)
	if err != nil {
		return o, seen, err
	}
	seen.ended = time.Now()
	r.now, err = r.Load(ctx)
	seen.after = r.now
	return o, seen, err
}

func (r *runner) ask(ctx context.Context, c command) (o Outcome, err error) {
	o.Command = c.name
	o.reply, err = r.Session.Run(ctx, r.Goal, c.args...)
	if failure, is := errors.AsType[*loopx.RunError](err); is && failure.Unreadable && !c.mustAnswer {
		o.Code = loopx.NotUsable // as after an unknown flag, or a crash
		o.Refusal = "nothing that can be read: " + failure.Err.Error()
		return o, nil
	}
	if err != nil {
		return o, err
	}
	o.Code = o.reply.Code()
	o.Refusal = r.Refusal(o.reply)
	if i := slices.Index(c.args, "--todo-id"); i >= 0 { // the id of an added Todo differs between copies
		o.Refusal = strings.ReplaceAll(o.Refusal, c.args[i+1], "TODO")
	}
	return o, nil
}

// skip records that a command was not run. cause has the reason.
func (r *runner) skip(name string, cause Outcome) {
	r.outcomes = append(r.outcomes, Outcome{
		Step:      check.Step{Command: name},
		Unchecked: cause.Unchecked,
		IsSkipped: true,
		IsExcused: cause.IsExcused,
		stoppedBy: cause.stoppedBy,
	})
}
