package commandcheck

import (
	"context"
	"errors"
	"strconv"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// inspectLeases compares LoopX's description of a live and of an expired lease with the head. A reader that is wrong
// on every store would agree with itself.
func (p *Prober) inspectLeases(ctx context.Context) (result ProbeResult, err error) {
	q := p.newSample()
	q.apply(expireLease)
	if err := p.replaceHead(ctx, q.head); err != nil {
		return result, err
	}
	for _, id := range []string{q.id(neighbour), q.todoID()} {
		o, err := p.run(ctx, newReadCommand("task-lease", "inspect", "--todo-id", id))
		if err != nil {
			return result, err
		}
		if o.Code == "" {
			text, _ := canonical.Append(nil, o.reply.Text) // an invalid answer has none of the fields
			answer := canonical.MapOf(text)
			o.compareFields(leaseRecord, id, q.head.Leases.Of(id), canonical.MapOf(answer["lease"]), fields{})
			o.compareIntended(id, "active", id != q.todoID(), answer["active"])
		}
		result.Outcomes = append(result.Outcomes, o)
	}
	return result, nil
}

func newReadCommand(args ...string) command {
	return command{name: loopx.Verb(args), args: args, effect: func(observation) effect { return effect{} }}
}

// loseStore deletes the copy's store, and so must come last. A read and a write must then fail, instead of using the
// Markdown file or a new store.
func (p *Prober) loseStore(ctx context.Context) (result ProbeResult, err error) {
	if err := p.replaceHead(ctx, p.newSample().head); err != nil {
		return result, err
	}
	newCommands := func(n int) []command {
		add := p.add("[P2] "+p.Samples.title(strconv.Itoa(n)), p.Samples.class)
		add.name = notchecked.Add
		return []command{newReadCommand("todo", "list"), add}
	}
	for _, c := range newCommands(1) {
		if o, err := p.run(ctx, c); err != nil || !o.hasPassed() {
			return ProbeResult{Outcomes: []Outcome{o}}, err
		}
	}
	path := p.store.Path
	if err := errors.Join(system.RemoveAll(path), system.RemoveAll(path+"-wal")); err != nil {
		return result, err
	}
	for _, c := range newCommands(2) {
		o, err := p.ask(ctx, c)
		if err != nil {
			return result, err
		}
		o.form = "without the store"
		if o.Code == "" {
			o.addDifference("", "answer", "a refusal", "success")
		}
		result.addProbe(o)
	}
	return result, nil
}
