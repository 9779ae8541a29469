package beside

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/sharing/gateway"
	"github.com/loopx-project/loopx-migrate/side"
)

// noteLostEpochsOfJoinedHosts adds to a.lostEpochs the lease epochs that this host's service may have
// issued to joined hosts in lost commits. lastIntact is the last commit that the store still has. The
// result is a text that names those hosts, to be appended to the hold's detail, or "" if there are
// none.
func (a *adoption) noteLostEpochsOfJoinedHosts(ctx context.Context, ref side.Ref, lastIntact authority.Cursor) (hosts string) {
	loss := gateway.LossAfter(a.flow.Place, lastIntact)
	if loss.Hosts() == "" {
		return ""
	}
	// A store that is still to be rebuilt has no head.
	if head, err := side.Query(ctx, a.flow.Stores, ref, side.History.Load); err == nil {
		a.noteLostOperationsAndEpochs(nil, loss.Epochs(head.Projection))
	}
	return loss.Hosts()
}
