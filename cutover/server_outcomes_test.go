package cutover_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// absentServerURL names a socket in an empty folder, so every connection fails at once.
func absentServerURL(t *testing.T) string {
	return "postgres:///away?host=" + t.TempDir()
}

// runForRetry previews and executes a command. It returns the executed request, which a retry repeats.
func (r *rig) runForRetry(request cutover.Request) (cutover.Request, cutover.Result) {
	r.Helper()
	executed := r.previewRequest(request, "retried-"+request.Command)
	result, err := r.flow.Run(r.Context(), executed)
	require.NoError(r.T, err)
	return executed, result
}

// assertRetryReplays fails unless a retry gets the first result, a retry with other arguments is refused, and
// neither changes anything.
func (r *rig) assertRetryReplays(request cutover.Request, first cutover.Result) {
	r.Helper()
	before := r.hashRoot()

	retry, err := r.flow.Run(r.Context(), request)
	require.NoError(r.T, err, "the retry failed")
	assert.Equal(r.T, "replayed", retry.Status, "the outcome was not replayed")
	assert.Equal(r.T, first.Phase, retry.Phase, "the retry reports another phase")
	assert.Equal(r.T, first.MigrationID, retry.MigrationID, "the retry reports another migration")
	assert.Equal(r.T, first.Facts["authority"], retry.Facts["authority"], "the retry reports another authority")
	assert.Equal(r.T, first.Facts["cursor"], retry.Facts["cursor"], "the retry reports another cursor")

	request.MaxStall += time.Second
	_, err = r.flow.Run(r.Context(), request)
	assert.Equal(r.T, "operation_identity_mismatch", hold.AsRefusal(err).Reason, "with other arguments: %v", err)

	assert.Empty(r.T, before.Diff(r.hashRoot()), "a retry changed the runtime root")
}

func TestRetryFindsItsOutcomeInTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	otherHost := newRig(t, "goal-file-v1")
	otherHost.flow.Server = r.flow.Server
	otherHost.flow.Tenant = tenant
	request := requestToServer(r, cutover.CommandCutover)
	request.MaxStall = time.Minute
	migration, migrationResult := r.runForRetry(request)

	t.Run("cutover from another host", func(t *testing.T) {
		r.in(t).assertServerUnchangedBy(func() { otherHost.in(t).assertRetryReplays(migration, migrationResult) })
	})

	r.appendCommits(authority.KindPostgreSQL, "live", 3)
	rollback, rollbackResult := r.runForRetry(rollbackRequest())

	t.Run("rollback from another host", func(t *testing.T) {
		otherHost.in(t).assertRetryReplays(rollback, rollbackResult)
	})

	t.Run("not while the server is unreachable", func(t *testing.T) {
		otherHost.flow.Server = absentServerURL(t)

		result, err := otherHost.flow.Run(t.Context(), rollback)

		assert.Error(t, err, "the retry succeeded")
		assert.NotEqual(t, "replayed", result.Status, "the outcome did not come from the server")
	})

	t.Run("rollback after the migration folder was lost", func(t *testing.T) {
		r := r.in(t)
		require.NoError(t, os.RemoveAll(r.flow.Folder.Dir()))
		r.flow.Tenant = tenant

		r.assertRetryReplays(rollback, rollbackResult)

		r.requireAuthority(authority.KindFile)
	})

	assert.Equal(t, []string{"cutover done", "rollback done"}, r.readServerLog(), "a retry changed the server's log")
}

func TestOutcomeReachesTheServerExactlyOnce(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	freeze, _ := r.runForRetry(requestToServer(r, cutover.CommandFreeze))
	testRetryWithoutOutcomeFile := func(t *testing.T) {
		r := r.in(t)
		for _, path := range r.listOutcomeFiles() {
			require.NoError(t, os.Remove(path))
		}

		r.requireOutcome(freeze, hold.KindDone, "done")

		assert.Len(t, r.listOutcomeFiles(), 1, "the folder does not have the outcome once")
		assert.Equal(t, []string{"freeze done"}, r.readServerLog(), "the server does not have the outcome once")
	}

	t.Run("killed before the server has it", func(t *testing.T) {
		r.in(t).execSQL(`UPDATE loopx_control_plane.loopx_migrate_outcomes
			SET answered_at = NULL, exit_status = NULL, reason_code = NULL`)
		testRetryWithoutOutcomeFile(t)
	})

	t.Run("killed before the folder has it", testRetryWithoutOutcomeFile)

	t.Run("the next command sends what the server missed", func(t *testing.T) {
		r := r.in(t)
		server := r.flow.Server
		r.flow.Server = absentServerURL(t)
		r.run(cutover.Request{Command: cutover.CommandAbort})
		r.requireAuthority(authority.KindFile)
		r.flow.Server = server
		r.execSQL("DELETE FROM loopx_control_plane.loopx_migrate_outcomes") // as after a failover to a lagging standby

		r.run(requestToServer(r, cutover.CommandFreeze))

		assert.Equal(t, []string{"freeze done", "abort done", "freeze done"}, r.readServerLog(), "wrong log")
	})
}

func TestServerLogsARefusalOnlyIfTheCommandChangedIt_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	request := requestToServer(r, cutover.CommandCutover)
	request.MaxStall = time.Nanosecond

	r.requireExecutionTooLong(request) // leaves a candidate
	r.requireExecutionTooLong(request) // changes nothing

	r.requireAuthority(authority.KindFile)
	assert.Equal(t, []string{"cutover stall_too_long"}, r.readServerLog(), "wrong log")
}

// The journal that a rollback published is replaced, takes two commits, and fails verification.
func TestServerRefusesARetryOfOperationsThatWereGivenUp_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigWithRows(t, "goal-file-v1", 70)
	r.addServer()
	restoreJournal := r.backUpFile(r.flow.Place.Journal())
	r.migrateToServer()
	r.appendCommits(authority.KindPostgreSQL, "kept", 1)
	called := r.beforeJournalReread(fence.SelectorAbsent, func() {
		restoreJournal()
		r.commitIgnoringFence(r.flow.Place.Journal()) // at the cursor where the server has kept-0
		r.appendCommits(authority.KindFile, "lost", 2)
	})
	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "incident")
	require.True(t, called(), "the published journal was not read")

	result := r.run(cutover.Request{
		Command: cutover.CommandAbort,
		Accept:  []manifest.Accepted{{Hold: "commits_lost", Record: "73", Owner: "ops", Reason: "wrong journal"}},
	})

	r.requireAuthority(authority.KindPostgreSQL)
	assert.Equal(t, "2", result.Facts["reserved_operations"], "wrong number of reserved operations")
	assert.Error(t, r.tryOperationOnServer("lost-0"), "a lost operation ran again")
	assert.NoError(t, r.tryOperationOnServer("next"), "a new operation was refused")
	assert.Error(t, r.tryOperationOnServer("lost-1"), "a lost operation ran again")
}

// tryOperationOnServer commits the unchanged head under an operation id.
func (r *rig) tryOperationOnServer(operation string) error {
	r.Helper()
	server := r.openStore(authority.KindPostgreSQL, side.AccessWrite)
	defer server.Close()
	head, err := server.Load(r.Context())
	require.NoError(r.T, err)
	_, err = server.Commit(r.Context(), plainCommitRequest(head, operation))
	return err
}
