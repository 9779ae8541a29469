package headchange_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// tryClaimFreeTodo lets an agent claim the free Todo of ClaimedHeadV0. It returns the reason if that is refused.
func tryClaimFreeTodo(r *rig.Rig, kind authority.Kind, operation string) coordination.Reason {
	r.Helper()
	store := r.OpenStore(kind, driver.AccessWrite)
	coordinator := &coordination.Authority{Store: store, Clock: time.Now}
	result := coordinator.Apply(r.Context(), coordination.Envelope{
		OperationID: operation,
		Actor:       coordination.Actor{AgentID: "agent-0", DeviceID: "host-1"},
		GoalID:      rig.Goal,
		Command: coordination.Command{
			Type:             coordination.ClaimWork,
			TodoID:           "todo_2",
			ExpectedRevision: new(int64),
			TTLSeconds:       60,
			Scopes:           []string{"docs/todo_2"},
			Preconditions: canonical.Map{
				"authorization_projection_revision": []byte("1"),
				"authorization_projection_digest":   []byte(`"sha256:` + strings.Repeat("0", 64) + `"`),
				"dependency_revision":               []byte("1"),
				"gate_revision":                     []byte("1"),
				"repository":                        []byte(`"git:example.org/crane"`),
				"code_revision":                     []byte(`"c0ffee"`),
			},
		},
	})
	require.NoError(r.T, store.Close())
	if result.Refusal != nil {
		return result.Refusal.Reason
	}
	return ""
}

func assertClaimNeedsRebind(r *rig.Rig, kind authority.Kind, operation string) {
	r.Helper()
	reason := tryClaimFreeTodo(r, kind, operation)
	assert.Equal(r.T, coordination.ReasonLineage, reason, "a head that is bound to another store must refuse claims")
}

func TestV0HeadAdmitsOnlyAnUpgradeInItsOwnStore(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewWithHead(t, rig.ClaimedHeadV0())
	anotherStore := authority.Identity("sqlite:" + strings.Repeat("0", 32))

	r.RequireRefusal(rig.FreezeToSQLite(), failure.KindRefused, "head_schema_migration_required")
	r.RequireRefusal(rig.RebindRequest(), failure.KindRefused, "manifest_missing")
	r.RequireRefusal(rig.UpgradeHeadRequest(anotherStore), failure.KindRefused, "store_lineage_mismatch")

	assert.EqualValues(t, 1, r.ReadHead(authority.KindFile).Cursor, "a refused command made a commit")
}

func TestUpgradeBindsTheHeadToItsStoreInOneCommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewWithHead(t, rig.ClaimedHeadV0())
	journal := r.ReadIdentity(authority.KindFile)

	result := r.Run(rig.UpgradeHeadRequest(journal))

	assert.EqualValues(t, 2, r.ReadHead(authority.KindFile).Cursor, "the upgrade must add one commit")
	assert.Equal(t, string(journal), result.Facts["store_binding"], "the head is bound to the wrong store")
	assert.Equal(t, "3", result.Facts["accepted_authority_revision"], "wrong authority revision")
	r.RequireRefusal(rig.UpgradeHeadRequest(journal), failure.KindRefused, "head_schema_current")
}

func TestHeadMustBeReboundAfterAMigrationAndAfterItsRollback(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewWithHead(t, rig.ClaimedHeadV0())
	journal := r.ReadIdentity(authority.KindFile)
	r.Run(rig.UpgradeHeadRequest(journal))

	r.Run(rig.FreezeToSQLite())
	r.RequireRefusal(rig.RebindRequest(), failure.KindUnproved, "migration_frozen")

	r.Run(request.Request{Command: request.CommandImport})
	r.Run(request.Request{Command: request.CommandCompare})
	r.Run(request.Request{Command: request.CommandPromote})
	r.RequireAuthority(authority.KindSQLite)
	assertClaimNeedsRebind(r, authority.KindSQLite, "claim-before")
	manifestDigest := "sha256:" + r.ReadManifestDigest()

	facts := r.Run(rig.RebindRequest()).Facts
	assert.EqualValues(t, r.ReadIdentity(authority.KindSQLite), facts["store_binding"], "wrong new binding")
	assert.EqualValues(t, journal, facts["previous_store_binding"], "wrong previous binding")
	assert.Equal(t, r.ReadManifest().MigrationID, facts["migration_id"], "the rebind names the wrong migration")
	assert.Equal(t, manifestDigest, facts["manifest_digest"], "the rebind names the wrong manifest")
	assert.Empty(t, tryClaimFreeTodo(r, authority.KindSQLite, "claim-after"), "the rebound head refuses a claim")
	r.RequireRefusal(rig.RebindRequest(), failure.KindRefused, "store_bound_already")

	// The lease of that claim is still active, and moves with the head.
	r.Run(rig.RollbackRequest())
	r.RequireAuthority(authority.KindFile)
	r.RequireRefusal(rig.FreezeToSQLite(), failure.KindRefused, "store_binding")
	assertClaimNeedsRebind(r, authority.KindFile, "claim-back")

	facts = r.Run(rig.RebindRequest()).Facts
	assert.EqualValues(t, journal, facts["store_binding"], "the head is not bound to the journal again")
	r.RequireManifestVerifies()
}

// All Goals on a server share its identity.
func TestHeadIsReboundOnAServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewWithHead(t, rig.ClaimedHeadV0())
	r.AddServer()
	r.Run(rig.UpgradeHeadRequest(r.ReadIdentity(authority.KindFile)))
	r.MigrateToServer()
	assertClaimNeedsRebind(r, authority.KindPostgreSQL, "claim-before")
	r.RequireRefusal(rig.FreezeToSQLite(), failure.KindRefused, "store_binding")
	plan := r.PreviewDigest(rig.RebindRequest(), "op-server")

	first, err := r.TryExecute(rig.RebindRequest(), "op-server", plan)

	require.NoError(t, err, "the rebind failed")
	assert.EqualValues(t, r.ReadIdentity(authority.KindPostgreSQL), first.Facts["store_binding"], "wrong new binding")

	// The server keeps the outcome too.
	r.LoseOutcome("op-server")
	retry, err := r.TryExecute(rig.RebindRequest(), "op-server", plan)

	require.NoError(t, err, "the retry failed")
	assert.Equal(t, "replayed", retry.Status, "the retry was not replayed")
	assert.Equal(t, first.Facts, retry.Facts, "the replay has other facts")
	assert.EqualValues(t, 3, r.ReadHead(authority.KindPostgreSQL).Cursor, "the rebind must be committed once")
	assert.Empty(t, tryClaimFreeTodo(r, authority.KindPostgreSQL, "claim-after"), "the rebound head refuses a claim")
}

func TestHeadBoundToAnotherStoreCausesAHoldThatCannotBeAccepted(t *testing.T) {
	r := rig.NewWithHead(t, rig.ClaimedHeadV0())
	journal := r.ReadIdentity(authority.KindFile)
	r.Run(rig.UpgradeHeadRequest(journal))
	head := string(r.ReadHead(authority.KindFile).Projection)
	binding := strings.LastIndex(head, string(journal)) // the earlier occurrence is in the receipt
	head = head[:binding] + "sqlite:" + strings.Repeat("1", 32) + head[binding+len(journal):]
	r.CommitJournalProjection("bound-elsewhere", []byte(head))

	inspection, err := r.Flow.Inspect(t.Context())
	require.NoError(t, err)
	var codes []string
	for _, h := range inspection.Holds {
		codes = append(codes, h.Code)
	}
	assert.Contains(t, codes, "store_binding", "inspect does not report the hold")

	refusal := r.RequireRefusal(rig.FreezeToSQLite(), failure.KindRefused, "store_binding")
	assert.False(t, refusal.Holds[0].Acceptable, "the hold can be accepted")
}

func TestRetriedHeadChangeIsCommittedOnlyOnce(t *testing.T) {
	r := rig.NewWithHead(t, rig.ClaimedHeadV0())
	upgrade := rig.UpgradeHeadRequest(r.ReadIdentity(authority.KindFile))
	plan := r.PreviewDigest(upgrade, "op-head")
	first, err := r.TryExecute(upgrade, "op-head", plan)
	require.NoError(t, err)

	retry, err := r.TryExecute(upgrade, "op-head", plan)
	require.NoError(t, err, "the retry failed")
	assert.Equal(t, "replayed", retry.Status, "the retry was not replayed")
	assert.Equal(t, first.Facts, retry.Facts, "the replay has other facts")

	// The receipt is committed with the change, so it can replace a lost outcome.
	r.LoseOutcome("op-head")
	retry, err = r.TryExecute(upgrade, "op-head", plan)
	require.NoError(t, err, "the retry without an outcome failed")
	assert.Equal(t, "done", retry.Status, "the retry without an outcome has the wrong status")
	assert.Equal(t, first.Facts, retry.Facts, "the receipt gives other facts")
	assert.EqualValues(t, 2, r.ReadHead(authority.KindFile).Cursor, "the upgrade must be committed once")

	_, err = r.TryExecute(upgrade, "op-head", rig.OtherPlanDigest)
	rig.AssertErrorReason(t, err, "operation_identity_mismatch")
}

// emptyReceiptStore claims to have every operation, but has no receipt for any.
type emptyReceiptStore struct{ authority.History }

func (emptyReceiptStore) Receipt(context.Context, string) (authority.Receipt, error) {
	return authority.Receipt{Receipts: []byte("[]")}, nil
}

func TestHeadChangeIsNotReplayedFromACommitWithoutItsReceipt(t *testing.T) {
	r := rig.NewWithHead(t, rig.ClaimedHeadV0())
	upgrade := rig.UpgradeHeadRequest(r.ReadIdentity(authority.KindFile))
	commits := r.ListCommits(authority.KindFile)
	dropReceipts := func(s authority.History) authority.History { return emptyReceiptStore{s} }
	r.Flow.Stores = rig.WrappingStores{Drivers: r.Flow.Stores, Wrap: dropReceipts}

	r.RequireRefusal(upgrade, failure.KindUnproved, "receipt_malformed")

	assert.Equal(t, commits, r.ListCommits(authority.KindFile), "the head was changed")
}

func TestUpgradeOfAnInvalidHeadEndsInAStoredRefusal(t *testing.T) {
	for name, test := range map[string]struct {
		field      string
		value      any
		wantReason string
	}{
		"revision contradicts the receipts": {
			field:      "authority_revision",
			value:      3,
			wantReason: "head_corruption",
		},
		"unknown schema": {
			field:      "schema_version",
			value:      "loopx_coordination_head_v2",
			wantReason: "head_schema_unknown",
		},
	} {
		t.Run(name, func(t *testing.T) {
			head := rig.ClaimedHeadV0()
			head[test.field] = test.value
			r := rig.NewWithHead(t, head)
			upgrade := rig.UpgradeHeadRequest(r.ReadIdentity(authority.KindFile))

			r.RequireRefusal(upgrade, failure.KindRefused, test.wantReason)

			_, err := r.TryExecute(upgrade, "op-head", rig.OtherPlanDigest)
			rig.AssertErrorReason(t, err, test.wantReason)
			assert.Len(t, r.ListOutcomeFiles(), 1, "the refusal was not stored")

			before := r.HashRoot()
			retry, err := r.TryExecute(upgrade, "op-head", rig.OtherPlanDigest)
			rig.AssertErrorReason(t, err, test.wantReason)
			assert.Equal(t, "replayed", retry.Status, "the retry was not replayed")
			assert.Empty(t, before.Diff(r.HashRoot()), "the replay changed files")
			assert.EqualValues(t, 1, r.ReadHead(authority.KindFile).Cursor, "the refused upgrade made a commit")
		})
	}
}

func TestUpgradeRefusesAHeadThatIsNotACoordinationHead(t *testing.T) {
	r := rig.New(t, "goal-file-v1")
	upgrade := rig.UpgradeHeadRequest(r.ReadIdentity(authority.KindFile))

	r.RequireRefusal(upgrade, failure.KindRefused, "head_has_no_binding")
}

func TestRebindRefusesAGoalInMarkdown(t *testing.T) {
	r := rig.NewMarkdown(t)

	r.RequireRefusalWithoutChange(rig.RebindRequest(), failure.KindRefused, "no_store_is_authority")
}

func TestRebindIsRefusedWhileAMigrationIsOpen(t *testing.T) {
	r := rig.NewTiny(t)
	r.Run(rig.RequestToSQLite(request.CommandImport))

	r.RequireRefusalWithoutChange(rig.RebindRequest(), failure.KindRefused, "wrong_phase")
}

// Either commit would take the cursor of the lost one, and so hide the loss.
func TestHeadIsNotChangedWhileTheStateFileShowsALostCommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewWithHead(t, rig.ClaimedHeadV0())
	stateFile := filepath.Join(t.TempDir(), "ACTIVE_GOAL_STATE.md")
	runAfterRefusal := func(request request.Request, lostRevision string) {
		text := "## Agent Todo\n<!-- loopx:todo-region-v0 role=agent begin -->\n" +
			"<!-- loopx:todo-section-projection-v0 role=agent provider_revision=" + lostRevision +
			" records_sha256=" + strings.Repeat("0", 64) + " -->\n<!-- loopx:todo-region-v0 role=agent end -->\n"
		require.NoError(t, os.WriteFile(stateFile, []byte(text), 0o600))
		registered := r.Flow.Registration
		r.Flow.Registration.StateFile = stateFile
		r.RequireRefusal(request, failure.KindUnproved, "commits_missing")
		r.Flow.Registration = registered
		r.Run(request)
	}

	runAfterRefusal(rig.UpgradeHeadRequest(r.ReadIdentity(authority.KindFile)), "file:2:"+strings.Repeat("0", 24))
	r.Run(rig.FreezeToSQLite())
	for _, stage := range []string{request.CommandImport, request.CommandCompare, request.CommandPromote} {
		r.Run(request.Request{Command: stage})
	}
	runAfterRefusal(rig.RebindRequest(), string(r.ReadIdentity(authority.KindSQLite))+":3")
}
