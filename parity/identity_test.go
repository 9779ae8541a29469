package parity

import (
	"context"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestStoreThatAcceptsAReusedOperationIDIsFound(t *testing.T) {
	a, b := history(authority.KindFile, 9), history(authority.KindSQLite, 9)
	lax := b.arm("b")
	lax.CheckCommit = func(ctx context.Context, request authority.CommitRequest) error {
		if request.OperationID == "turn-000005" {
			return nil
		}
		return b.checkCommit(ctx, request)
	}

	report := compareArms(t, a.arm("a"), lax)

	requireDifference(t, report, CheckIdentity,
		Difference{Code: "known_id_not_refused", Arm: "b", Cursor: 5, OperationID: "turn-000005"})
}

// A store that refuses every commit does not show that it detects a reused id.
func TestReadOnlyStoreFailsTheIdentityCheck(t *testing.T) {
	a, b := history(authority.KindFile, 9), history(authority.KindSQLite, 9)
	readOnly := a.arm("a")
	readOnly.CheckCommit = func(context.Context, authority.CommitRequest) error {
		return a.refuse(authority.ClassFailed, authority.ReasonWriteUnavailable)
	}

	report := compareArms(t, readOnly, b.arm("b"))

	requireFailure(t, report, CheckIdentity, "known_id_not_judged")
	assertOutcome(t, report, CheckLineage, Equal) // later checks still run
}

func TestArmThatChangesDuringTheComparisonIsFound(t *testing.T) {
	changing := history(authority.KindFile, 9).arm("a")
	var digest authority.Digest
	changing.Digest = func(context.Context) (authority.Digest, error) {
		digest[0]++
		return digest, nil
	}

	report := compareArms(t, changing, history(authority.KindSQLite, 9).arm("b"))

	requireDifference(t, report, CheckSourceUntouched, Difference{Code: "arm_changed", Arm: "a"})
}

func TestReusedOperationIDMustBeRefusedAsAConflict(t *testing.T) {
	wrong := history(authority.KindFile, 9).arm("a")
	wrong.CheckCommit = func(context.Context, authority.CommitRequest) error {
		return &authority.Error{Class: authority.ClassFailed, Reason: authority.ReasonOperationExists}
	}

	report := compareArms(t, wrong, history(authority.KindSQLite, 9).arm("b"))

	requireFailure(t, report, CheckIdentity, "known_id_not_judged")
}
