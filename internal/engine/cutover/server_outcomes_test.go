package cutover_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// absentServerURL names a socket in an empty folder, so every connection fails at once.
func absentServerURL(t *testing.T) string {
	return "postgres:///away?host=" + t.TempDir()
}

// runForRetry previews and executes a command. It returns the executed request, which a retry repeats.
func runForRetry(r *rig.Rig, request request.Request) (request.Request, cutover.Result) {
	r.Helper()
	executed := r.PreviewRequest(request, "retried-"+request.Command)
	result, err := r.Flow.Run(r.Context(), executed)
	require.NoError(r.T, err)
	return executed, result
}

// assertRetryReplays fails unless a retry gets the first result, a retry with other arguments is refused, and
// neither changes anything.
func assertRetryReplays(r *rig.Rig, request request.Request, first cutover.Result) {
	r.Helper()
	before := r.HashRoot()

	retry, err := r.Flow.Run(r.Context(), request)
	require.NoError(r.T, err, "the retry failed")
	assert.Equal(r.T, "replayed", retry.Status, "the outcome was not replayed")
	assert.Equal(r.T, first.Phase, retry.Phase, "the retry reports another phase")
	assert.Equal(r.T, first.MigrationID, retry.MigrationID, "the retry reports another migration")
	assert.Equal(r.T, first.Facts["authority"], retry.Facts["authority"], "the retry reports another authority")
	assert.Equal(r.T, first.Facts["cursor"], retry.Facts["cursor"], "the retry reports another cursor")

	request.MaxStall += time.Second
	_, err = r.Flow.Run(r.Context(), request)
	assert.Equal(r.T, "operation_identity_mismatch", failure.AsRefusal(err).Reason, "with other arguments: %v", err)

	assert.Empty(r.T, before.Diff(r.HashRoot()), "a retry changed the runtime root")
}

func TestRetryFindsItsOutcomeInTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	r.AddServer()
	otherHost := rig.New(t, "goal-file-v1")
	otherHost.Flow.Server = r.Flow.Server
	otherHost.Flow.Tenant = rig.Tenant
	request := rig.RequestToServer(r, request.CommandCutover)
	request.MaxStall = time.Minute
	migration, migrationResult := runForRetry(r, request)

	t.Run("cutover from another host", func(t *testing.T) {
		r.In(t).AssertServerUnchangedBy(func() { assertRetryReplays(otherHost.In(t), migration, migrationResult) })
	})

	r.AppendCommits(authority.KindPostgreSQL, "live", 3)
	rollback, rollbackResult := runForRetry(r, rig.RollbackRequest())

	t.Run("rollback from another host", func(t *testing.T) {
		assertRetryReplays(otherHost.In(t), rollback, rollbackResult)
	})

	t.Run("not while the server is unreachable", func(t *testing.T) {
		otherHost.Flow.Server = absentServerURL(t)

		result, err := otherHost.Flow.Run(t.Context(), rollback)

		assert.Error(t, err, "the retry succeeded")
		assert.NotEqual(t, "replayed", result.Status, "the outcome did not come from the server")
	})

	t.Run("rollback after the migration folder was lost", func(t *testing.T) {
		r := r.In(t)
		require.NoError(t, os.RemoveAll(r.Flow.Folder.Dir()))
		r.Flow.Tenant = rig.Tenant

		assertRetryReplays(r, rollback, rollbackResult)

		r.RequireAuthority(authority.KindFile)
	})

	assert.Equal(t, []string{"cutover done", "rollback done"}, r.ReadServerLog(), "a retry changed the server's log")
}

func TestOutcomeReachesTheServerExactlyOnce(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	freeze, _ := runForRetry(r, rig.RequestToServer(r, request.CommandFreeze))
	testRetryWithoutOutcomeFile := func(t *testing.T) {
		r := r.In(t)
		for _, path := range r.ListOutcomeFiles() {
			require.NoError(t, os.Remove(path))
		}

		r.RequireOutcome(freeze, failure.KindDone, "done")

		assert.Len(t, r.ListOutcomeFiles(), 1, "the folder does not have the outcome once")
		assert.Equal(t, []string{"freeze done"}, r.ReadServerLog(), "the server does not have the outcome once")
	}

	t.Run("killed before the server has it", func(t *testing.T) {
		r.In(t).ExecSQL(`UPDATE loopx_control_plane.loopx_migrate_outcomes
			SET answered_at = NULL, exit_status = NULL, reason_code = NULL`)
		testRetryWithoutOutcomeFile(t)
	})

	t.Run("killed before the folder has it", testRetryWithoutOutcomeFile)

	t.Run("the next command sends what the server missed", func(t *testing.T) {
		r := r.In(t)
		server := r.Flow.Server
		r.Flow.Server = absentServerURL(t)
		r.Run(request.Request{Command: request.CommandAbort})
		r.RequireAuthority(authority.KindFile)
		r.Flow.Server = server
		r.ExecSQL("DELETE FROM loopx_control_plane.loopx_migrate_outcomes") // as after a failover to a lagging standby

		r.Run(rig.RequestToServer(r, request.CommandFreeze))

		assert.Equal(t, []string{"freeze done", "abort done", "freeze done"}, r.ReadServerLog(), "wrong log")
	})
}

func TestServerLogsARefusalOnlyIfTheCommandChangedIt_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	r.AddServer()
	request := rig.RequestToServer(r, request.CommandCutover)
	request.MaxStall = time.Nanosecond

	requireExecutionTooLong(r, request) // leaves a candidate
	requireExecutionTooLong(r, request) // changes nothing

	r.RequireAuthority(authority.KindFile)
	assert.Equal(t, []string{"cutover stall_too_long"}, r.ReadServerLog(), "wrong log")
}

// The journal that a rollback published is replaced, takes two commits, and fails verification.
func TestServerRefusesARetryOfOperationsThatWereGivenUp_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewWithRows(t, "goal-file-v1", 70)
	r.AddServer()
	restoreJournal := r.BackUpFile(r.Flow.Place.Journal())
	r.MigrateToServer()
	r.AppendCommits(authority.KindPostgreSQL, "kept", 1)
	called := r.BeforeJournalReread(fence.SelectorAbsent, func() {
		restoreJournal()
		r.CommitIgnoringFence(r.Flow.Place.Journal()) // at the cursor where the server has kept-0
		r.AppendCommits(authority.KindFile, "lost", 2)
	})
	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "incident")
	require.True(t, called(), "the published journal was not read")

	result := r.Run(request.Request{
		Command: request.CommandAbort,
		Accept:  []manifest.Accepted{{Hold: "commits_lost", Record: "73", Owner: "ops", Reason: "wrong journal"}},
	})

	r.RequireAuthority(authority.KindPostgreSQL)
	assert.Equal(t, "2", result.Facts["reserved_operations"], "wrong number of reserved operations")
	assert.Error(t, tryOperationOnServer(r, "lost-0"), "a lost operation ran again")
	assert.NoError(t, tryOperationOnServer(r, "next"), "a new operation was refused")
	assert.Error(t, tryOperationOnServer(r, "lost-1"), "a lost operation ran again")
}

// tryOperationOnServer commits the unchanged head under an operation id.
func tryOperationOnServer(r *rig.Rig, operation string) error {
	r.Helper()
	server := r.OpenStore(authority.KindPostgreSQL, driver.AccessWrite)
	defer server.Close()
	head, err := server.Load(r.Context())
	require.NoError(r.T, err)
	_, err = server.Commit(r.Context(), rig.PlainCommitRequest(head, operation))
	return err
}
