package cutover_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const (
	grantedUser   = "os:#54322"
	ungrantedUser = "os:#54323"
)

func grantRequestFor(principal string) cutover.Request {
	return cutover.Request{Command: cutover.CommandGrant, Principal: principal}
}

// runAsPrincipal runs one command as another user.
func (r *rig) runAsPrincipal(principal string, request cutover.Request) {
	r.Helper()
	previous := r.flow.Principal
	r.flow.Principal = principal
	r.run(request)
	r.flow.Principal = previous
}

func TestSameOperationIDUnderAnotherPrincipalIsAnotherOperation(t *testing.T) {
	r := newTinyRig(t)
	owner := r.flow.Principal
	r.run(grantRequestFor(grantedUser))

	migrations := map[string]string{}
	for _, principal := range []string{owner, grantedUser} {
		r.flow.Principal = principal
		freeze, plan := r.previewPinnedFreeze("op-same")

		first, err := r.tryExecute(freeze, "op-same", plan)
		require.NoError(t, err, "%s: the freeze failed", principal)
		require.Equal(t, "done", first.Status, "%s: the freeze did not run", principal)
		migrations[principal] = first.MigrationID

		step := r.readManifest().StepOf(principal, "op-same")
		require.NotNil(t, step, "%s: the freeze was not recorded", principal)
		assert.Empty(t, step.FinishedBy, "%s: another user is recorded as finishing it", principal)

		retry, err := r.tryExecute(freeze, "op-same", plan)
		require.NoError(t, err, "%s: the retry failed", principal)
		assert.Equal(t, "replayed", retry.Status, "%s: the retry was not replayed", principal)
		assert.Equal(t, first.MigrationID, retry.MigrationID, "%s: the replay names another migration", principal)

		r.run(cutover.Request{Command: cutover.CommandAbort})
	}

	assert.NotEqual(t, migrations[owner], migrations[grantedUser], "both users got the same migration")
}

func TestAnotherUserCanContinueAMigrationOnlyWithAGrant(t *testing.T) {
	r := newTinyRig(t)
	owner := r.flow.Principal
	r.run(grantRequestFor(grantedUser))
	r.killBehindFence(freezeToSQLite())

	r.flow.Principal = ungrantedUser
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindRefused, "permission_denied")

	r.runAsPrincipal(grantedUser, cutover.Request{Command: cutover.CommandResume})

	step := r.readManifest().Steps[0]
	assert.Equal(t, owner, step.Principal, "the step does not name the user who began it")
	assert.Equal(t, grantedUser, step.FinishedBy, "the step does not name the user who finished it")
	assert.False(t, step.ResumedAt.Before(step.StartedAt), "the time of the resume is missing or too early")
	r.requireRefusal(cutover.Request{Command: cutover.CommandImport}, hold.KindRefused, "permission_denied")
}

func TestGrantWhoseOutcomeWasLostIsGivenOnlyOnce(t *testing.T) {
	r := newTinyRig(t)
	grant := grantRequestFor(grantedUser)
	plan := r.previewDigest(grant, "op-grant")
	_, err := r.tryExecute(grant, "op-grant", plan)
	require.NoError(t, err)
	r.loseOutcome("op-grant")

	_, err = r.tryExecute(grantRequestFor(ungrantedUser), "op-grant", plan)
	assertErrorReason(t, err, "record_tampered")

	retry, err := r.tryExecute(grant, "op-grant", plan)
	require.NoError(t, err, "the retry failed")
	assert.Equal(t, "done", retry.Status, "the retry has the wrong status")
	assert.Equal(t, "1", retry.Facts["change"], "the retry does not name the original change")

	grants, err := beside.Grants(r.flow)
	require.NoError(t, err)
	assert.Len(t, grants.Changes, 1, "the grant must be recorded once")
	require.Len(t, grants.Holders, 1, "wrong number of users with a grant")
	assert.Equal(t, grantedUser, grants.Holders[0].Principal, "the wrong user has the grant")
}

func TestStoredOutcomeIsWithheldWhileTheGrantIsRevoked(t *testing.T) {
	r := newTinyRig(t)
	owner := r.flow.Principal
	r.run(grantRequestFor("role:operator"))
	r.flow.Principal = manifest.RolePrincipal("operator")
	freeze, plan := r.previewPinnedFreeze("op-role")
	first, err := r.tryExecute(freeze, "op-role", plan)
	require.NoError(t, err)
	otherFreeze := freeze
	otherFreeze.Through--

	r.runAsPrincipal(owner, cutover.Request{Command: cutover.CommandRevoke, Principal: "role:operator"})

	before := r.hashRoot()
	for name, request := range map[string]cutover.Request{
		"same freeze":    freeze,
		"another freeze": otherFreeze,
		"grant":          grantRequestFor(grantedUser),
		"resume":         {Command: cutover.CommandResume},
	} {
		t.Run(name, func(t *testing.T) {
			r := r.in(t)

			result, err := r.tryExecute(request, "op-role", plan)

			assertErrorKind(t, err, hold.KindRefused)
			assertErrorReason(t, err, "permission_denied")
			assert.Empty(t, result.Status, "the denial reveals a status")
			assert.Empty(t, result.Facts, "the denial reveals facts")
			assert.Empty(t, before.Diff(r.hashRoot()), "the denial changed files")
		})
	}

	r.runAsPrincipal(owner, grantRequestFor("role:operator"))

	retry, err := r.tryExecute(freeze, "op-role", plan)
	require.NoError(t, err, "the retry failed despite the new grant")
	assert.Equal(t, "replayed", retry.Status, "the retry was not replayed")
	assert.Equal(t, first.Facts["logical_digest"], retry.Facts["logical_digest"], "the replay names another history")
	assert.Equal(t, manifest.PhaseFrozen, retry.Phase, "the replay names another phase")
}

func TestOnlyTheOwnerIsAdmittedAfterTheGrantsFileWasEdited(t *testing.T) {
	r := newTinyRig(t)
	owner := r.flow.Principal
	r.run(grantRequestFor("role:operator"))
	r.flow.Principal = "role:operator"
	freeze, plan := r.previewPinnedFreeze("op-role")
	_, err := r.tryExecute(freeze, "op-role", plan)
	require.NoError(t, err)
	grants := filepath.Join(r.flow.Folder.Dir(), "grants.json")
	writeFile(t, grants, []byte(r.readText(grants)+" "))

	_, err = r.tryExecute(freeze, "op-role", plan)
	assertErrorReason(t, err, "record_tampered")

	// The owner's right does not depend on any file.
	r.flow.Principal = owner
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindFile)
}

func TestCommandIsDeniedInAnotherUsersRuntimeRoot(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can give a folder away")
	}
	const nobody = 65534
	r := newTinyRig(t)
	require.NoError(t, os.Chown(r.flow.Place.Root(), nobody, -1))

	_, err := r.tryRun(freezeToSQLite())
	assertErrorReason(t, err, "permission_denied")
	holds := hold.AsRefusal(err).Holds
	require.NotEmpty(t, holds, "the denial has no hold")
	assert.Contains(t, holds[0].Detail, "nobody", "the denial does not name the owner")

	_, err = r.tryExecute(freezeToSQLite(), "op-denied", "sha256:00")
	assertErrorReason(t, err, "permission_denied")
}
