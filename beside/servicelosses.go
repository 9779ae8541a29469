package beside

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/gateway"
	"github.com/loopx-project/loopx-migrate/side"
)

// noteServiceLosses notes the lease epochs that this host's service may have granted after the last commit
// that a store still has. It returns the end of the hold's sentence, which names the hosts.
func (a *adoption) noteServiceLosses(ctx context.Context, ref side.Ref, kept authority.Cursor) (hosts string) {
	loss := gateway.LossAfter(a.flow.Place, kept)
	if loss.Hosts() == "" {
		return ""
	}
	if head, err := side.Ask(ctx, a.flow.Stores, ref, side.History.Load); err == nil { // a store that is still to be rebuilt has no head
		a.noteLost(nil, loss.Epochs(head.Projection))
	}
	return loss.Hosts()
}
