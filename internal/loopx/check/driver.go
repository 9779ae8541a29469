package check

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// Agent is the id of the agent that works on a copy. The copy's registry must list it.
const Agent = "loopx-migrate-trial"

// LeaseSeconds is the length of Agent's lease.
const LeaseSeconds = 600

// Advancement is LoopX's task class for ordinary work.
const Advancement = "advancement_task"

// taskClasses are the task classes to try, in order. Acceptance checks with the scope all_advancement refuse ordinary
// work that the owner has not bound, but do not apply to a blocker.
var taskClasses = []string{Advancement, "blocker"}

// Driver runs LoopX commands on one disposable copy of a Goal.
type Driver struct {
	Session *loopx.Session // an isolated one
	Goal    loopx.Goal
	Dir     string // holds the copy
}

// List lists all Todos.
func (d Driver) List(ctx context.Context) (loopx.Reply, error) { return d.run(ctx, "todo", "list") }

func (d Driver) run(ctx context.Context, command ...string) (loopx.Reply, error) {
	reply, err := d.Session.Run(ctx, d.Goal, command...)
	if run, is := errors.AsType[*loopx.RunError](err); is && run.Unreadable {
		run.Err = errors.New(d.withoutPaths(run.Err.Error()))
	}
	return reply, err
}

// Refusal is LoopX's code and message, or "" if it did not refuse.
func (d Driver) Refusal(reply loopx.Reply) string { return d.withoutPaths(reply.Refusal()) }

// withoutPaths removes the temporary folders from a text: it may enter a plan, which has to
// come out the same when it is made again.
func (d Driver) withoutPaths(text string) string {
	return strings.NewReplacer(d.Dir, "COPY", d.Session.Dir, "TMPDIR").Replace(text)
}

// Step is one command and its outcome.
type Step struct {
	Command string // group and verb
	Code    string // of a refusal; "" if the command succeeded
	Refusal string // the code with LoopX's message
}

// Work is the result of Driver.Work.
type Work struct {
	Steps []Step
	// Todo is the id of the Todo that was added, claimed and completed, and Class its task class. Both are empty if
	// the Goal's rules refused every class.
	Todo, Class string
}

// Work does what an agent does: it adds a Todo, leases it unless the Goal has soft claims, claims it,
// renews the lease and completes the Todo. After a refusal it starts again with another class.
//
// Only a Todo that it has just added is completed. Such a Todo has no validation command and is bound to
// no acceptance check, so LoopX runs none of the Goal's commands.
func (d Driver) Work(ctx context.Context, projection authority.Canonical) (w Work, err error) {
	h := head.Of(projection)
	for _, class := range taskClasses {
		title := "Try the migrated Goal as " + class
		for n := 2; bytes.Contains(projection, []byte(title)); n++ { // LoopX would answer with the Todo that has this text
			title = "Try the migrated Goal " + strconv.Itoa(n) + " as " + class
		}
		a := attempt{Driver: d, work: &w, leased: h.Members.Text("handoff_mode") != "soft_claim", version: 1}
		a.todo = a.runStep(ctx, "todo", "add", "--role", "agent", "--task-class", class, "--text", "[P2] "+title).TodoID
		if h.Todos.Text(a.todo) != nil {
			return w, &loopx.RunError{Why: "todo add answered with " + a.todo + ", which the Goal already had"}
		}
		a.claimAndComplete(ctx)
		if a.err != nil {
			return w, a.err
		}
		if !a.refused {
			w.Todo, w.Class = a.todo, class
			break
		}
	}
	return w, nil
}

// attempt is the work on one Todo. It ends with its first refusal or error.
type attempt struct {
	Driver
	work    *Work
	todo    string
	version int // of the lease
	leased  bool
	refused bool
	err     error
}

func (a *attempt) claimAndComplete(ctx context.Context) {
	lease := []string{"--todo-id", a.todo, "--owner", Agent, "--idempotency-key", Agent, "--ttl-seconds", strconv.Itoa(LeaseSeconds)}
	complete := []string{"todo", "complete", "--todo-id", a.todo, "--agent-id", Agent, "--evidence", "tried", "--no-follow-up"}
	if a.leased {
		a.runStep(ctx, append([]string{"task-lease", "acquire"}, lease...)...)
	}
	a.runStep(ctx, "todo", "claim", "--todo-id", a.todo, "--claimed-by", Agent, "--agent-id", Agent)
	if a.leased {
		a.runStep(ctx, append([]string{"task-lease", "renew", "--expected-version", strconv.Itoa(a.version)}, lease...)...)
		complete = append(complete, "--task-lease-idempotency-key", Agent, "--task-lease-expected-version", strconv.Itoa(a.version))
	}
	a.runStep(ctx, complete...)
}

func (a *attempt) runStep(ctx context.Context, command ...string) (reply loopx.Reply) {
	if a.refused || a.err != nil {
		return reply
	}
	if reply, a.err = a.run(ctx, command...); a.err != nil {
		return reply
	}
	step := Step{Command: loopx.Verb(command), Code: reply.Code(), Refusal: a.Refusal(reply)}
	if a.todo != "" { // its id is random
		step.Refusal = strings.ReplaceAll(step.Refusal, a.todo, "TODO")
	}
	a.work.Steps, a.refused, a.version = append(a.work.Steps, step), step.Code != "", max(a.version, reply.Lease.Version)
	return reply
}

// Refused is the first step that LoopX refused, or nil.
func (w Work) Refused() *Step {
	if i := slices.IndexFunc(w.Steps, func(s Step) bool { return s.Code != "" }); i >= 0 {
		return &w.Steps[i]
	}
	return nil
}

// Mismatch is a command whose outcome differs from that on the control, a copy of the Goal in another kind of store.
type Mismatch struct{ Got, Want Step }

// String names the command and both outcomes.
func (m Mismatch) String() string {
	text := m.Got.Command + " succeeded"
	if m.Got.Code != "" {
		text = m.Got.Command + " answered " + m.Got.Refusal
	}
	if m.Want.Code != "" {
		text += ", but on the control it answered " + m.Want.Refusal
	}
	return text
}

// Compare returns the first command whose outcome differs from the control's; later differences are its consequences.
// A refusal on both copies comes from the Goal's own rules. Without a control, every refusal is a mismatch.
func (w Work) Compare(control *Work) *Mismatch {
	for i, got := range w.Steps {
		var want Step
		if control != nil && i < len(control.Steps) {
			want = control.Steps[i]
		}
		if got.Code != want.Code {
			return &Mismatch{got, want}
		}
	}
	return nil
}

// Untried describes the writes that could not be tried because LoopX refused a step, or returns "" if it refused none.
func (w Work) Untried() string {
	refused := w.Refused()
	if refused == nil {
		return ""
	}
	text := "in every store, " + refused.Command + " answers " + strings.TrimSuffix(refused.Refusal, ".")
	switch {
	case w.Todo != "":
		return text + "; a Todo of class " + w.Class + " was claimed and completed instead"
	case slices.ContainsFunc(w.Steps, func(s Step) bool { return s.Code == "" }):
		return text + "; a Todo was added, but none could be completed"
	}
	return text + "; no write could be tried"
}
