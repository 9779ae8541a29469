package cutover_test

import (
	"cmp"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// previewPinnedFreeze returns a freeze that pins the last commit, and the digest of its plan.
func (r *rig) previewPinnedFreeze(operation string) (freeze cutover.Request, plan string) {
	r.Helper()
	freeze = freezeToSQLite()
	plan = r.previewRequest(freeze, operation).PlanDigest
	freeze.Through = authority.Cursor(r.rows)
	return freeze, plan
}

// findOutcomeFile returns the path of an operation's stored outcome.
func (r *rig) findOutcomeFile(operation string) string {
	r.Helper()
	paths := slices.DeleteFunc(r.listOutcomeFiles(), func(path string) bool {
		return !strings.Contains(r.readText(path), strconv.Quote(operation))
	})
	require.Len(r.T, paths, 1, "%s must have one stored outcome", operation)
	return paths[0]
}

// loseOutcome leaves an operation as if it had been killed just before it stored its outcome.
func (r *rig) loseOutcome(operation string) {
	r.Helper()
	require.NoError(r.T, os.Remove(r.findOutcomeFile(operation)))
}

func TestFinalRefusalIsStoredAndReplayed(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	freezeAndImport := func(r *rig) {
		r.run(freezeToSQLite())
		r.run(cutover.Request{Command: cutover.CommandImport})
	}
	for name, test := range map[string]struct {
		prepare    func(r *rig)
		request    cutover.Request
		previewed  bool // otherwise the request carries the digest of another plan
		wantKind   hold.Kind
		wantReason string
		wantNext   string
	}{
		"wrong phase": {
			request:    cutover.Request{Command: cutover.CommandPromote},
			wantKind:   hold.KindRefused,
			wantReason: "wrong_phase",
			wantNext:   cutover.CommandPromote,
		},
		"nothing to resume": {
			request:    cutover.Request{Command: cutover.CommandResume},
			wantKind:   hold.KindRefused,
			wantReason: "nothing_to_resume",
			wantNext:   "status",
		},
		"hold": {
			prepare:    (*rig).commitForeignBinding,
			request:    freezeToSQLite(),
			previewed:  true,
			wantKind:   hold.KindRefused,
			wantReason: "store_binding",
			wantNext:   cutover.CommandFreeze,
		},
		"too few operations": {
			prepare: freezeAndImport,
			request: cutover.Request{
				Command: cutover.CommandCompare,
				Parity:  cutover.ParityOptions{MinimumOperations: 100000},
			},
			previewed:  true,
			wantKind:   hold.KindRefused,
			wantReason: "insufficient_evidence",
			wantNext:   cutover.CommandCompare,
		},
		"stores differ": {
			prepare: func(r *rig) {
				freezeAndImport(r)
				r.commitIgnoringFence(r.flow.Place.Journal())
			},
			request:    cutover.Request{Command: cutover.CommandCompare},
			previewed:  true,
			wantKind:   hold.KindDiffers,
			wantReason: "parity_differs",
			wantNext:   cutover.CommandCompare,
		},
		"freeze with another plan": {
			request:    freezeToSQLite(),
			wantKind:   hold.KindConflict,
			wantReason: "plan_changed",
			wantNext:   cutover.CommandFreeze,
		},
		"grant with another plan": {
			request:    grantRequestFor(grantedUser),
			wantKind:   hold.KindConflict,
			wantReason: "plan_changed",
			wantNext:   cutover.CommandGrant,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTinyRig(t)
			if test.prepare != nil {
				test.prepare(r)
			}
			plan := otherPlanDigest
			if test.previewed {
				plan = r.previewDigest(test.request, "op-refused")
			}
			stored := len(r.listOutcomeFiles())

			_, err := r.tryExecute(test.request, "op-refused", plan)

			first := hold.AsRefusal(err)
			assertErrorKind(t, err, test.wantKind)
			assertErrorReason(t, err, test.wantReason)
			require.Len(t, r.listOutcomeFiles(), stored+1, "the refusal was not stored")
			before := r.hashRoot()

			result, err := r.tryExecute(test.request, "op-refused", plan)

			replayed := hold.AsRefusal(err)
			assertErrorKind(t, err, test.wantKind)
			assertErrorReason(t, err, test.wantReason)
			assert.Equal(t, first.Sentence, replayed.Sentence, "the replay has another message")
			assert.Len(t, replayed.Holds, len(first.Holds), "the replay has other holds")
			assert.Equal(t, "replayed", result.Status, "the retry was not replayed")
			assert.NotEmpty(t, result.Observed["phase"], "the replay omits the current phase")
			assert.NotEmpty(t, result.Observed["authority"], "the replay omits the current authority")
			require.NotEmpty(t, result.Next, "the replay suggests no command")
			assert.Equal(t, test.wantNext, result.Next[0].Do.Command, "the replay suggests the wrong command")
			assert.Empty(t, before.Diff(r.hashRoot()), "the replay changed files")
		})
	}
}

func TestUsageErrorIsNotStoredAsAnOutcome(t *testing.T) {
	r := newTinyRig(t)

	_, err := r.tryExecute(freezeToSQLite(), "", "")

	assertErrorKind(t, err, hold.KindUsage)
	assertErrorReason(t, err, "plan_required")
	assert.Empty(t, r.listOutcomeFiles(), "the error was stored")
}

func TestLockTimeoutIsNotStoredAsAnOutcome(t *testing.T) {
	r := newTinyRig(t)
	plan := r.previewDigest(freezeToSQLite(), "op-locked")
	require.NoError(t, os.MkdirAll(r.flow.Folder.Dir(), 0o700))
	lock, err := lockfile.AcquireKernel(t.Context(), r.flow.Folder.OperatorLock(), 0, "test")
	require.NoError(t, err)
	defer func() { assert.NoError(t, lock.Release()) }()
	r.flow.LockWait = time.Nanosecond

	_, err = r.tryExecute(freezeToSQLite(), "op-locked", plan)

	assertErrorKind(t, err, hold.KindUnreachable)
	assertErrorReason(t, err, "lock_timeout")
	assert.Empty(t, r.listOutcomeFiles(), "the timeout was stored")
}

func TestFailedRetryOfAKilledCommandIsNotStoredAsAnOutcome(t *testing.T) {
	r := newTinyRig(t)
	freeze, plan := r.previewPinnedFreeze("op-killed")
	r.killAtProbe(func() { _, _ = r.tryExecute(freeze, "op-killed", plan) })
	intent := r.readManifest().Intent
	require.NotNil(t, intent, "the killed freeze left no intent")
	require.Equal(t, "op-killed", intent.OperationID, "the intent belongs to another operation")
	require.NoError(t, os.Remove(r.flow.Place.Journal()))

	_, err := r.tryExecute(freeze, "op-killed", "sha256:"+intent.PlanDigest.String())

	assertErrorKind(t, err, hold.KindUnproved)
	assert.Empty(t, r.listOutcomeFiles(), "the failure was stored")
}

func TestOperationIDOfAnotherCommandIsRefused(t *testing.T) {
	r := newTinyRig(t)
	r.run(freezeToSQLite()) // as op-1
	require.Len(t, r.listOutcomeFiles(), 1, "the freeze must store one outcome")
	r.loseOutcome("op-1")

	_, err := r.tryExecute(cutover.Request{Command: cutover.CommandImport}, "op-1", otherPlanDigest)

	assertErrorKind(t, err, hold.KindConflict)
	assertErrorReason(t, err, "operation_identity_mismatch")
}

func TestOperationIDThatIsAPathIsRefused(t *testing.T) {
	r := newTinyRig(t)
	r.run(freezeToSQLite())

	_, err := r.tryExecute(cutover.Request{Command: cutover.CommandImport}, "../x", "sha256:0")

	assertErrorKind(t, err, hold.KindUsage)
	assertErrorReason(t, err, "operation_id_invalid")
}

func TestPlanIsBoundToItsPinnedCommitWhileTheSourceGrows(t *testing.T) {
	r := newRigWithRows(t, "goal-file-v1", 70)
	freeze, plan := r.previewPinnedFreeze("op-freeze")
	otherPin := freeze
	otherPin.Through--
	r.appendCommits(authority.KindFile, "late", 1)

	_, err := r.tryExecute(otherPin, "op-other", plan)
	assertErrorReason(t, err, "plan_changed")

	result, err := r.tryExecute(freeze, "op-freeze", plan)
	require.NoError(t, err, "a later commit invalidated the plan")
	require.Equal(t, "71", result.Facts["cursor"], "the freeze does not include the later commit")
	before := r.hashRoot()

	t.Run("a retry is replayed", func(t *testing.T) {
		r := r.in(t)
		for range 3 {
			retry, err := r.tryExecute(freeze, "op-freeze", plan)

			require.NoError(t, err, "the retry failed")
			assert.Equal(t, "replayed", retry.Status, "the retry was not replayed")
			assert.Equal(t, "71", retry.Facts["cursor"], "the replay names another commit")
		}
		assert.Empty(t, before.Diff(r.hashRoot()), "a replay changed files")
	})

	t.Run("a retry that pins another commit is refused", func(t *testing.T) {
		r := r.in(t)

		_, err := r.tryExecute(otherPin, "op-freeze", plan)

		assertErrorReason(t, err, "operation_identity_mismatch")
		assert.Empty(t, before.Diff(r.hashRoot()), "the refusal changed files")
	})
}

func TestLostOutcomeIsRecoveredFromAnEarlierManifest(t *testing.T) {
	r := newTinyRig(t)
	freeze, plan := r.previewPinnedFreeze("op-early")
	first, err := r.tryExecute(freeze, "op-early", plan)
	require.NoError(t, err)
	r.loseOutcome("op-early")
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.run(freezeToSQLite())
	current := r.readManifestDigest()

	retry, err := r.tryExecute(freeze, "op-early", plan)

	require.NoError(t, err, "the retry failed")
	assert.Equal(t, first.MigrationID, retry.MigrationID, "the retry names another migration")
	assert.Equal(t, manifest.PhaseFrozen, retry.Phase, "the retry names another phase")
	assert.Equal(t, first.Facts["logical_digest"], retry.Facts["logical_digest"], "the retry names another history")
	assert.Equal(t, current, r.readManifestDigest(), "the retry changed the current manifest")

	retry, err = r.tryExecute(freeze, "op-early", plan)

	require.NoError(t, err, "the second retry failed")
	assert.Equal(t, "replayed", retry.Status, "the recovered outcome was not stored")
}

// forgeImportOutcome stores the success of an import that never ran.
func (r *rig) forgeImportOutcome(operation, plan, migrationID string) {
	r.Helper()
	command := manifest.Command{
		Kind:        cutover.CommandImport,
		OperationID: operation,
		Principal:   r.flow.Principal,
		GoalID:      goal,
		Arguments:   map[string]string{"plan": plan, "place": "", "parity": "", "to": "", "tenant": "", "through": "0"},
	}
	fingerprint, err := command.Fingerprint()
	require.NoError(r.T, err)
	err = r.flow.Folder.StoreOutcome(command, manifest.Outcome{
		SchemaVersion: manifest.OutcomeSchema,
		Command:       cutover.CommandImport,
		OperationID:   operation,
		GoalID:        goal,
		Principal:     r.flow.Principal,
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
			r := newTinyRig(t)
			r.run(freezeToSQLite())
			request := cutover.Request{Command: cutover.CommandImport}
			plan := r.previewDigest(request, "op-forged")
			r.forgeImportOutcome("op-forged", plan, cmp.Or(test.migrationID, r.readManifest().MigrationID))
			if test.damage != nil {
				require.NoError(t, test.damage(r.findOutcomeFile("op-forged")))
			}
			before := r.hashRoot()

			result, err := r.tryExecute(request, "op-forged", plan)

			wantKinds := []hold.Kind{hold.KindUnproved, hold.KindUnreachable}
			assert.Contains(t, wantKinds, hold.AsRefusal(err).Kind, "wrong kind of error: %v", err)
			assert.Empty(t, result.Status, "the outcome was used")
			assert.Empty(t, before.Diff(r.hashRoot()), "the refusal changed files")
		})
	}
}
