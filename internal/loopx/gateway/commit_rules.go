package gateway

import (
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// maxSkew bounds how early a host can see a lease as expired.
const maxSkew = 30 * time.Second

// checkClock refuses a clock skew beyond maxSkew. skew is the service's time minus the host's.
func checkClock(skew time.Duration) error {
	if skew > maxSkew || skew < -maxSkew {
		return failedCallError("clock_skew", "this host's clock is %s from the service's, and the limit is %s; synchronize them", skew.Abs().Round(time.Second), maxSkew)
	}
	return nil
}

const reasonAgentNotListed = "agent_not_listed"

// validateStateChange refuses a commit that drops the list of Todos or leases, lowers a lease's epoch or version, or
// gives a lease or claim to an unregistered agent. These checks need none of LoopX's logic. agents is called only if
// the commit grants a lease or a claim.
func validateStateChange(before, after authority.Canonical, agents func() ([]string, error)) error {
	if canonical.Kind(after) != canonical.Object {
		return failedCallError(authority.ReasonInvalidCommit, "the next state is not an object")
	}
	oldTodos, oldLeases := recordsByTodoID(before, "todos"), recordsByTodoID(before, "leases")
	todos, leases := recordsByTodoID(after, "todos"), recordsByTodoID(after, "leases")
	if todos == nil && oldTodos != nil || leases == nil && oldLeases != nil {
		return failedCallError(authority.ReasonInvalidCommit, "the next state lacks a list of Todos or leases with one record for each id")
	}
	for id, old := range oldLeases {
		lease, kept := leases[id]
		if !kept && (todos[id] == nil || textField(todos[id], "archive_state") == "archive") {
			continue
		}
		if !kept || leaseCounter(lease, "lease_epoch") < leaseCounter(old, "lease_epoch") || leaseCounter(lease, "version") < leaseCounter(old, "version") {
			return failedCallError("lease_epoch_fell", "the commit would lower the epoch or version of the lease on %.100s", id)
		}
	}
	var owners []string
	for id, lease := range leases {
		if textField(lease, "status") == "active" && !slices.Equal(lease, oldLeases[id]) {
			owners = append(owners, textField(lease, "owner"))
		}
	}
	for id, todo := range todos {
		if claim := textField(todo, "claimed_by"); claim != "" && claim != textField(oldTodos[id], "claimed_by") {
			owners = append(owners, claim)
		}
	}
	if owners == nil {
		return nil
	}
	listed, err := agents()
	if err != nil {
		return err
	}
	for _, owner := range owners {
		if !slices.Contains(listed, owner) {
			return failedCallError(reasonAgentNotListed, "agent %.100s is not registered on the serving host", owner)
		}
	}
	return nil
}

// recordsByTodoID indexes a state's list of Todos or leases by Todo id. It returns nil if the list is missing,
// malformed or has a duplicate id.
func recordsByTodoID(state authority.Canonical, name string) map[string][]byte {
	list := canonical.Member(state, name)
	if len(list) == 0 || !canonical.IsObjectList(list) {
		return nil
	}
	byID := map[string][]byte{}
	for _, r := range head.RecordsOf(list) {
		if byID[r.TodoID] != nil {
			return nil
		}
		byID[r.TodoID] = r.Text
	}
	return byID
}

func textField(record []byte, name string) string {
	return canonical.Text(canonical.Member(record, name))
}

// leaseCounter returns an integer field of a lease. A missing field counts as 1, as a missing epoch does in LoopX.
func leaseCounter(lease []byte, name string) int64 {
	if n, is := canonical.Integer(canonical.Member(lease, name)); is {
		return n
	}
	return 1
}
