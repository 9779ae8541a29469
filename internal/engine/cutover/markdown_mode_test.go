package cutover_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func freezeWithHandoffMode(mode string) request.Request {
	request := rig.FreezeMarkdown()
	request.HandoffMode = mode
	return request
}

// newLegacyModeRig is a Goal with the handoff mode that LoopX gives to every new one.
func newLegacyModeRig(t *testing.T) *rig.MarkdownRig {
	t.Helper()
	r := rig.NewMarkdown(t)
	r.EditFile(r.StatePath(), "handoff_mode: hard_lease\n", "")
	return r
}

func TestHardLeaseIsSuggestedForAGoalInLegacyMode(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLegacyModeRig(t)

	t.Run("by freeze", func(t *testing.T) {
		result, err := r.In(t).TryRun(rig.FreezeMarkdown())

		assert.Equal(t, hold.ModeUnsaid, failure.AsRefusal(err).Reason, "wrong reason for: %v", err)
		require.NotEmpty(t, result.Next, "no command is suggested")
		assert.Equal(t, "hard_lease", result.Next[0].Do.HandoffMode, "another mode is suggested")
		assert.Empty(t, result.Next[0].Need, "the suggested command has a precondition")
	})

	t.Run("by inspect", func(t *testing.T) {
		inspection, err := r.Flow.Inspect(t.Context())

		require.NoError(t, err)
		assert.Empty(t, hold.Blocking(inspection.Holds), "the Goal is reported as held")
		require.NotEmpty(t, inspection.Next, "no command is suggested")
		assert.Equal(t, "hard_lease", inspection.Next[0].Do.HandoffMode, "another mode is suggested")
	})
}

func TestChosenHandoffModeAppliesOnlyToTheStore_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLegacyModeRig(t)
	original := r.ReadStateFile()
	migrateInMode := func(mode string) (head string) {
		r.Run(freezeWithHandoffMode(mode))
		head = r.FinishMigration()

		assert.Equal(t, &manifest.Mode{From: "legacy", To: mode}, r.ReadManifest().Mode, "wrong mode in the manifest")
		assert.Contains(t, head, `"handoff_mode":"`+mode+`"`, "wrong mode in the head")
		assert.Contains(t, head, `"claimed_by":"bob"`, "a claim was lost in mode %s", mode)
		return head
	}

	head := migrateInMode("hard_lease")
	source := strings.Replace(head, `"handoff_mode":"hard_lease"`, `"handoff_mode":"legacy"`, 1)
	assert.Contains(t, readImportReceipt(r), `"source_projection_sha256":"`+fixture.SHA256([]byte(source))+`"`,
		"the head differs from the source in more than its mode")

	r.Run(rig.RollbackOfImportOnly(rig.MarkdownGoal))
	r.RequireAuthority(authority.KindLegacy)
	r.RequireFileText(r.StatePath(), original)

	migrateInMode("soft_claim")

	r.Run(rig.RollbackToMarkdown())
	r.RequireAuthority(authority.KindLegacy)
	r.RequireFileText(r.StatePath(), original)
}

func readImportReceipt(r *rig.MarkdownRig) string {
	r.Helper()
	store := r.OpenSQLite(driver.AccessReadOnly)
	defer store.Close()
	page, err := store.Scan(r.Context(), 0, 1)
	require.NoError(r.T, err)
	require.Len(r.T, page.Transactions, 1, "the store has no first commit")
	return string(page.Transactions[0].Receipts)
}

func TestRollbackDropsALaterHandoffModeOnlyIfAccepted_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	store := r.OpenSQLite(driver.AccessWrite)
	r.CommitHeadChange(store, "mode", func(h rig.DecodedHead) { h["handoff_mode"] = "soft_claim" })
	require.NoError(t, store.Close())

	r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindRefused, "handoff_mode_differs")
	r.Run(rig.RollbackToMarkdown(rig.KnownHold("handoff_mode_differs", rig.MarkdownGoal+".handoff_mode")))

	assert.Contains(t, r.ReadStateFile(), "\nhandoff_mode: hard_lease\n", "the state file's mode changed")
}

// LoopX's own import has this rule and the next.
func TestHardLeaseModeNeedsRegisteredClaimOwners(t *testing.T) {
	r := newLegacyModeRig(t)
	r.Flow.Registration.Agents = []string{"bob"} // whose Todo is done

	refusal := r.RequireRefusal(freezeWithHandoffMode("hard_lease"), failure.KindRefused, "claim_owner_not_registered")

	require.Len(t, refusal.Holds, 1, "wrong number of holds")
	assert.Contains(t, refusal.Holds[0].Detail, "alice claimed", "the owner is not named")
}

func TestUnreleasedLeaseNeedsHardLeaseMode(t *testing.T) {
	r := newLegacyModeRig(t)
	r.EditFile(r.LeasePath(rig.LeasedTodoID), `"status": "released"`, `"status": "active"`)

	r.RequireRefusal(freezeWithHandoffMode("soft_claim"), failure.KindRefused, "lease_in_soft_claim")

	r.Run(freezeWithHandoffMode("hard_lease"))
	r.Run(request.Request{Command: request.CommandAbort})
}

func TestHandoffModeCannotBeChosenForAJournal(t *testing.T) {
	r := rig.NewTiny(t)
	request := rig.FreezeToSQLite()
	request.HandoffMode = "hard_lease"

	_, err := r.TryRun(request)

	assert.Equal(t, "flag_without_effect", failure.AsRefusal(err).Reason, "wrong reason for: %v", err)
}

func TestPreviewSaysIfTheRehearsalHadAnotherHandoffMode(t *testing.T) {
	t.Parallel()
	r := newLegacyModeRig(t)
	for rehearsedMode, isNoted := range map[string]bool{"soft_claim": true, "hard_lease": false, "": false} {
		req := freezeWithHandoffMode("hard_lease")
		req.Command = request.CommandCutover
		req.Demand.Rehearsed = &hold.Rehearsed{HandoffMode: rehearsedMode, LoopX: "2.1.1"}

		preview, _ := r.Flow.Run(t.Context(), req) // the rehearsal is outdated in other ways

		require.NotNil(t, preview.Plan)
		assert.Equal(t, isNoted, slices.ContainsFunc(preview.Plan.Notes, func(n cutover.Note) bool {
			return strings.Contains(n.Text, "ran in handoff mode "+rehearsedMode)
		}), "whether a rehearsal in mode %q is noted", rehearsedMode)
	}
}
