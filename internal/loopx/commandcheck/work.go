package commandcheck

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
)

// The samples that commands work on. Each command has its own: after another command, a record's times would be too
// recent to show that they were left as they were.
const (
	toClaim     = "to_claim"
	toUpdate    = "to_update"
	toBlock     = "to_block"
	toComplete  = "to_complete"
	toSupersede = "to_supersede"
	toAcquire   = "to_acquire"
	toRenew     = "to_renew"
	toTransfer  = "to_transfer"
	toHandOver  = "to_hand_over"
	toRelease   = "to_release"
)

// AddWorkSamples returns a head with the Todos and leases that Work needs.
func AddWorkSamples(projection authority.Canonical, now time.Time) (authority.Canonical, Samples) {
	w := newSampleWriter(projection, now)
	w.addBystanders()
	addHeld := func(name, owner string, isClaimed bool) {
		todo := fields{
			"index":                 w.nextIndex(),
			"created_by":            Peer,
			"task_domain":           "rehearsal",
			"evidence":              "earlier evidence",
			"required_write_scopes": w.scopes(name),
			"target_capabilities":   []string{"rehearsal"},
		}
		if isClaimed {
			todo["claimed_by"] = owner
		}
		w.addTodo(name, todo)
		w.addLease(name, owner, nil)
	}
	w.addTodo(toBlock, fields{"claimed_by": check.Agent})
	addHeld(toClaim, check.Agent, false)
	addHeld(toUpdate, check.Agent, true)
	addHeld(toComplete, check.Agent, true)
	addHeld(toSupersede, Peer, true)
	addHeld(toRenew, check.Agent, true)
	addHeld(toTransfer, check.Agent, false)
	addHeld(toHandOver, Peer, true)
	addHeld(toRelease, check.Agent, true)
	w.addTodo(toAcquire, nil)
	w.addLease(toAcquire, Peer, fields{
		"status":       "released",
		"released_at":  formatTime(w.past),
		"write_scopes": w.scopes("earlier"),
	})
	return w.head.Spell(), w.Samples
}

// WorkResult is the result of Copy.Work.
type WorkResult struct {
	// Basic is the life of a new Todo, in the steps of check.Driver.Work.
	Basic check.Work
	// BasicOutcomes are those of Basic, and OtherOutcomes those of the commands on the samples.
	BasicOutcomes, OtherOutcomes []Outcome
}

// Work has LoopX run an agent's everyday commands: first on a Todo that it adds, and then on the samples.
func (c Copy) Work(ctx context.Context) (result WorkResult, err error) {
	r := &runner{Copy: c}
	if r.now, err = c.Load(ctx); err != nil {
		return result, err
	}
	if result.Basic, err = r.workOnNewTodo(ctx); err != nil {
		return result, err
	}
	result.BasicOutcomes = r.outcomes
	r.outcomes = nil
	err = r.workOnSamples(ctx)
	result.OtherOutcomes = r.outcomes
	return result, err
}

// step is a command that is built only when its turn has come, because it names the lease's newest version.
type step struct {
	name  string
	build func() command
}

// workOnNewTodo adds, leases, claims, renews and completes a Todo. After a refusal it starts again with the class to
// which acceptance checks do not apply.
func (r *runner) workOnNewTodo(ctx context.Context) (work check.Work, err error) {
	for _, class := range []string{check.Advancement, blocker} {
		start, before := len(r.outcomes), r.now
		text := "[P2] " + lengthen(r.Samples.title(class))
		todo := func() string { return findNewTodo(before, r.now, text) }
		isDone, err := r.runSteps(ctx, true, []step{
			{notchecked.Add, func() command { return r.addInDetail(text, class) }},
			{notchecked.Acquire, func() command { return r.acquire(todo(), nil) }},
			{notchecked.Claim, func() command { return r.claim(todo()) }},
			{notchecked.Renew, func() command { return r.renew(todo()) }},
			{notchecked.Complete, func() command { return r.complete(todo()) }},
		})
		if err != nil {
			return work, err
		}
		for _, o := range r.outcomes[start:] {
			if !o.IsSkipped {
				work.Steps = append(work.Steps, o.Step)
			}
		}
		if isDone {
			work.Todo = todo()
			work.Class = class
			break
		}
	}
	return work, nil
}

func (r *runner) workOnSamples(ctx context.Context) error {
	id := r.Samples.id
	for _, s := range []step{
		{notchecked.Claim, func() command { return r.claim(id(toClaim)) }},
		{notchecked.Renew, func() command { return r.renew(id(toRenew)) }},
		{notchecked.Update, func() command { return r.update(id(toUpdate)) }},
		{notchecked.Block, func() command { return r.block(id(toBlock)) }},
		{notchecked.CompleteWithNext, func() command { return r.completeWithSuccessor(id(toComplete)) }},
		{notchecked.Transfer, func() command { return r.transfer(id(toTransfer), Peer) }},
		{notchecked.Release, func() command { return r.release(id(toRelease)) }},
		{notchecked.Acquire, func() command { return r.acquire(id(toAcquire), r.Samples.variedScopes(toAcquire)) }},
		{notchecked.TransferClaim, func() command { return r.transferWithClaim(id(toHandOver), check.Agent) }},
		{notchecked.Supersede, func() command { return r.supersede(id(toSupersede)) }},
	} {
		if _, err := r.runSteps(ctx, false, []step{s}); err != nil {
			return err
		}
	}
	return nil
}

// runSteps runs commands of which each needs the one before it, and reports whether none was refused.
func (r *runner) runSteps(ctx context.Context, mustAnswer bool, steps []step) (isDone bool, err error) {
	var last Outcome
	for _, s := range steps {
		if why := r.whyModeForbids(s.name); why != "" {
			r.skip(s.name, Outcome{Unchecked: why, IsExcused: true})
			continue
		}
		c := s.build()
		if last.Unchecked == "" && slices.Contains(c.args, noTodo) {
			last.Unchecked = notchecked.Add + " has added no Todo"
		}
		if last.Unchecked != "" {
			r.skip(s.name, last)
			continue
		}
		c.name = s.name
		c.mustAnswer = mustAnswer
		if last, err = r.run(ctx, c); err != nil {
			return false, err
		}
	}
	return last.Unchecked == "", nil
}

// whyModeForbids says why there is no such command in the Goal's handoff mode, or returns "".
func (r *runner) whyModeForbids(name string) string {
	switch mode := handoffMode(r.now); {
	case mode == coordination.SoftClaim && strings.HasPrefix(name, "task-lease "):
		return "the handoff mode soft_claim has no leases"
	case mode == coordination.LegacyMode && name == notchecked.TransferClaim:
		return "the handoff mode legacy does not transfer claims"
	case mode == coordination.HardLease && name == notchecked.Block && r.Release.UpdateNeedsLease():
		return "in a store, this release updates no Todo without a lease"
	}
	return ""
}
