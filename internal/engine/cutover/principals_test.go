package cutover_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const (
	grantedUser   = "os:#54322"
	ungrantedUser = "os:#54323"
)

func grantRequestFor(principal string) request.Request {
	return request.Request{Command: request.CommandGrant, Principal: principal}
}

// runAsPrincipal runs one command as another user.
func runAsPrincipal(r *rig.Rig, principal string, request request.Request) {
	r.Helper()
	previous := r.Flow.Principal
	r.Flow.Principal = principal
	r.Run(request)
	r.Flow.Principal = previous
}

func TestSameOperationIDUnderAnotherPrincipalIsAnotherOperation(t *testing.T) {
	r := rig.NewTiny(t)
	owner := r.Flow.Principal
	r.Run(grantRequestFor(grantedUser))

	migrations := map[string]string{}
	for _, principal := range []string{owner, grantedUser} {
		r.Flow.Principal = principal
		freeze, plan := previewPinnedFreeze(r, "op-same")

		first, err := r.TryExecute(freeze, "op-same", plan)
		require.NoError(t, err, "%s: the freeze failed", principal)
		require.Equal(t, "done", first.Status, "%s: the freeze did not run", principal)
		migrations[principal] = first.MigrationID

		step := r.ReadManifest().StepOf(principal, "op-same")
		require.NotNil(t, step, "%s: the freeze was not recorded", principal)
		assert.Empty(t, step.FinishedBy, "%s: another user is recorded as finishing it", principal)

		retry, err := r.TryExecute(freeze, "op-same", plan)
		require.NoError(t, err, "%s: the retry failed", principal)
		assert.Equal(t, "replayed", retry.Status, "%s: the retry was not replayed", principal)
		assert.Equal(t, first.MigrationID, retry.MigrationID, "%s: the replay names another migration", principal)

		r.Run(request.Request{Command: request.CommandAbort})
	}

	assert.NotEqual(t, migrations[owner], migrations[grantedUser], "both users got the same migration")
}

func TestAnotherUserCanContinueAMigrationOnlyWithAGrant(t *testing.T) {
	r := rig.NewTiny(t)
	owner := r.Flow.Principal
	r.Run(grantRequestFor(grantedUser))
	r.KillBehindFence(rig.FreezeToSQLite())

	r.Flow.Principal = ungrantedUser
	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindRefused, "permission_denied")

	runAsPrincipal(r, grantedUser, request.Request{Command: request.CommandResume})

	step := r.ReadManifest().Steps[0]
	assert.Equal(t, owner, step.Principal, "the step does not name the user who began it")
	assert.Equal(t, grantedUser, step.FinishedBy, "the step does not name the user who finished it")
	assert.False(t, step.ResumedAt.Before(step.StartedAt), "the time of the resume is missing or too early")
	r.RequireRefusal(request.Request{Command: request.CommandImport}, failure.KindRefused, "permission_denied")
}

func TestGrantWhoseOutcomeWasLostIsGivenOnlyOnce(t *testing.T) {
	r := rig.NewTiny(t)
	grant := grantRequestFor(grantedUser)
	plan := r.PreviewDigest(grant, "op-grant")
	_, err := r.TryExecute(grant, "op-grant", plan)
	require.NoError(t, err)
	r.LoseOutcome("op-grant")

	_, err = r.TryExecute(grantRequestFor(ungrantedUser), "op-grant", plan)
	rig.AssertErrorReason(t, err, "record_tampered")

	retry, err := r.TryExecute(grant, "op-grant", plan)
	require.NoError(t, err, "the retry failed")
	assert.Equal(t, "done", retry.Status, "the retry has the wrong status")
	assert.Equal(t, "1", retry.Facts["change"], "the retry does not name the original change")

	grants, err := r.Flow.Grants()
	require.NoError(t, err)
	assert.Len(t, grants.Changes, 1, "the grant must be recorded once")
	require.Len(t, grants.Holders, 1, "wrong number of users with a grant")
	assert.Equal(t, grantedUser, grants.Holders[0].Principal, "the wrong user has the grant")
}

func TestStoredOutcomeIsWithheldWhileTheGrantIsRevoked(t *testing.T) {
	r := rig.NewTiny(t)
	owner := r.Flow.Principal
	r.Run(grantRequestFor("role:operator"))
	r.Flow.Principal = manifest.RolePrincipal("operator")
	freeze, plan := previewPinnedFreeze(r, "op-role")
	first, err := r.TryExecute(freeze, "op-role", plan)
	require.NoError(t, err)
	otherFreeze := freeze
	otherFreeze.Through--

	runAsPrincipal(r, owner, request.Request{Command: request.CommandRevoke, Principal: "role:operator"})

	before := r.HashRoot()
	for name, request := range map[string]request.Request{
		"same freeze":    freeze,
		"another freeze": otherFreeze,
		"grant":          grantRequestFor(grantedUser),
		"resume":         {Command: request.CommandResume},
	} {
		t.Run(name, func(t *testing.T) {
			r := r.In(t)

			result, err := r.TryExecute(request, "op-role", plan)

			rig.AssertErrorKind(t, err, failure.KindRefused)
			rig.AssertErrorReason(t, err, "permission_denied")
			assert.Empty(t, result.Status, "the denial reveals a status")
			assert.Empty(t, result.Facts, "the denial reveals facts")
			assert.Empty(t, before.Diff(r.HashRoot()), "the denial changed files")
		})
	}

	runAsPrincipal(r, owner, grantRequestFor("role:operator"))

	retry, err := r.TryExecute(freeze, "op-role", plan)
	require.NoError(t, err, "the retry failed despite the new grant")
	assert.Equal(t, "replayed", retry.Status, "the retry was not replayed")
	assert.Equal(t, first.Facts["logical_digest"], retry.Facts["logical_digest"], "the replay names another history")
	assert.Equal(t, manifest.PhaseFrozen, retry.Phase, "the replay names another phase")
}

func TestOnlyTheOwnerIsAdmittedAfterTheGrantsFileWasEdited(t *testing.T) {
	r := rig.NewTiny(t)
	owner := r.Flow.Principal
	r.Run(grantRequestFor("role:operator"))
	r.Flow.Principal = "role:operator"
	freeze, plan := previewPinnedFreeze(r, "op-role")
	_, err := r.TryExecute(freeze, "op-role", plan)
	require.NoError(t, err)
	grants := filepath.Join(r.Flow.Folder.Dir(), "grants.json")
	rig.WriteFile(t, grants, []byte(r.ReadText(grants)+" "))

	_, err = r.TryExecute(freeze, "op-role", plan)
	rig.AssertErrorReason(t, err, "record_tampered")

	// The owner's right does not depend on any file.
	r.Flow.Principal = owner
	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireAuthority(authority.KindFile)
}

func TestCommandIsDeniedInAnotherUsersRuntimeRoot(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can give a folder away")
	}
	const nobody = 65534
	r := rig.NewTiny(t)
	require.NoError(t, os.Chown(r.Flow.Place.Root(), nobody, -1))

	_, err := r.TryRun(rig.FreezeToSQLite())
	rig.AssertErrorReason(t, err, "permission_denied")
	holds := failure.AsRefusal(err).Holds
	require.NotEmpty(t, holds, "the denial has no hold")
	assert.Contains(t, holds[0].Detail, "nobody", "the denial does not name the owner")

	_, err = r.TryExecute(rig.FreezeToSQLite(), "op-denied", "sha256:00")
	rig.AssertErrorReason(t, err, "permission_denied")
}
