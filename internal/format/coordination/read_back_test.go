package coordination_test

import (
	"bytes"
	"context"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
)

// dropping acknowledges commits and keeps none.
type dropping struct{ authority.Store }

func (dropping) Commit(context.Context, authority.CommitRequest) (authority.Applied, error) {
	return authority.Applied{}, nil
}

func TestAcknowledgedCommitWithoutAReceiptIsNoSuccess(t *testing.T) {
	everywhere(t, 1, func(r *rig) {
		result := r.attach(dropping{r.Store}).Apply(r.Context(), claimRequest(r.place.Goal, "op-claim", 1, 0, 0))
		if result.Outcome != coordination.Failed || result.Refusal.Reason != coordination.ReasonReadbackDiffers {
			r.Errorf("%s %v", result.Outcome, result.Refusal)
		}
	})
}

// mixingUp answers with receipts that name another operation.
type mixingUp struct{ authority.Store }

func (s mixingUp) Receipt(ctx context.Context, operation string) (authority.Receipt, error) {
	stored, err := s.Store.Receipt(ctx, operation)
	stored.Receipts = bytes.ReplaceAll(stored.Receipts, []byte(operation), []byte("op-other"))
	return stored, err
}

func TestReceiptOfAnotherOperationIsNotReplayed(t *testing.T) {
	everywhere(t, 1, func(r *rig) {
		claim := claimRequest(r.place.Goal, "op-claim", 1, 0, 0)
		applied(r, r.do(claim))
		result := r.attach(mixingUp{r.Store}).Apply(r.Context(), claim)
		if result.Outcome != coordination.Failed || result.Refusal.Reason != coordination.ReasonReceiptMalform {
			r.Errorf("%s %v", result.Outcome, result.Refusal)
		}
	})
}
