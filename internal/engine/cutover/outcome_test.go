package cutover_test

import (
	"cmp"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// previewPinnedFreeze returns a freeze that pins the last commit, and the digest of its plan.
func previewPinnedFreeze(r *rig.Rig, operation string) (freeze request.Request, plan string) {
	r.Helper()
	freeze = rig.FreezeToSQLite()
	plan = r.PreviewRequest(freeze, operation).PlanDigest
	freeze.Through = authority.Cursor(r.Rows)
	return freeze, plan
}

func TestFinalRefusalIsStoredAndReplayed(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	freezeAndImport := func(r *rig.Rig) {
		r.Run(rig.FreezeToSQLite())
		r.Run(request.Request{Command: request.CommandImport})
	}
	for name, test := range map[string]struct {
		prepare    func(r *rig.Rig)
		request    request.Request
		previewed  bool // otherwise the request carries the digest of another plan
		wantKind   failure.Kind
		wantReason string
		wantNext   string
	}{
		"wrong phase": {
			request:    request.Request{Command: request.CommandPromote},
			wantKind:   failure.KindRefused,
			wantReason: "wrong_phase",
			wantNext:   request.CommandPromote,
		},
		"nothing to resume": {
			request:    request.Request{Command: request.CommandResume},
			wantKind:   failure.KindRefused,
			wantReason: "nothing_to_resume",
			wantNext:   "status",
		},
		"hold": {
			prepare:    (*rig.Rig).CommitForeignBinding,
			request:    rig.FreezeToSQLite(),
			previewed:  true,
			wantKind:   failure.KindRefused,
			wantReason: "store_binding",
			wantNext:   request.CommandFreeze,
		},
		"too few operations": {
			prepare: freezeAndImport,
			request: request.Request{
				Command: request.CommandCompare,
				Parity:  parity.Options{MinimumOperations: 100000},
			},
			previewed:  true,
			wantKind:   failure.KindRefused,
			wantReason: "insufficient_evidence",
			wantNext:   request.CommandCompare,
		},
		"stores differ": {
			prepare: func(r *rig.Rig) {
				freezeAndImport(r)
				r.CommitIgnoringFence(r.Flow.Place.Journal())
			},
			request:    request.Request{Command: request.CommandCompare},
			previewed:  true,
			wantKind:   failure.KindDiffers,
			wantReason: "parity_differs",
			wantNext:   request.CommandCompare,
		},
		"freeze with another plan": {
			request:    rig.FreezeToSQLite(),
			wantKind:   failure.KindConflict,
			wantReason: "plan_changed",
			wantNext:   request.CommandFreeze,
		},
		"grant with another plan": {
			request:    grantRequestFor(grantedUser),
			wantKind:   failure.KindConflict,
			wantReason: "plan_changed",
			wantNext:   request.CommandGrant,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.NewTiny(t)
			if test.prepare != nil {
				test.prepare(r)
			}
			plan := rig.OtherPlanDigest
			if test.previewed {
				plan = r.PreviewDigest(test.request, "op-refused")
			}
			stored := len(r.ListOutcomeFiles())

			_, err := r.TryExecute(test.request, "op-refused", plan)

			first := failure.AsRefusal(err)
			rig.AssertErrorKind(t, err, test.wantKind)
			rig.AssertErrorReason(t, err, test.wantReason)
			require.Len(t, r.ListOutcomeFiles(), stored+1, "the refusal was not stored")
			before := r.HashRoot()

			result, err := r.TryExecute(test.request, "op-refused", plan)

			replayed := failure.AsRefusal(err)
			rig.AssertErrorKind(t, err, test.wantKind)
			rig.AssertErrorReason(t, err, test.wantReason)
			assert.Equal(t, first.Sentence, replayed.Sentence, "the replay has another message")
			assert.Len(t, replayed.Holds, len(first.Holds), "the replay has other holds")
			assert.Equal(t, "replayed", result.Status, "the retry was not replayed")
			assert.NotEmpty(t, result.Observed["phase"], "the replay omits the current phase")
			assert.NotEmpty(t, result.Observed["authority"], "the replay omits the current authority")
			require.NotEmpty(t, result.Next, "the replay suggests no command")
			assert.Equal(t, test.wantNext, result.Next[0].Do.Command, "the replay suggests the wrong command")
			assert.Empty(t, before.Diff(r.HashRoot()), "the replay changed files")
		})
	}
}

func TestUsageErrorIsNotStoredAsAnOutcome(t *testing.T) {
	r := rig.NewTiny(t)

	_, err := r.TryExecute(rig.FreezeToSQLite(), "", "")

	rig.AssertErrorKind(t, err, failure.KindUsage)
	rig.AssertErrorReason(t, err, "plan_required")
	assert.Empty(t, r.ListOutcomeFiles(), "the error was stored")
}

func TestLockTimeoutIsNotStoredAsAnOutcome(t *testing.T) {
	r := rig.NewTiny(t)
	plan := r.PreviewDigest(rig.FreezeToSQLite(), "op-locked")
	require.NoError(t, os.MkdirAll(r.Flow.Folder.Dir(), 0o700))
	lock, err := lockfile.AcquireKernel(t.Context(), r.Flow.Folder.OperatorLock(), 0, "test")
	require.NoError(t, err)
	defer func() { assert.NoError(t, lock.Release()) }()
	r.Flow.LockWait = time.Nanosecond

	_, err = r.TryExecute(rig.FreezeToSQLite(), "op-locked", plan)

	rig.AssertErrorKind(t, err, failure.KindUnreachable)
	rig.AssertErrorReason(t, err, "lock_timeout")
	assert.Empty(t, r.ListOutcomeFiles(), "the timeout was stored")
}

func TestFailedRetryOfAKilledCommandIsNotStoredAsAnOutcome(t *testing.T) {
	r := rig.NewTiny(t)
	freeze, plan := previewPinnedFreeze(r, "op-killed")
	r.KillAtProbe(func() { _, _ = r.TryExecute(freeze, "op-killed", plan) })
	intent := r.ReadManifest().Intent
	require.NotNil(t, intent, "the killed freeze left no intent")
	require.Equal(t, "op-killed", intent.OperationID, "the intent belongs to another operation")
	require.NoError(t, os.Remove(r.Flow.Place.Journal()))

	_, err := r.TryExecute(freeze, "op-killed", "sha256:"+intent.PlanDigest.String())

	rig.AssertErrorKind(t, err, failure.KindUnproved)
	assert.Empty(t, r.ListOutcomeFiles(), "the failure was stored")
}

func TestOperationIDOfAnotherCommandIsRefused(t *testing.T) {
	r := rig.NewTiny(t)
	r.Run(rig.FreezeToSQLite()) // as op-1
	require.Len(t, r.ListOutcomeFiles(), 1, "the freeze must store one outcome")
	r.LoseOutcome("op-1")

	_, err := r.TryExecute(request.Request{Command: request.CommandImport}, "op-1", rig.OtherPlanDigest)

	rig.AssertErrorKind(t, err, failure.KindConflict)
	rig.AssertErrorReason(t, err, "operation_identity_mismatch")
}

func TestOperationIDThatIsAPathIsRefused(t *testing.T) {
	r := rig.NewTiny(t)
	r.Run(rig.FreezeToSQLite())

	_, err := r.TryExecute(request.Request{Command: request.CommandImport}, "../x", "sha256:0")

	rig.AssertErrorKind(t, err, failure.KindUsage)
	rig.AssertErrorReason(t, err, "operation_id_invalid")
}

func TestPlanIsBoundToItsPinnedCommitWhileTheSourceGrows(t *testing.T) {
	r := rig.NewWithRows(t, "goal-file-v1", 70)
	freeze, plan := previewPinnedFreeze(r, "op-freeze")
	otherPin := freeze
	otherPin.Through--
	r.AppendCommits(authority.KindFile, "late", 1)

	_, err := r.TryExecute(otherPin, "op-other", plan)
	rig.AssertErrorReason(t, err, "plan_changed")

	result, err := r.TryExecute(freeze, "op-freeze", plan)
	require.NoError(t, err, "a later commit invalidated the plan")
	require.Equal(t, "71", result.Facts["cursor"], "the freeze does not include the later commit")
	before := r.HashRoot()

	t.Run("a retry is replayed", func(t *testing.T) {
		r := r.In(t)
		for range 3 {
			retry, err := r.TryExecute(freeze, "op-freeze", plan)

			require.NoError(t, err, "the retry failed")
			assert.Equal(t, "replayed", retry.Status, "the retry was not replayed")
			assert.Equal(t, "71", retry.Facts["cursor"], "the replay names another commit")
		}
		assert.Empty(t, before.Diff(r.HashRoot()), "a replay changed files")
	})

	t.Run("a retry that pins another commit is refused", func(t *testing.T) {
		r := r.In(t)

		_, err := r.TryExecute(otherPin, "op-freeze", plan)

		rig.AssertErrorReason(t, err, "operation_identity_mismatch")
		assert.Empty(t, before.Diff(r.HashRoot()), "the refusal changed files")
	})
}

func TestLostOutcomeIsRecoveredFromAnEarlierManifest(t *testing.T) {
	r := rig.NewTiny(t)
	freeze, plan := previewPinnedFreeze(r, "op-early")
	first, err := r.TryExecute(freeze, "op-early", plan)
	require.NoError(t, err)
	r.LoseOutcome("op-early")
	r.Run(request.Request{Command: request.CommandAbort})
	r.Run(rig.FreezeToSQLite())
	current := r.ReadManifestDigest()

	retry, err := r.TryExecute(freeze, "op-early", plan)

	require.NoError(t, err, "the retry failed")
	assert.Equal(t, first.MigrationID, retry.MigrationID, "the retry names another migration")
	assert.Equal(t, manifest.PhaseFrozen, retry.Phase, "the retry names another phase")
	assert.Equal(t, first.Facts["logical_digest"], retry.Facts["logical_digest"], "the retry names another history")
	assert.Equal(t, current, r.ReadManifestDigest(), "the retry changed the current manifest")

	retry, err = r.TryExecute(freeze, "op-early", plan)

	require.NoError(t, err, "the second retry failed")
	assert.Equal(t, "replayed", retry.Status, "the recovered outcome was not stored")
}

// forgeImportOutcome stores the success of an import that never ran.
func forgeImportOutcome(r *rig.Rig, operation, plan, migrationID string) {
	r.Helper()
	command := manifest.Command{
		Kind:        request.CommandImport,
		OperationID: operation,
		Principal:   r.Flow.Principal,
		GoalID:      rig.Goal,
		Arguments:   map[string]string{"plan": plan, "place": "", "parity": "", "to": "", "tenant": "", "through": "0"},
	}
	fingerprint, err := command.Fingerprint()
	require.NoError(r.T, err)
	err = r.Flow.Folder.StoreOutcome(command, manifest.Outcome{
		SchemaVersion: manifest.OutcomeSchema,
		Command:       request.CommandImport,
		OperationID:   operation,
		GoalID:        rig.Goal,
		Principal:     r.Flow.Principal,
		Fingerprint:   fingerprint,
		MigrationID:   migrationID,
		ReasonCode:    manifest.Done,
	})
	require.NoError(r.T, err)
}

func TestForgedOrDamagedOutcomeIsRefused(t *testing.T) {
	for name, test := range map[string]struct {
		migrationID string // by default, that of the current migration
		damage      func(path string) error
	}{
		"step not in the manifest": {},
		"unknown migration":        {migrationID: "mig-0000000000000000"},
		"truncated file":           {damage: func(path string) error { return os.Truncate(path, 40) }},
		"folder instead of a file": {damage: tryReplaceFileWithFolder},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.NewTiny(t)
			r.Run(rig.FreezeToSQLite())
			request := request.Request{Command: request.CommandImport}
			plan := r.PreviewDigest(request, "op-forged")
			forgeImportOutcome(r, "op-forged", plan, cmp.Or(test.migrationID, r.ReadManifest().MigrationID))
			if test.damage != nil {
				require.NoError(t, test.damage(r.FindOutcomeFile("op-forged")))
			}
			before := r.HashRoot()

			result, err := r.TryExecute(request, "op-forged", plan)

			wantKinds := []failure.Kind{failure.KindUnproved, failure.KindUnreachable}
			assert.Contains(t, wantKinds, failure.AsRefusal(err).Kind, "wrong kind of error: %v", err)
			assert.Empty(t, result.Status, "the outcome was used")
			assert.Empty(t, before.Diff(r.HashRoot()), "the refusal changed files")
		})
	}
}
