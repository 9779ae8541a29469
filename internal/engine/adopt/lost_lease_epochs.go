package adopt

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// noteLostEpochsOfJoinedHosts adds to a.lostEpochs the lease epochs that this host's service may have
// issued to joined hosts in lost commits. lastIntact is the last commit that the store still has. The
// result is a text that names those hosts, to be appended to the hold's detail, or "" if there are
// none.
func (a *adoption) noteLostEpochsOfJoinedHosts(ctx context.Context, ref driver.Ref, lastIntact authority.Cursor) (hosts string) {
	loss := gateway.LossAfter(a.flow.Place, lastIntact)
	if loss.Hosts() == "" {
		return ""
	}
	// A store that is still to be rebuilt has no head.
	if head, err := storeops.Query(ctx, a.flow.Stores, ref, authority.History.Load); err == nil {
		a.noteLostOperationsAndEpochs(nil, loss.Epochs(head.Projection))
	}
	return loss.Hosts()
}
