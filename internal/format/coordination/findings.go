package coordination

import (
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// Findings returns the rule violations that block the migration of a head of either shape. A coordination
// head names the store that may act on it, which must be the given store. Todos are named only by id.
func Findings(projection authority.Canonical, goal string, store authority.Identity) []head.Finding {
	if !isCoordinationHead(projection) {
		return head.Findings(projection, goal)
	}
	h, err := ParseCoordinationHead(projection)
	if err != nil {
		var fault *HeadError
		errors.As(err, &fault)
		return []head.Finding{{Code: string(fault.Reason), Record: fault.Path, Detail: fault.Detail}}
	}
	var found []head.Finding
	if h.GoalID != goal {
		found = append(found, head.Finding{Code: "head_of_another_goal", Record: h.GoalID,
			Detail: "the head names another goal"})
	}
	switch {
	case h.Schema == SchemaV0:
		found = append(found, head.Finding{Code: string(ReasonHeadMigration), Record: h.Schema,
			Detail: "a head of this schema is never read as current; upgrade-head first"})
	case h.Binding != store:
		found = append(found, head.Finding{Code: "store_binding", Record: string(h.Binding),
			Detail: "the head is bound to another store than the one it is in; rebind first"})
	}
	return found
}

// OpenWork returns a finding for each unreleased lease in a head of either shape.
func OpenWork(projection authority.Canonical, now time.Time) []head.Finding {
	if !isCoordinationHead(projection) {
		return head.OpenWork(projection, now)
	}
	h, err := ParseCoordinationHead(projection)
	if err != nil {
		return []head.Finding{{Code: "lease_active", Record: "coordination/leases",
			Detail: "it is not known whether a lease is active: " + err.Error()}}
	}
	return h.openWork(now)
}

func (h *CoordinationHead) openWork(now time.Time) []head.Finding {
	var found []head.Finding
	for _, lease := range h.unreleasedLeases() {
		until, _ := lease.ExpiresAt.Time()
		f := head.Finding{Code: "lease_active", Record: lease.TodoID, Detail: head.HeldBy(lease.Owner, until)}
		if !lease.isActive(now) {
			f = head.Finding{Code: "lease_expired_still_active", Record: lease.TodoID, Acceptable: true,
				Detail: "the lease has expired and is still marked active"}
		}
		found = append(found, f)
	}
	return found
}

// isCoordinationHead reports whether a head has a schema of LoopX's reference implementation.
func isCoordinationHead(projection authority.Canonical) bool {
	schema := canonical.Text(canonical.Member(projection, "schema_version"))
	return schema == SchemaV0 || schema == SchemaV1
}

// Mode is a Goal's handoff mode: whether agents claim Todos, lease them, or may do either.
type Mode string

// The handoff modes, with LoopX's names.
const (
	// LegacyMode allows both claims and leases. It is the default.
	LegacyMode Mode = "legacy"
	// SoftClaim allows only claims: no lease is acquired, renewed or transferred.
	SoftClaim Mode = "soft_claim"
	// HardLease requires a Todo's active lease in order to change its claim or to finish it.
	HardLease Mode = "hard_lease"
)

var modeWords = []string{string(LegacyMode), string(SoftClaim), string(HardLease)}
