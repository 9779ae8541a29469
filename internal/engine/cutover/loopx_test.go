package cutover_test

import (
	"bytes"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	heads "github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// requireHoldSaying fails unless the command has a hold with that code, whose detail contains the text.
func requireHoldSaying(r *rig.Rig, request request.Request, code, text string) {
	r.Helper()
	_, err := r.TryRun(request)
	require.Error(r.T, err, "%s was not held", request.Command)
	found := requireHoldWithCode(r.T, failure.AsRefusal(err).Holds, code)
	require.Contains(r.T, found.Detail, text, "wrong explanation of %s", code)
}

func TestMovesOfMarkdownFollowTheInstalledLoopX_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	r.InstallLoopX("1.1.0", "")
	r.KillBehindFence(rig.CutoverMarkdown())
	r.Flow.LoopX = nil

	r.Run(request.Request{Command: request.CommandResume})

	t.Run("resume keeps the formats of the plan", func(t *testing.T) {
		readModel := canonical.Member(r.In(t).ReadHead(authority.KindSQLite).Projection, "todo_read_model")
		fields := canonical.Texts(canonical.Member(readModel, "contract_fields"))
		schema := fence.ReadWriterFence(r.Flow.Place).Schema

		assert.Len(t, fields, 66, "the Todo fields are not those of LoopX 1.1.0")
		assert.Equal(t, "loopx_legacy_coordination_writer_fence_v0", schema, "the fence is not that of LoopX 1.1.0")
	})

	t.Run("rollback needs a LoopX that writes Markdown", func(t *testing.T) {
		r := r.In(t)

		r.InstallLoopX("2.2.0", "")
		requireHoldSaying(r.Rig, rig.RollbackRequest(), loopx.LegacyReadOnly, "LoopX 2.2.0 neither reads nor writes")

		r.InstallLoopX("1.4.2", "")
		r.Run(rig.RollbackRequest())
		r.RequireAuthority(authority.KindLegacy)
	})
}

func TestJournalReturnsInTheInstalledFormat_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, tc := range map[string]struct{ fixture, release, format string }{
		"same release":  {fixture: "promoted-1.2.0", release: "1.2.0", format: "v0"},
		"newer release": {fixture: "promoted-1.2.0", release: "1.2.1", format: "v1"},
		"older release": {fixture: "promoted-1.2.4", release: "1.2.0", format: "v0"},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.NewFull(t, tc.fixture)
			revision := r.ReadHead(authority.KindFile).Revision
			r.Run(rig.CutoverAccepting())
			r.InstallLoopX(tc.release, "")
			r.KillBehindFence(rig.RollbackRequest())
			r.Flow.LoopX = nil // resume must take the format from the plan

			r.Run(request.Request{Command: request.CommandResume})

			journal := r.ReadText(r.Flow.Place.Journal())
			assert.Contains(t, journal, "loopx_file_authority_store_"+tc.format, "wrong format")
			assert.Equal(t, revision, r.ReadHead(authority.KindFile).Revision, "the revision changed")
		})
	}
}

func TestPromoteIsHeldWhenLoopXWasDowngradedAfterTheFreeze(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	r.InstallLoopX("2.1.1", "")
	r.Run(rig.FreezeMarkdown())
	r.RunEach(request.CommandImport, request.CommandCompare)

	r.InstallLoopX("1.3.0", "")

	requireHoldSaying(r.Rig, request.Request{Command: request.CommandPromote}, loopx.TooOld, "upgrade LoopX to 1.4.0")
}

func TestUnsuitableNodeHoldsTheMoveUntilAccepted(t *testing.T) {
	t.Parallel()
	r := rig.NewFull(t, "promoted-1.2.4")
	r.InstallLoopX("2.1.1", "exit 1")
	r.Flow.LoopX.AdmitsSQLite = func(string) bool { return false }

	requireHoldSaying(r, rig.CutoverAccepting(), loopx.NodeTooOld, "Node.js")
	report := r.Run(rig.CutoverAccepting(loopx.NodeTooOld)).LoopX

	assert.Equal(t, loopx.NotChecked, report.Status, "LoopX was checked although it cannot open the store")
	assert.Contains(t, report.Summary, "was accepted", "the report does not say why the check was skipped")
}

func TestCheckThatFailsForThisCommandsNodeIsNotRecorded(t *testing.T) {
	t.Parallel()
	r := rig.NewRegistered(t)
	r.Run(rig.CutoverAccepting())
	r.InstallLoopX("2.1.1", r.ScriptListingHead(authority.KindSQLite))
	_, err := r.Flow.CheckLoopX(t.Context())
	require.NoError(t, err)
	record := filepath.Join(r.Flow.Folder.Dir(), "loopx-check.json")
	passed := r.ReadText(record)
	r.Flow.LoopX.AdmitsSQLite = func(string) bool { return false }

	_, err = r.Flow.CheckLoopX(t.Context())

	require.ErrorContains(t, err, "Node.js", "the check has not failed")
	assert.Zero(t, r.CountFailedChecks(), "the history has a failed check")
	r.RequireFileText(record, passed)
}

func TestCutoverSuggestsRollbackWhenLoopXStillReadsMarkdown(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	r.InstallLoopX("2.1.1", `echo '{"ok":true,"todos":[]}'`)

	assertCutoverFailsItsCheck(r, "Markdown files instead of the store")
}

func TestCutoverSuggestsRollbackWhenLoopXFails_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, tc := range map[string]struct {
		script  string
		timeout time.Duration
		cause   string
	}{
		"timeout": {script: "sleep 600", timeout: 50 * time.Millisecond, cause: "did not answer within 50ms"},
		"crash":   {script: "echo ImportError: yaml >&2; exit 1", cause: "ImportError: yaml"},
		"refusal": {script: rig.ScriptRefusingWith("store_locked"), cause: "store_locked"},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.NewMarkdown(t)
			r.InstallLoopX("2.1.1", tc.script)
			r.Flow.LoopX.Timeout = tc.timeout

			assertCutoverFailsItsCheck(r, tc.cause)
		})
	}
}

// assertCutoverFailsItsCheck runs a cutover that moves the Goal and then finds that LoopX cannot use it.
func assertCutoverFailsItsCheck(r *rig.MarkdownRig, cause string) {
	r.Helper()
	result, err := r.TryRun(rig.CutoverMarkdown())

	require.ErrorContains(r.T, err, cause, "the cause is not reported")
	assert.Equal(r.T, loopx.CheckFailed, failure.AsRefusal(err).Reason, "wrong reason")
	assert.NotEqual(r.T, "done", result.Status, "the cutover is reported as a success")
	assert.False(r.T, result.Idle, "the result says that nothing is left to do")
	require.NotEmpty(r.T, result.Next, "no command is suggested")
	assert.Equal(r.T, request.CommandRollback, result.Next[0].Do.Command, "another command is suggested")
	r.RequireAuthority(authority.KindSQLite)
}

// commitUnknownTodoField commits a head of a future LoopX to the journal, and returns it.
func commitUnknownTodoField(r *rig.Rig) string {
	r.Helper()
	return commitReviewers(r, `"updated_at","reviewers","superseded_by"`)
}

// commitReviewers gives a Todo that field, and declares some fields in place of updated_at and superseded_by.
func commitReviewers(r *rig.Rig, declared string) string {
	r.Helper()
	current := r.ReadHead(authority.KindFile)
	head := heads.Of(bytes.Replace(current.Projection, []byte(`"updated_at","superseded_by"`), []byte(declared), 1))
	todo := canonical.MapOf(head.Todos[0].Text)
	todo["reviewers"] = []byte(`[{"weight":0.5}]`)
	head.Todos[0].Text = todo.Spell()
	projection := head.Spell()

	journal := r.OpenStore(authority.KindFile, driver.AccessWrite)
	_, err := journal.Commit(r.Context(), authority.CommitRequest{
		Expected:    current.Revision,
		OperationID: "newer",
		Events:      []byte("[]"),
		Projection:  projection,
		Receipts:    []byte("[]"),
	})
	require.NoError(r.T, err)
	require.NoError(r.T, journal.Close())
	return string(projection)
}

func TestFieldListOfNoReleaseHoldsTheMove(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewFull(t, "promoted-1.2.4")
	commitReviewers(r, `"reviewers","superseded_by"`)

	requireHoldSaying(r, rig.CutoverAccepting(), "contract_unknown", "no list that LoopX released")
}

func TestUnknownTodoFieldHoldsTheMoveForALoopXThatLacksIt(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewFull(t, "promoted-1.2.4")
	commitUnknownTodoField(r)
	r.InstallLoopX("2.1.1", "")

	requireHoldSaying(r, rig.CutoverAccepting(), loopx.TooOld, "reviewers")
}

func TestUnknownTodoFieldSurvivesMigrationAndRollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewFull(t, "promoted-1.2.4")
	want := commitUnknownTodoField(r)
	r.InstallLoopX("9.0.0", "")

	r.Run(rig.CutoverAccepting())
	assert.Equal(t, want, string(r.ReadHead(authority.KindSQLite).Projection), "the migration changed the head")

	r.Run(rig.RollbackRequest())
	assert.Equal(t, want, string(r.ReadHead(authority.KindFile).Projection), "the rollback changed the head")
}
