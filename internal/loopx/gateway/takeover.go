package gateway

import (
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// earlyTakeover is the error for a commit that takes over a lease which has not yet expired on the service's clock.
type earlyTakeover struct {
	until   time.Time // that lease's expiry
	current authority.Applied
}

func (e *earlyTakeover) Error() string { return "the lease has not expired on the service's clock" }

// earliestLeaseTakeover returns the earliest time at which a commit may be applied, or zero for at once. The host and the
// service disagree only about leases that expire between now and stated, the time on the host's clock. The commit
// must wait for the expiry of such a lease if it grants a lease on the same Todo, or if both leases have write
// scopes. A lease that was still running on the host's clock too was transferred by LoopX's own rules, and delays
// nothing.
func earliestLeaseTakeover(before, after authority.Canonical, now, stated time.Time) (until time.Time) {
	if !stated.After(now) {
		return until
	}
	old := recordsByTodoID(before, "leases")
	for id, lease := range recordsByTodoID(after, "leases") {
		if textField(lease, "status") != "active" || old[id] != nil && leaseCounter(lease, "lease_epoch") <= leaseCounter(old[id], "lease_epoch") {
			continue
		}
		for otherID, other := range old {
			expires, err := time.Parse(time.RFC3339, textField(other, "expires_at"))
			disputed := err == nil && textField(other, "status") == "active" && expires.After(now) && !expires.After(stated)
			if disputed && (otherID == id || hasScopes(lease) && hasScopes(other)) && expires.After(until) {
				until = expires
			}
		}
	}
	return until
}

func hasScopes(lease []byte) bool {
	return len(canonical.Texts(canonical.Member(lease, "write_scopes"))) > 0
}

// awaitLeaseExpiry waits for the expiry. If that is beyond the deadline it answers with a conflict,
// after which the hook has LoopX decide again.
func (g *servedGoal) awaitLeaseExpiry(ctx context.Context, early *earlyTakeover, deadline time.Time) error {
	wait, left := early.until.Sub(g.Now()), time.Until(deadline)
	if err := lockfile.Pause(ctx, min(wait, left)); err == nil && wait <= left {
		return nil
	}
	return conflictError(early.current)
}
