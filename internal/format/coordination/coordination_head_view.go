package coordination

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

func (h *CoordinationHead) goal() string                { return h.GoalID }
func (h *CoordinationHead) binding() authority.Identity { return h.Binding }
func (h *CoordinationHead) mode() Mode                  { return HardLease }

func (h *CoordinationHead) todo(id string) (Todo, bool) {
	r, known := h.Todos[id]
	if !known {
		return Todo{}, false
	}
	e := r.Eligibility
	t := Todo{ID: id, Revision: r.Revision, Status: statusOpen, ClaimedBy: r.ClaimedBy, Watermark: r.LastLeaseEpoch,
		Lease: h.Leases[id], dependenciesMet: e.DependenciesSatisfied, gated: !e.GatesOpen}
	if r.Done {
		t.Status = statusDone
	}
	t.permits = func(agent string) bool { return slices.Contains(e.AllowedAgents, agent) }
	t.Tokens = map[string]authority.Canonical{
		tokenAuthorizationRevision: jsonInteger(e.AuthorizationRevision), tokenAuthorizationDigest: jsonString(e.AuthorizationDigest),
		tokenDependencyRevision: jsonInteger(e.DependencyRevision), tokenGateRevision: jsonInteger(e.GateRevision),
		tokenRepository: jsonString(r.Repository), tokenCodeRevision: jsonString(r.CodeRevision),
	}
	return t, true
}

func (h *CoordinationHead) unreleasedLeases() []Lease {
	var all []Lease
	for _, lease := range h.Leases {
		all = append(all, lease)
	}
	slices.SortFunc(all, func(a, b Lease) int { return canonical.CompareKeys(a.TodoID, b.TodoID) })
	return all
}

func (h *CoordinationHead) claimedTodoIDs() []string {
	var ids []string
	for id, todo := range h.Todos {
		if todo.ClaimedBy != "" {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// applyPatch changes the head in place. That is safe because the caller parsed it for this command alone.
func (h *CoordinationHead) applyPatch(p patch) (Step, error) {
	if p.mode != "" || p.archive || p.supersededBy != "" || p.released != nil {
		return Step{}, newRejection(ReasonShape, "type", "a coordination head has no place for that")
	}
	if p.claim != nil && *p.claim != "" && p.lease == nil {
		return Step{}, newRejection(ReasonShape, "new_owner", "a coordination head knows no claim without a lease")
	}
	todo := h.Todos[p.todo]
	if p.create {
		todo = CoordinationTodo{}
	} else {
		todo.Revision++
	}
	if refusal := todo.update(p); refusal != nil {
		return Step{}, refusal
	}
	if p.claim != nil {
		todo.ClaimedBy = *p.claim
	}
	switch {
	case p.lease != nil:
		todo.LastLeaseEpoch = p.lease.Epoch
		h.Leases[p.todo] = *p.lease
	case p.endLease:
		delete(h.Leases, p.todo)
	}
	touched := []string{"todo:" + p.todo}
	if p.done != nil {
		touched = append(touched, h.completeTodo(&todo, *p.done)...)
	}
	h.Todos[p.todo] = todo
	r := p.receipt
	r.AuthorityRevision, r.TodoRevision = h.AuthorityRevision+1, todo.Revision
	text := h.addReceipt(r)
	if fault := h.checkConsistency(); fault != nil {
		return Step{}, fault
	}
	return Step{Projection: h.Canonical(), Events: commandEvent(h.GoalID, r, touched), Receipts: canonical.List(text), Receipt: r}, nil
}

// completeTodo marks a Todo done and creates its successors. They start open and unclaimed at revision 0,
// with their parent's eligibility, repository and code revision.
func (h *CoordinationHead) completeTodo(todo *CoordinationTodo, c completion) (created []string) {
	todo.Done, todo.ClaimedBy = true, ""
	todo.Continuation, todo.Successors, todo.Evidence = c.continuation, c.successors, c.evidence
	for _, id := range c.successors {
		h.Todos[id] = CoordinationTodo{Eligibility: todo.Eligibility, Repository: todo.Repository, CodeRevision: todo.CodeRevision}
		created = append(created, "todo:"+id)
	}
	return created
}

// update sets the members of a coordination head's Todo. It refuses new content under an old token,
// because a caller who states that token would wrongly conclude that nothing changed.
func (t *CoordinationTodo) update(p patch) *Refusal {
	if len(p.clear) > 0 {
		return newRejection(ReasonInvalid, "clear", "a Todo of a coordination head has nothing that may be absent")
	}
	f := &fieldReader{path: "set", members: p.set}
	if p.create || f.has("eligibility") {
		before, after := t.Eligibility, Eligibility{}
		f.nested("eligibility", after.read)
		if !p.create && f.fault == nil {
			if reused := before.findInconsistentToken(after); reused != "" {
				return newRejection(ReasonTokenReused, "set/eligibility/"+reused, "content and tokens change together, and tokens only forwards")
			}
		}
		t.Eligibility = after
	}
	if p.create || f.has("repository") {
		t.Repository = f.text("repository", isRepository)
	}
	if p.create || f.has("code_revision") {
		t.CodeRevision = f.text("code_revision", isCodeRevision)
	}
	if fault := f.close(); fault != nil {
		return newRejection(ReasonInvalid, fault.Path, fault.Detail)
	}
	return nil
}

// findInconsistentToken returns the name of a token that did not change together with its content, or that went
// backwards. It returns "" if there is none.
func (e Eligibility) findInconsistentToken(next Eligibility) string {
	sameAgents := slices.Equal(e.AllowedAgents, next.AllowedAgents)
	sameDigest := e.AuthorizationDigest == next.AuthorizationDigest
	switch {
	case sameAgents != sameDigest:
		return tokenAuthorizationDigest
	case isRevisionInconsistent(e.AuthorizationRevision, next.AuthorizationRevision, sameAgents):
		return tokenAuthorizationRevision
	case isRevisionInconsistent(e.DependencyRevision, next.DependencyRevision, e.DependenciesSatisfied == next.DependenciesSatisfied):
		return tokenDependencyRevision
	case isRevisionInconsistent(e.GateRevision, next.GateRevision, e.GatesOpen == next.GatesOpen):
		return tokenGateRevision
	}
	return ""
}

// isRevisionInconsistent reports whether a revision breaks the rule that it grows if the content changes,
// and stays the same otherwise.
func isRevisionInconsistent(before, after int64, same bool) bool {
	if same {
		return after != before
	}
	return after <= before
}
