package cutover_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func exportRequest(more ...manifest.Accepted) request.Request {
	request := rig.CutoverTo(authority.KindLegacy)
	request.Accept = rig.RollbackToMarkdown(more...).Accept
	return request
}

// newGoalOfLoopX returns a displayed Goal in SQLite of which this program has no record, as after LoopX's own import.
func newGoalOfLoopX(t *testing.T) *rig.MarkdownRig {
	r := rig.NewPromotedMarkdown(t)
	r.ChangeTodos(authority.KindSQLite, "later", 2)
	r.RunProject()
	require.NoError(t, os.RemoveAll(r.Flow.Folder.Dir()))
	return r
}

func TestExportAfterTwoMovesKeepsTheHistoryForTheNextMigration(t *testing.T) {
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	r.Run(rig.CutoverTo(authority.KindFile))
	last := r.ChangeTodos(authority.KindFile, "later", 2)
	operations := r.ListOperations(authority.KindFile)

	result := r.Run(exportRequest())

	assert.Equal(t, "cutover", result.Command)
	r.RequireMarkdownAuthority()
	r.RequireNoFile(r.Flow.Place.Journal())
	r.AssertMarkdownMatches(last.Projection)
	r.RequireManifestVerifies()
	assert.Equal(t, "loopx_migration_manifest_v1", r.ReadManifest().SchemaVersion)
	r.RequireRefusal(exportRequest(), failure.KindRefused, "already_authority")

	r.Run(rig.CutoverMarkdown())
	assert.Equal(t, operations, r.ListOperations(authority.KindSQLite)[:len(operations)])
}

func TestExportRestoresRowsThatOnlyTheSavedCopyHas(t *testing.T) {
	t.Parallel()
	const row = "- [x] Archived before Todos had ids\n"
	r := rig.NewMarkdown(t)
	state := r.ReadStateFile()
	const heading = "## Completed Work Archive\n"
	if !strings.Contains(state, heading) {
		state += "\n" + heading
	}
	rig.WriteFile(t, r.StatePath(), []byte(strings.Replace(state, heading, heading+"\n"+row, 1)))
	r.FreezeAcceptingHolds()
	r.FinishMigration()
	r.ChangeTodos(authority.KindSQLite, "later", 1)
	r.RunProject()
	require.NotContains(t, r.ReadStateFile(), row)
	r.Run(rig.CutoverTo(authority.KindFile))

	r.Run(exportRequest())

	assert.Contains(t, r.ReadStateFile(), row)
}

func TestExportAlwaysAsksAboutTheReceipts(t *testing.T) {
	t.Parallel()
	request := exportRequest()
	request.Accept = rig.RollbackOfImportOnly(rig.MarkdownGoal).Accept
	rig.NewPromotedMarkdown(t).RequireRefusalWithoutChange(request, failure.KindRefused, "receipts_not_replayable")
}

func TestAbortedExportLeavesTheEarlierManifestAsItWas(t *testing.T) {
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	r.Run(rig.CutoverTo(authority.KindFile))
	before := r.ReadManifestDigest()
	r.KillBehindFence(exportRequest())
	assert.Equal(t, "loopx_migration_manifest_v3", r.ReadManifest().SchemaVersion)
	assert.Equal(t, "the export was interrupted before the Goal left the journal", r.RunStatus().Position.Describe())

	r.RunEach(request.CommandAbort)

	assert.Equal(t, before, r.ReadManifestDigest())
	r.Run(rig.RollbackRequest())
	r.RequireAuthority(authority.KindSQLite)
}

func TestExportUndoesItselfIfALeaseIsTakenAfterThePlan(t *testing.T) {
	t.Parallel()
	r := newGoalOfLoopX(t)
	r.AsSoonAs(r.HasBegun(request.CommandCutover), func() {
		r.CommitToSQLite("late", func(h rig.DecodedHead) {
			lease := h.Records("leases")[rig.LeasedTodoID]
			lease["status"], lease["expires_at"] = "active", "2099-01-01T00:00:00Z"
		})
	})

	result, err := r.TryRun(exportRequest())

	rig.AssertErrorReason(t, err, hold.LeaseActive)
	assert.Equal(t, "the export was undone", result.Effect)
	r.RequireNoFile(r.MigrationFile("manifest.json"))
	assert.NoError(t, r.TryCommit(authority.KindSQLite))
	r.RequireRefusalWithoutChange(exportRequest(), failure.KindRefused, hold.LeaseActive)
}

func TestExportKeepsProseInAndBelowTheDisplay(t *testing.T) {
	t.Parallel()
	const inside, below = "A remark between the markers.\n", "\n  - an indented remark\n"
	r := newGoalOfLoopX(t)
	last := r.ReadHead(authority.KindSQLite)
	r.TypeProse()
	r.EditFile(r.StatePath(), rig.AgentRegionEnd, inside+rig.AgentRegionEnd+below)

	r.Run(exportRequest())

	for _, prose := range []string{rig.TypedProse, inside, below} {
		assert.Contains(t, r.ReadStateFile(), prose)
	}
	r.AssertMarkdownMatches(last.Projection)
}

func TestExportHoldsATodoThatWasTypedIntoTheDisplay(t *testing.T) {
	t.Parallel()
	r := newGoalOfLoopX(t)
	r.EditFile(r.StatePath(), rig.AgentRegionEnd, rig.TypedTodo+"\n"+rig.AgentRegionEnd)

	r.RequireRefusalWithoutChange(exportRequest(), failure.KindRefused, "state_file_edited")
	r.Run(exportRequest(rig.KnownHold("state_file_edited", "state_file")))

	assert.NotContains(t, r.ReadStateFile(), rig.TypedTodo)
}

// The file is rendered from its saved copy, because it has lost a row that was never imported.
func TestProseThatCannotBeKeptIsAHold(t *testing.T) {
	t.Parallel()
	const row = "- [x] Archived before Todos had ids\n"
	r := rig.NewMarkdown(t)
	rig.WriteFile(t, r.StatePath(), []byte(r.ReadStateFile()+"\n## Work Archive of 2025\n\n"+row))
	r.FreezeAcceptingHolds()
	r.FinishMigration()
	r.ChangeTodos(authority.KindSQLite, "later", 1)
	r.EditFile(r.StatePath(), row, "")
	r.PreviewRequest(exportRequest(), "without-the-prose")
	r.EditFile(r.StatePath(), "\n## Next Action", "\n  - an indented remark\n\n## Next Action")

	for _, request := range []request.Request{exportRequest(), rig.RollbackToMarkdown()} {
		refusal := r.RequireRefusalWithoutChange(request, failure.KindRefused, "state_file_edited")
		assert.Contains(t, refusal.Holds[0].Detail, "1 line(s) of prose")
	}
}

func TestExportNeedsTheStateFileOrItsSavedCopy(t *testing.T) {
	t.Parallel()
	r := newGoalOfLoopX(t)
	r.RemoveFiles(r.StatePath())

	refusal := r.RequireRefusalWithoutChange(exportRequest(), failure.KindRefused, markdown.CodeStateMissing)

	assert.False(t, refusal.Holds[0].Acceptable)
}

func TestExportRefusesAStoreThatLacksCommits(t *testing.T) {
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	putBack := r.BackUpFile(r.Flow.Place.Database())
	r.ChangeTodos(authority.KindSQLite, "later", 2)
	r.RunStatus()

	putBack()
	assert.Empty(t, r.RequireRefusalWithoutChange(exportRequest(), failure.KindUnproved, hold.CommitsMissing).Holds)

	r.RemoveFiles(r.Flow.Place.Database())
	assert.Empty(t, r.RequireRefusalWithoutChange(exportRequest(), failure.KindUnproved, "selected_store_missing").Holds)
}

func TestExportLiftsNoOtherWriterFence(t *testing.T) {
	t.Parallel()
	r := newGoalOfLoopX(t)
	r.KillBehindFence(exportRequest())
	r.RemoveFiles(r.Flow.Place.WriterFence())
	require.NoError(t, fence.ColdImport{OperationID: "another"}.Engage(r.Flow.Place))

	_, err := r.TryRun(request.Request{Command: request.CommandResume})

	assert.ErrorIs(t, err, fence.ErrForeignFence)
	assert.FileExists(t, r.Flow.Place.WriterFence())
}

func TestHoldNamesAChangedTodoBesideOtherEdits(t *testing.T) {
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	r.ChangeTodos(authority.KindSQLite, "later", 1)
	r.RunProject()
	r.RewordTodo()

	for _, typed := range []string{"", rig.TypedTodo + "\n", "A remark between the markers.\n"} {
		r.EditFile(r.StatePath(), rig.AgentRegionEnd, typed+rig.AgentRegionEnd)
		for _, request := range []request.Request{exportRequest(), rig.RollbackToMarkdown()} {
			refusal := r.RequireRefusal(request, failure.KindRefused, "state_file_edited")
			assert.Contains(t, refusal.Holds[0].Detail, "changed todo_", "beside %q", typed)
		}
	}
}

func TestExportWarnsOfADamagedSavedCopy(t *testing.T) {
	t.Parallel()
	const warning = "the saved copy of the Markdown files is damaged"
	previewNotes := func(r *rig.MarkdownRig) string {
		request := exportRequest()
		request.OperationID = "preview"
		preview, err := r.TryDispatch(request)
		require.NoError(t, err)
		return fmt.Sprint(preview.Plan.Notes)
	}
	assert.NotContains(t, previewNotes(newGoalOfLoopX(t)), warning)
	r := rig.NewPromotedMarkdown(t)
	assert.NotContains(t, previewNotes(r), warning)

	damagetest.Edit(t, filepath.Join(r.Flow.Place.Root(), r.ReadManifest().Kept.Where), flipMiddleBit)

	assert.Contains(t, previewNotes(r), warning)
}

func TestExportLeadsToTheRollbackThatKeepsNewerFiles(t *testing.T) {
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	r.RewordTodo()
	newer := r.ReadStateFile()

	refused, err := r.TryRun(exportRequest())

	rig.AssertErrorReason(t, err, "work_outside_authority")
	require.NotEmpty(t, refused.Next)
	require.Equal(t, request.CommandRollback, refused.Next[0].Do.Command, rig.FormatNextSteps(refused.Next))
	_, err = r.TryRunAcceptingHolds(rig.RollbackRequest())
	require.NoError(t, err)
	r.RequireMarkdownAuthority()
	assert.Equal(t, newer, r.ReadStateFile())
}

func TestAbortedExportReinstatesNoMigrationBesideAThirdStore(t *testing.T) {
	t.Parallel()
	r := rig.NewMarkdown(t)
	toJournal := rig.CutoverMarkdown()
	toJournal.To.Kind = authority.KindFile
	r.Run(toJournal)
	r.KillBehindFence(exportRequest())
	other := rig.NewMarkdown(t)
	other.Ops = 100 // the database's identity depends on the operation id
	other.Run(rig.CutoverMarkdown())
	require.NoError(t, os.MkdirAll(filepath.Dir(r.Flow.Place.Database()), 0o700))
	rig.WriteFile(t, r.Flow.Place.Database(), other.ReadFile(other.Flow.Place.Database()))
	rig.WriteFile(t, r.Flow.Place.Selector(), other.ReadFile(other.Flow.Place.Selector()))

	r.RunEach(request.CommandAbort)

	assert.Equal(t, manifest.PhaseAborted, r.ReadManifest().Phase)
	assert.Empty(t, r.ReadManifest().Previous)
	assert.Equal(t, authority.KindSQLite, r.RunStatus().Position.Authority.Kind)
	r.RequireManifestVerifies()
}

func TestPublishedExportIsNotAbortedBesideALeftoverDatabase(t *testing.T) {
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	leaveDatabase := r.BackUpFile(r.Flow.Place.Database())
	r.Run(rig.CutoverTo(authority.KindFile))
	r.KillBehindFence(exportRequest())
	// Another writer fence stops the export right after it has removed the selector.
	restoreFence := r.BackUpFile(r.Flow.Place.WriterFence())
	r.RemoveFiles(r.Flow.Place.WriterFence())
	require.NoError(t, fence.ColdImport{OperationID: "another"}.Engage(r.Flow.Place))
	_, err := r.TryRun(request.Request{Command: request.CommandResume})
	require.ErrorIs(t, err, fence.ErrForeignFence)
	restoreFence()
	leaveDatabase()
	require.Equal(t, "selector_missing", r.RunStatus().Position.Authority.Reason)

	r.RequireRefusalWithoutChange(request.Request{Command: request.CommandAbort}, failure.KindRefused, "already_restored")

	r.RunEach(request.CommandResume)
	r.RequireNoFile(r.Flow.Place.WriterFence())
}

func TestExportRefusesADamagedStore(t *testing.T) {
	t.Parallel()
	r := newGoalOfLoopX(t)
	r.DamageRow(damagetest.Byte, r.StoreRef(authority.KindSQLite), 2)

	refusal := r.RequireRefusalWithoutChange(exportRequest(), failure.KindRefused, "provider_protocol_violation")

	assert.Empty(t, refusal.Holds)
}

func TestLineThatWasMovedBetweenTheMarkersIsAHold(t *testing.T) {
	t.Parallel()
	lines := []string{"A remark.\n", "  - an indented remark\n", "<!-- a comment -->\n", "- [ ] An item of a list\n"}
	r := rig.NewMarkdown(t)
	r.EditFile(r.StatePath(), rig.OriginalProse, rig.OriginalProse+"\n"+strings.Join(lines, ""))
	r.FreezeAcceptingHolds()
	r.FinishMigration()
	r.ChangeTodos(authority.KindSQLite, "later", 1)
	r.RunProject()
	r.PreviewRequest(exportRequest(), "unedited")
	putBack := r.BackUpFile(r.StatePath())

	for _, line := range lines {
		r.EditFile(r.StatePath(), line, "")
		r.EditFile(r.StatePath(), rig.AgentRegionEnd, line+rig.AgentRegionEnd)
		r.RequireRefusal(exportRequest(), failure.KindRefused, "state_file_edited")
		r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindRefused, "state_file_edited")
		putBack()
	}
}

func TestExportHoldsARunningLeaseThatOnlyItsFileHas(t *testing.T) {
	t.Parallel()
	r := newGoalOfLoopX(t)
	r.PreviewRequest(exportRequest(), "without-the-lease")
	r.TakeLease()

	refusal := r.RequireRefusalWithoutChange(exportRequest(), failure.KindRefused, "lease_files_written")

	assert.Contains(t, refusal.Holds[0].Detail, rig.LeasedTodoID)
	r.Run(exportRequest(rig.KnownHold("lease_files_written", "")))
	assert.NotContains(t, string(r.ReadFile(r.LeasePath(rig.LeasedTodoID))), "2099")
}
