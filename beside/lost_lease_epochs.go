package beside

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/gateway"
	"github.com/loopx-project/loopx-migrate/side"
)

// noteLostEpochsOfJoinedHosts notes the lease epochs that joined hosts may have obtained through
// this host's service in lost commits; kept is the last commit that the store still has. It returns
// the end of the hold's detail, which names those hosts, or "" if there are none.
func (a *adoption) noteLostEpochsOfJoinedHosts(ctx context.Context, ref side.Ref, lastIntact authority.Cursor) (hosts string) {
	loss := gateway.LossAfter(a.flow.Place, lastIntact)
	if loss.Hosts() == "" {
		return ""
	}
	if head, err := side.Ask(ctx, a.flow.Stores, ref, side.History.Load); err == nil { // a store that is still to be rebuilt has no head
		a.noteLostOperationsAndEpochs(nil, loss.Epochs(head.Projection))
	}
	return loss.Hosts()
}
