package coordination

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Apply executes a command. Every command takes the same steps: load the head, look up the operation id,
// check the head's store binding, validate, decide, and commit state and receipt together. If the commit
// is not acknowledged, Apply first looks for its receipt.
func (a *Authority) Apply(ctx context.Context, e Envelope) Result {
	switch {
	case !operationPattern.MatchString(e.OperationID):
		return Result{}.refuse(newRejection(ReasonInvalid, "operation_id", "malformed"), nil)
	case e.GoalID != a.Store.GoalID():
		return Result{}.refuse(newRejection(ReasonGoal, "goal_id", "the store belongs to another Goal"), nil)
	}
	_, invalid := ParseEnvelope(e.Canonical())
	return a.run(ctx, operation{e.OperationID, e.Digest(), func(ctx context.Context, head authority.Head) (Step, error) {
		v, err := a.parseHeadView(ctx, head)
		if err != nil {
			return Step{}, err
		}
		if bound := v.binding(); bound != "" {
			if err := a.checkStoreIdentity(ctx, bound); err != nil {
				return Step{}, err
			}
		}
		if v.goal() != e.GoalID {
			return Step{}, newRejection(ReasonGoal, "goal_id", "the head belongs to another Goal")
		}
		// Refuse an invalid command only now, so that an operation id that was already applied is
		// answered from its receipt.
		if invalid != nil {
			return Step{}, invalid
		}
		return decideNextStep(v, e, decisionContext{Now: a.Clock(), Grace: a.Grace, Delegates: a.Delegates})
	}})
}

// decisionContext is the input of a decision other than the head and the command.
type decisionContext struct {
	Now       time.Time
	Grace     time.Duration
	Delegates []string
}

type decision struct {
	decisionContext
	view view
	env  Envelope
	cmd  Command
	todo Todo
}

// decisions maps each command to its rule, which returns a patch or a refusal.
var decisions = map[Verb]func(decision) (patch, *Refusal){
	ClaimWork: decision.claim, RenewWork: decision.renew, ReleaseWork: decision.release, ReclaimWork: decision.reclaim,
	CompleteWork: decision.complete, CreateTodo: decision.create, UpdateTodo: decision.update, SupersedeTodo: decision.supersede,
	ArchiveTodo: decision.archive, OverrideClaim: decision.override, SetHandoffMode: decision.switchMode,
}

// decideNextStep computes the next Step, or a *Refusal, from the head, the command and the time. It does no I/O.
func decideNextStep(v view, e Envelope, j decisionContext) (Step, error) {
	d := decision{decisionContext: j, view: v, env: e, cmd: e.Command}
	if d.cmd.Type != SetHandoffMode {
		var known bool
		d.todo, known = v.todo(d.cmd.TodoID)
		if known == (d.cmd.Type == CreateTodo) {
			return Step{}, todoExistenceRefusal(known)
		}
		if refusal := d.checkPreconditions(); refusal != nil {
			return Step{}, refusal
		}
	}
	p, refusal := decisions[d.cmd.Type](d)
	if refusal != nil {
		return Step{}, refusal
	}
	p.todo = d.cmd.TodoID
	p.receipt.OperationID, p.receipt.RequestDigest, p.receipt.Command, p.receipt.Actor = e.OperationID, e.Digest(), d.cmd.Type, e.Actor
	p.receipt.TodoID, p.receipt.AppliedAt = d.cmd.TodoID, InstantOf(j.Now)
	return v.applyPatch(p)
}

func todoExistenceRefusal(known bool) *Refusal {
	if known {
		return newRejection(ReasonTodoExists, "todo_id", "there is already a Todo with that id")
	}
	return newRejection(ReasonUnknownTodo, "todo_id", "there is no Todo with that id, and this operation does not create one")
}

// checkPreconditions compares the revision and tokens that the caller expects with the Todo's current ones.
func (d decision) checkPreconditions() *Refusal {
	if want := d.cmd.ExpectedRevision; want != nil && *want != d.todo.Revision {
		return newConflict(ReasonStale, "expected_todo_revision", "the Todo is at revision "+strconv.FormatInt(d.todo.Revision, 10))
	}
	for _, name := range tokenNames {
		want, named := d.cmd.Preconditions[name]
		if !named {
			continue
		}
		have, known := d.todo.Tokens[name]
		if !known {
			return newRejection(ReasonInvalid, "expected_preconditions/"+name, "a head of this schema has no such token")
		}
		if string(have) != string(want) {
			return newConflict(ReasonPrecondition, "expected_preconditions/"+name, "what it refers to has changed")
		}
	}
	return nil
}

// requireOpen refuses a Todo that is done, archived, deferred or blocked.
func (d decision) requireOpen() *Refusal {
	if d.todo.Status != statusOpen {
		return newRejection(ReasonNotOpen, "todo_id", "the Todo is "+d.todo.Status)
	}
	return nil
}

// checkEligible checks that the actor may take the Todo now.
func (d decision) checkEligible() *Refusal {
	agent := d.env.Actor.AgentID
	switch {
	case d.todo.Status != statusOpen:
		return d.requireOpen()
	case !d.todo.permits(agent):
		return newRejection(ReasonIneligible, "actor", "the agent may not take this Todo")
	case !d.todo.dependenciesMet:
		return newRejection(ReasonDependencies, "todo_id", "what the Todo waits for has not happened yet")
	case d.todo.gated:
		return newRejection(ReasonGate, "todo_id", "an open gate holds the Todo back")
	}
	return nil
}

// leaseScopes returns the write scopes of a new lease. It refuses scopes that lack a required one.
func (d decision) leaseScopes() ([]string, *Refusal) {
	scopes := d.cmd.Scopes
	if scopes == nil {
		scopes = d.todo.Scopes
	}
	for _, required := range d.todo.Scopes {
		if !slices.Contains(scopes, required) {
			return nil, newRejection(ReasonScopeMissing, "write_scopes", "the Todo requires a scope that was not asked for")
		}
	}
	return scopes, nil
}

// newLease creates the Todo's next lease. Its id is derived from the operation, so that deciding again
// gives the same result.
func (d decision) newLease(scopes []string) *Lease {
	epoch := d.todo.Watermark + 1
	sum := sha256.Sum256(canonical.List(jsonString(d.env.GoalID), jsonString(d.todo.ID), jsonInteger(epoch), jsonString(d.env.OperationID)))
	return &Lease{TodoID: d.todo.ID, ID: "lease-" + hex.EncodeToString(sum[:12]), Owner: d.env.Actor.AgentID, Epoch: epoch,
		ExpiresAt: d.leaseExpiry(), Scopes: scopes}
}

// leaseExpiry returns when a lease that is granted now expires.
func (d decision) leaseExpiry() Instant {
	return InstantOf(d.Now.Add(time.Duration(d.cmd.TTLSeconds) * time.Second))
}

func leaseReceipt(l Lease) Receipt {
	return Receipt{LeaseID: l.ID, LeaseEpoch: l.Epoch, ExpiresAt: l.ExpiresAt}
}

// checkLeaseFence checks that the command comes from the holder of the current, unexpired lease. A wrong
// lease id or epoch is final: a superseded holder can never write again.
func (d decision) checkLeaseFence() *Refusal {
	lease := d.todo.Lease
	switch {
	case d.cmd.LeaseID == "":
		return newRejection(ReasonModeNeedsLease, "lease_id", "the lease and its epoch must be given")
	case lease.ID != d.cmd.LeaseID || lease.Epoch != d.cmd.LeaseEpoch:
		return newConflict(ReasonStaleFence, "lease_id", "the Todo has another lease, or none")
	case lease.Owner != d.env.Actor.AgentID:
		return newRejection(ReasonNotHolder, "actor", "another agent holds the lease")
	case !lease.isActive(d.Now):
		return newRejection(ReasonNotActive, "lease_id", "the lease has expired")
	}
	return nil
}

// checkClaimHolder checks that the actor has claimed the Todo. It applies when there is no lease to check.
func (d decision) checkClaimHolder() *Refusal {
	switch d.todo.ClaimedBy {
	case "":
		return newRejection(ReasonNotClaimed, "todo_id", "nobody has the Todo")
	case d.env.Actor.AgentID:
		return nil
	}
	return newRejection(ReasonNotHolder, "actor", "another agent has the Todo")
}

// needsLease reports whether the command must present a lease: the Todo has one, the command names one,
// or the mode requires one.
func (d decision) needsLease() bool {
	return d.view.mode() == HardLease || d.todo.Lease.ID != "" || d.cmd.LeaseID != ""
}

func (d decision) checkLeaseOrClaimHolder() *Refusal {
	if d.needsLease() {
		return d.checkLeaseFence()
	}
	return d.checkClaimHolder()
}

func (d decision) claim() (patch, *Refusal) {
	if refusal := d.checkEligible(); refusal != nil {
		return patch{}, refusal
	}
	agent := d.env.Actor.AgentID
	if d.todo.Lease.ID != "" || d.todo.ClaimedBy != "" && (d.todo.ClaimedBy != agent || d.view.mode() == SoftClaim) {
		return patch{}, newRejection(ReasonClaimed, "todo_id", "the Todo already has a holder")
	}
	if d.view.mode() == SoftClaim {
		return patch{claim: &agent}, nil
	}
	scopes, refusal := d.leaseScopes()
	if refusal != nil {
		return patch{}, refusal
	}
	lease := d.newLease(scopes)
	return patch{claim: &agent, lease: lease, ttl: d.cmd.TTLSeconds, receipt: leaseReceipt(*lease)}, nil
}

func (d decision) renew() (patch, *Refusal) {
	if refusal := d.checkLeasesAllowed(); refusal != nil {
		return patch{}, refusal
	}
	if refusal := d.checkLeaseFence(); refusal != nil {
		return patch{}, refusal
	}
	if refusal := d.requireOpen(); refusal != nil {
		return patch{}, refusal
	}
	lease := d.todo.Lease
	lease.ExpiresAt = d.leaseExpiry()
	return patch{lease: &lease, receipt: leaseReceipt(lease)}, nil
}

func (d decision) checkLeasesAllowed() *Refusal {
	if d.view.mode() == SoftClaim {
		return newRejection(ReasonModeForbids, "type", "in this Goal agents hand over work by claims only")
	}
	return nil
}

func (d decision) release() (patch, *Refusal) {
	if refusal := d.checkLeaseOrClaimHolder(); refusal != nil {
		return patch{}, refusal
	}
	free, receipt := "", leaseReceipt(d.todo.Lease)
	receipt.ExpiresAt = ""
	return patch{claim: &free, endLease: d.todo.Lease.ID != "", receipt: receipt}, nil
}

func (d decision) reclaim() (patch, *Refusal) {
	if refusal := d.checkLeasesAllowed(); refusal != nil {
		return patch{}, refusal
	}
	if refusal := d.checkEligible(); refusal != nil {
		return patch{}, refusal
	}
	if d.todo.holder() == "" {
		return patch{}, newRejection(ReasonNotClaimed, "todo_id", "nobody has the Todo; claim it")
	}
	lease := d.todo.Lease
	end, ok := lease.ExpiresAt.Time()
	if lease.ID == "" || !ok || d.Now.Before(end.Add(max(0, d.Grace))) {
		return patch{}, newRejection(ReasonNotReclaimable, "todo_id", "the lease is active, or in its grace period")
	}
	scopes, refusal := d.leaseScopes()
	if refusal != nil {
		return patch{}, refusal
	}
	next, agent := d.newLease(scopes), d.env.Actor.AgentID
	receipt := leaseReceipt(*next)
	receipt.SupersededOwner, receipt.SupersededEpoch = lease.Owner, lease.Epoch
	return patch{claim: &agent, lease: next, ttl: d.cmd.TTLSeconds, receipt: receipt}, nil
}
