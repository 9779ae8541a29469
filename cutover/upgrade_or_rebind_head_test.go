package cutover_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/coordination"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// tryClaimFreeTodo lets an agent claim the free Todo of claimedHeadV0. It returns the reason if that is refused.
func (r *rig) tryClaimFreeTodo(kind authority.Kind, operation string) coordination.Reason {
	r.Helper()
	store := r.openStore(kind, side.AccessWrite)
	coordinator := &coordination.Authority{Store: store, Clock: time.Now}
	result := coordinator.Apply(r.Context(), coordination.Envelope{
		OperationID: operation,
		Actor:       coordination.Actor{AgentID: "agent-0", DeviceID: "host-1"},
		GoalID:      goal,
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

func (r *rig) assertClaimNeedsRebind(kind authority.Kind, operation string) {
	r.Helper()
	reason := r.tryClaimFreeTodo(kind, operation)
	assert.Equal(r.T, coordination.ReasonLineage, reason, "a head that is bound to another store must refuse claims")
}

func TestV0HeadAdmitsOnlyAnUpgradeInItsOwnStore(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigWithHead(t, claimedHeadV0())
	anotherStore := authority.Identity("sqlite:" + strings.Repeat("0", 32))

	r.requireRefusal(freezeToSQLite(), hold.KindRefused, "head_schema_migration_required")
	r.requireRefusal(rebindRequest(), hold.KindRefused, "manifest_missing")
	r.requireRefusal(upgradeHeadRequest(anotherStore), hold.KindRefused, "store_lineage_mismatch")

	assert.EqualValues(t, 1, r.readHead(authority.KindFile).Cursor, "a refused command made a commit")
}

func TestUpgradeBindsTheHeadToItsStoreInOneCommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigWithHead(t, claimedHeadV0())
	journal := r.readIdentity(authority.KindFile)

	result := r.run(upgradeHeadRequest(journal))

	assert.EqualValues(t, 2, r.readHead(authority.KindFile).Cursor, "the upgrade must add one commit")
	assert.Equal(t, string(journal), result.Facts["store_binding"], "the head is bound to the wrong store")
	assert.Equal(t, "3", result.Facts["accepted_authority_revision"], "wrong authority revision")
	r.requireRefusal(upgradeHeadRequest(journal), hold.KindRefused, "head_schema_current")
}

func TestHeadMustBeReboundAfterAMigrationAndAfterItsRollback(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigWithHead(t, claimedHeadV0())
	journal := r.readIdentity(authority.KindFile)
	r.run(upgradeHeadRequest(journal))

	r.run(freezeToSQLite())
	r.requireRefusal(rebindRequest(), hold.KindUnproved, "migration_frozen")

	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.requireAuthority(authority.KindSQLite)
	r.assertClaimNeedsRebind(authority.KindSQLite, "claim-before")
	manifestDigest := "sha256:" + r.readManifestDigest()

	facts := r.run(rebindRequest()).Facts
	assert.EqualValues(t, r.readIdentity(authority.KindSQLite), facts["store_binding"], "wrong new binding")
	assert.EqualValues(t, journal, facts["previous_store_binding"], "wrong previous binding")
	assert.Equal(t, r.readManifest().MigrationID, facts["migration_id"], "the rebind names the wrong migration")
	assert.Equal(t, manifestDigest, facts["manifest_digest"], "the rebind names the wrong manifest")
	assert.Empty(t, r.tryClaimFreeTodo(authority.KindSQLite, "claim-after"), "the rebound head refuses a claim")
	r.requireRefusal(rebindRequest(), hold.KindRefused, "store_bound_already")

	// The lease of that claim is still active, and moves with the head.
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
	r.requireRefusal(freezeToSQLite(), hold.KindRefused, "store_binding")
	r.assertClaimNeedsRebind(authority.KindFile, "claim-back")

	facts = r.run(rebindRequest()).Facts
	assert.EqualValues(t, journal, facts["store_binding"], "the head is not bound to the journal again")
	r.requireManifestVerifies()
}

// All Goals on a server share its identity.
func TestHeadIsReboundOnAServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigWithHead(t, claimedHeadV0())
	r.addServer()
	r.run(upgradeHeadRequest(r.readIdentity(authority.KindFile)))
	r.migrateToServer()
	r.assertClaimNeedsRebind(authority.KindPostgreSQL, "claim-before")
	r.requireRefusal(freezeToSQLite(), hold.KindRefused, "store_binding")
	plan := r.previewDigest(rebindRequest(), "op-server")

	first, err := r.tryExecute(rebindRequest(), "op-server", plan)

	require.NoError(t, err, "the rebind failed")
	assert.EqualValues(t, r.readIdentity(authority.KindPostgreSQL), first.Facts["store_binding"], "wrong new binding")

	// The server keeps the outcome too.
	r.loseOutcome("op-server")
	retry, err := r.tryExecute(rebindRequest(), "op-server", plan)

	require.NoError(t, err, "the retry failed")
	assert.Equal(t, "replayed", retry.Status, "the retry was not replayed")
	assert.Equal(t, first.Facts, retry.Facts, "the replay has other facts")
	assert.EqualValues(t, 3, r.readHead(authority.KindPostgreSQL).Cursor, "the rebind must be committed once")
	assert.Empty(t, r.tryClaimFreeTodo(authority.KindPostgreSQL, "claim-after"), "the rebound head refuses a claim")
}

func TestHeadBoundToAnotherStoreCausesAHoldThatCannotBeAccepted(t *testing.T) {
	r := newRigWithHead(t, claimedHeadV0())
	journal := r.readIdentity(authority.KindFile)
	r.run(upgradeHeadRequest(journal))
	head := string(r.readHead(authority.KindFile).Projection)
	binding := strings.LastIndex(head, string(journal)) // the earlier occurrence is in the receipt
	head = head[:binding] + "sqlite:" + strings.Repeat("1", 32) + head[binding+len(journal):]
	r.commitJournalProjection("bound-elsewhere", []byte(head))

	inspection, err := r.flow.Inspect(t.Context())
	require.NoError(t, err)
	var codes []string
	for _, h := range inspection.Holds {
		codes = append(codes, h.Code)
	}
	assert.Contains(t, codes, "store_binding", "inspect does not report the hold")

	refusal := r.requireRefusal(freezeToSQLite(), hold.KindRefused, "store_binding")
	assert.False(t, refusal.Holds[0].Acceptable, "the hold can be accepted")
}

func TestRetriedHeadChangeIsCommittedOnlyOnce(t *testing.T) {
	r := newRigWithHead(t, claimedHeadV0())
	upgrade := upgradeHeadRequest(r.readIdentity(authority.KindFile))
	plan := r.previewDigest(upgrade, "op-head")
	first, err := r.tryExecute(upgrade, "op-head", plan)
	require.NoError(t, err)

	retry, err := r.tryExecute(upgrade, "op-head", plan)
	require.NoError(t, err, "the retry failed")
	assert.Equal(t, "replayed", retry.Status, "the retry was not replayed")
	assert.Equal(t, first.Facts, retry.Facts, "the replay has other facts")

	// The receipt is committed with the change, so it can replace a lost outcome.
	r.loseOutcome("op-head")
	retry, err = r.tryExecute(upgrade, "op-head", plan)
	require.NoError(t, err, "the retry without an outcome failed")
	assert.Equal(t, "done", retry.Status, "the retry without an outcome has the wrong status")
	assert.Equal(t, first.Facts, retry.Facts, "the receipt gives other facts")
	assert.EqualValues(t, 2, r.readHead(authority.KindFile).Cursor, "the upgrade must be committed once")

	_, err = r.tryExecute(upgrade, "op-head", otherPlanDigest)
	assertErrorReason(t, err, "operation_identity_mismatch")
}

// emptyReceiptStore claims to have every operation, but has no receipt for any.
type emptyReceiptStore struct{ side.History }

func (emptyReceiptStore) Receipt(context.Context, string) (authority.Receipt, error) {
	return authority.Receipt{Receipts: []byte("[]")}, nil
}

func TestHeadChangeIsNotReplayedFromACommitWithoutItsReceipt(t *testing.T) {
	r := newRigWithHead(t, claimedHeadV0())
	upgrade := upgradeHeadRequest(r.readIdentity(authority.KindFile))
	commits := r.listCommits(authority.KindFile)
	dropReceipts := func(s side.History) side.History { return emptyReceiptStore{s} }
	r.flow.Stores = wrappingStores{Stores: r.flow.Stores, wrap: dropReceipts}

	r.requireRefusal(upgrade, hold.KindUnproved, "receipt_malformed")

	assert.Equal(t, commits, r.listCommits(authority.KindFile), "the head was changed")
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
			head := claimedHeadV0()
			head[test.field] = test.value
			r := newRigWithHead(t, head)
			upgrade := upgradeHeadRequest(r.readIdentity(authority.KindFile))

			r.requireRefusal(upgrade, hold.KindRefused, test.wantReason)

			_, err := r.tryExecute(upgrade, "op-head", otherPlanDigest)
			assertErrorReason(t, err, test.wantReason)
			assert.Len(t, r.listOutcomeFiles(), 1, "the refusal was not stored")

			before := r.hashRoot()
			retry, err := r.tryExecute(upgrade, "op-head", otherPlanDigest)
			assertErrorReason(t, err, test.wantReason)
			assert.Equal(t, "replayed", retry.Status, "the retry was not replayed")
			assert.Empty(t, before.Diff(r.hashRoot()), "the replay changed files")
			assert.EqualValues(t, 1, r.readHead(authority.KindFile).Cursor, "the refused upgrade made a commit")
		})
	}
}

func TestUpgradeRefusesAHeadThatIsNotACoordinationHead(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	upgrade := upgradeHeadRequest(r.readIdentity(authority.KindFile))

	r.requireRefusal(upgrade, hold.KindRefused, "head_has_no_binding")
}

func TestRebindRefusesAGoalInMarkdown(t *testing.T) {
	r := newMarkdownRig(t)

	r.requireRefusalWithoutChange(rebindRequest(), hold.KindRefused, "no_store_is_authority")
}

func TestRebindIsRefusedWhileAMigrationIsOpen(t *testing.T) {
	r := newTinyRig(t)
	r.run(requestToSQLite(cutover.CommandImport))

	r.requireRefusalWithoutChange(rebindRequest(), hold.KindRefused, "wrong_phase")
}
