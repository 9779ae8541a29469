package coordination

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// userGateLeaseSeconds is the duration of the lease with which a user gate is completed. That lease is
// acquired and released in one commit.
const userGateLeaseSeconds = 1

func (d decision) complete() (patch, *Refusal) {
	if refusal := d.requireOpen(); refusal != nil {
		return patch{}, refusal
	}
	done, refusal := d.buildCompletion()
	if refusal != nil {
		return patch{}, refusal
	}
	receipt := Receipt{Continuation: done.continuation, Successors: done.successors, Evidence: done.evidence}
	if d.todo.UserGate && d.todo.Lease.ID == "" && d.cmd.LeaseID == "" {
		key := d.userGateLease()
		if key != nil {
			receipt.LeaseID, receipt.LeaseEpoch = key.ID, key.Epoch
		}
		return patch{done: done, released: key, ttl: userGateLeaseSeconds, receipt: receipt}, nil
	}
	if refusal := d.checkLeaseOrClaimHolder(); refusal != nil {
		return patch{}, refusal
	}
	receipt.LeaseID, receipt.LeaseEpoch = d.todo.Lease.ID, d.todo.Lease.Epoch
	return patch{done: done, endLease: d.todo.Lease.ID != "", receipt: receipt}, nil
}

// userGateLease returns the lease with which a user gate is completed, or nil if the mode requires none.
// LoopX names it after the Todo.
func (d decision) userGateLease() *Lease {
	if d.view.mode() != HardLease {
		return nil
	}
	d.cmd.TTLSeconds = userGateLeaseSeconds
	key := d.newLease(d.todo.Scopes)
	key.ID = "auto-" + d.todo.ID
	return key
}

func (d decision) buildCompletion() (*completion, *Refusal) {
	c := &completion{continuation: activeGoal, successors: append([]string{}, d.cmd.Successors...), evidence: d.cmd.Evidence}
	switch {
	case d.cmd.NoFollowup && len(c.successors) > 0:
		return nil, newRejection(ReasonBothSet, "no_followup", "no follow-up is wanted, but successors are named")
	case d.cmd.NoFollowup:
		c.continuation = noFollowup
	case len(c.successors) > 0:
		c.continuation = successor
	}
	for _, id := range c.successors {
		if _, there := d.view.todo(id); there {
			return nil, newRejection(ReasonTodoExists, "successor_todo_ids", "there is already a Todo with the id of the successor")
		}
	}
	return c, nil
}

func (d decision) create() (patch, *Refusal) {
	return patch{create: true, set: d.cmd.Set, clear: d.cmd.Clear}, nil
}

// update requires the lease if the Todo has one, so that a superseded holder cannot write. It refuses to
// change the status of a Todo that has a holder.
func (d decision) update() (patch, *Refusal) {
	p := patch{set: d.cmd.Set, clear: d.cmd.Clear}
	if len(p.set)+len(p.clear) == 0 {
		return patch{}, newRejection(ReasonInvalid, "set", "there is nothing to set or to clear")
	}
	if d.todo.Status == statusDone || d.todo.Status == statusArchived {
		return patch{}, d.requireOpen()
	}
	if p.set["status"] != nil && d.todo.holder() != "" {
		return patch{}, newRejection(ReasonClaimed, "set/status", "the Todo already has a holder")
	}
	if d.todo.Lease.ID == "" && d.cmd.LeaseID == "" {
		return p, nil
	}
	p.receipt.LeaseID, p.receipt.LeaseEpoch = d.todo.Lease.ID, d.todo.Lease.Epoch
	return p, d.checkLeaseFence()
}

func (d decision) supersede() (patch, *Refusal) {
	if refusal := d.requireOpen(); refusal != nil {
		return patch{}, refusal
	}
	if _, there := d.view.todo(d.cmd.SupersededBy); !there || d.cmd.SupersededBy == d.todo.ID {
		return patch{}, newRejection(ReasonUnknownTodo, "superseded_by", "there is no other Todo with that id")
	}
	if d.needsLease() || d.todo.ClaimedBy != "" {
		if refusal := d.checkLeaseOrClaimHolder(); refusal != nil {
			return patch{}, refusal
		}
	}
	receipt := Receipt{SupersededBy: d.cmd.SupersededBy, LeaseID: d.todo.Lease.ID, LeaseEpoch: d.todo.Lease.Epoch}
	return patch{supersededBy: d.cmd.SupersededBy, endLease: d.todo.Lease.ID != "", receipt: receipt}, nil
}

func (d decision) archive() (patch, *Refusal) {
	if d.todo.Status != statusDone {
		return patch{}, newRejection(ReasonNotDone, "todo_id", "the Todo is "+d.todo.Status)
	}
	return patch{archive: true}, nil
}

// override changes a claim without its lease. The receipt records that permanently.
func (d decision) override() (patch, *Refusal) {
	if !slices.Contains(d.Delegates, d.env.Actor.AgentID) {
		return patch{}, newRejection(ReasonNotDelegated, "actor", "the agent has no delegated authority")
	}
	if refusal := d.requireOpen(); refusal != nil {
		return patch{}, refusal
	}
	if d.todo.holder() == "" {
		return patch{}, newRejection(ReasonNotClaimed, "todo_id", "nobody has the Todo")
	}
	owner := d.cmd.NewOwner
	receipt := Receipt{Overridden: true, OverrideCode: d.cmd.ReasonCode}
	if lease := d.todo.Lease; lease.ID != "" {
		receipt.SupersededOwner, receipt.SupersededEpoch = lease.Owner, lease.Epoch
	}
	if owner != "" && !d.todo.permits(owner) {
		return patch{}, newRejection(ReasonIneligible, "new_owner", "the agent may not take this Todo")
	}
	return patch{claim: &owner, endLease: d.todo.Lease.ID != "", receipt: receipt}, nil
}

// switchMode changes the handoff mode, but only if no open Todo is claimed and every lease is released.
// An expired lease blocks it too, since its holder may still be working.
func (d decision) switchMode() (patch, *Refusal) {
	before := d.view.mode()
	if before == d.cmd.Mode {
		return patch{}, newRejection(ReasonModeSame, "handoff_mode", "the Goal already has that mode")
	}
	offenders := d.view.claimedTodoIDs()
	for _, lease := range d.view.unreleasedLeases() {
		offenders = append(offenders, lease.TodoID)
	}
	if len(offenders) > 0 {
		slices.SortFunc(offenders, canonical.CompareKeys)
		refusal := newRejection(ReasonNotQuiescent, "handoff_mode", "work is in progress")
		refusal.Offenders = slices.Compact(offenders)
		return patch{}, refusal
	}
	return patch{mode: d.cmd.Mode, receipt: Receipt{Mode: d.cmd.Mode, PreviousMode: before}}, nil
}
