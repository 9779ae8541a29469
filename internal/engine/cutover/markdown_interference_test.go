package cutover_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// These tests write the Markdown files as an editor or LoopX 0.5 does, without a lock and despite a fence.

func TestCutoverIsUndoneWhenMarkdownChangesJustBeforePublication(t *testing.T) {
	r := rig.NewMarkdown(t)
	r.AsSoonAs(r.IsInPhase(manifest.PhaseVerified), r.TypeTodo)

	r.RequireRefusal(rig.CutoverMarkdown(), failure.KindUnproved, "source_moved_while_frozen")

	r.RequireMarkdownAuthority()
	assert.Contains(t, r.ReadStateFile(), rig.TypedTodo, "the new Todo was lost")
}

func TestResumedFreezeIsUndoneWhenMarkdownChangedBehindTheWriterFence(t *testing.T) {
	r := rig.NewMarkdown(t)
	r.KillBehindFence(rig.FreezeMarkdown())
	r.TypeTodo()

	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnproved, "source_moved_while_frozen")

	r.RequireMarkdownAuthority()
	assert.Contains(t, r.ReadStateFile(), rig.TypedTodo, "the new Todo was lost")
}

func TestResumedFreezeIsUndoneWhenALeaseWasTakenBeforeTheWriterFence(t *testing.T) {
	r := rig.NewMarkdown(t)
	r.KillAsSoonAs(r.IsFrozen, rig.FreezeMarkdown())
	r.RequireNoFile(r.Flow.Place.WriterFence())
	r.TakeLease()
	lease := r.ReadText(r.LeasePath(rig.LeasedTodoID))

	refusal := r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnproved, "lease_active")

	assert.Len(t, refusal.Holds, 1, "wrong number of holds")
	r.RequireMarkdownAuthority()
	r.RequireFileText(r.LeasePath(rig.LeasedTodoID), lease)
}

func TestRollbackToMarkdownIsHeldByWorkThatItWouldOverwrite(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	for name, edit := range map[string]func(){"added Todo": r.TypeTodo, "changed Todo": r.RewordTodo} {
		t.Run(name, func(t *testing.T) {
			r := r.In(t)
			t.Cleanup(r.BackUpFile(r.StatePath()))
			edit()
			edited := r.ReadStateFile()

			r.RequireRefusalWithoutChange(rig.RollbackToMarkdown(), failure.KindRefused, "state_file_edited")

			r.RequireFileText(r.StatePath(), edited)
		})
	}

	t.Run("folder named like a lease, even if accepted", func(t *testing.T) {
		r := r.In(t)
		folder := r.LeasePath("todo_cb537be46f07")
		require.NoError(t, os.Mkdir(folder, 0o700))
		defer r.RemoveFiles(folder)
		request := rig.RollbackToMarkdown(rig.KnownHold("lease_files_written", ""))

		r.RequireRefusalWithoutChange(request, failure.KindUsage, "hold_not_acceptable")
	})
}

func TestRollbackToMarkdownIsUndoneWhenATodoIsTypedAfterThePlan(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	commits := r.ListCommits(authority.KindSQLite)
	r.AsSoonAs(r.IsFrozen, r.TypeTodo)

	r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindUnproved, "state_file_edited")

	assert.Contains(t, r.ReadStateFile(), rig.TypedTodo, "the new Todo was lost")
	r.RequireWritableWith(authority.KindSQLite, commits)
}

func TestRollbackKeepsProseTypedAfterTheMarkdownWasRendered(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	isFrozenMarkdown := func(ref driver.Ref) bool { return ref.Kind == authority.KindLegacy && r.IsFrozen() }
	r.BeforeFirstOpen(isFrozenMarkdown, r.TypeProse)

	r.Run(rig.RollbackToMarkdown())

	r.RequireMarkdownAuthority()
	assert.Contains(t, r.ReadStateFile(), rig.TypedProse, "the prose was lost")
	assert.Contains(t, r.ReadStateFile(), "Implement the parser, part 1", "the store's last commit was lost")
}

func TestResumeSavesProseTypedAfterARollbackWasKilled(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	assertProseIsSavedAfterKilledRollback(t, request.CommandResume)
}

func TestAbortSavesProseTypedAfterARollbackWasKilled_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	assertProseIsSavedAfterKilledRollback(t, request.CommandAbort)
}

func assertProseIsSavedAfterKilledRollback(t *testing.T, command string) {
	r := rig.NewMigratedMarkdown(t)
	original := r.ReadStateFile()
	r.KillAsSoonAs(func() bool { return r.ReadStateFile() != original }, rig.RollbackToMarkdown())
	r.TypeProse()
	edited := r.ReadStateFile()

	result := r.Run(request.Request{Command: command})

	incidents := r.ReadManifest().Incidents
	require.Len(t, incidents, 1, "wrong number of incidents")
	require.Equal(t, "state_file_edited", incidents[0].Code, "another incident was recorded")
	_, where, _ := strings.Cut(incidents[0].Detail, " is in ")
	assert.Equal(t, edited, string(r.ReadSavedFiles(where).Files.State), "the saved copy is not the edited file")
	if command == request.CommandAbort {
		assert.Equal(t, edited, r.ReadStateFile(), "an abort keeps the edit")
		assert.Empty(t, result.Notes, "a kept edit needs no warning")
		return
	}
	require.Len(t, result.Notes, 1, "resume must warn of the overwritten edit")
	assert.Contains(t, result.Notes[0].Text, filepath.Base(where), "the warning must name the saved copy")
}

// The archive is from before the kill, and the commit leaves the state as it was: only the cursor shows it.
func TestResumedRollbackIsUndoneWhenTheTargetTookACommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	resume := request.Request{Command: request.CommandResume}
	isArchived := func() bool {
		m := r.ReadManifest()
		return m.Phase == manifest.PhaseTargetFenced &&
			pathname.Exists(r.Flow.Folder.Retained(m.MigrationID, m.Rollback.RolledBackFrom.Cursor))
	}
	// Only a resumed rollback saves the target's last commit before it writes the archive.
	r.KillBehindFence(rig.RollbackToMarkdown())
	r.KillAsSoonAs(isArchived, resume)

	store := r.OpenSQLite(driver.AccessWrite)
	require.NoError(t, store.(driver.Fencer).LiftFence(t.Context(), r.ReadManifest().Rollback.FenceID))
	r.CommitTodoChanges(store, "unfenced", 1)
	require.NoError(t, store.Close())
	commits := r.ListCommits(authority.KindSQLite)

	r.RequireRefusal(resume, failure.KindUnproved, "read_back_differs")

	r.RequireWritableWith(authority.KindSQLite, commits)
}

func TestCutoverDoesNotFreezeWhenALeaseIsTakenAfterThePlan(t *testing.T) {
	t.Parallel()
	r := rig.NewMarkdown(t)
	beforeFreeze(r.Rig, r.TakeLease)

	r.RequireRefusal(rig.CutoverMarkdown(), failure.KindRefused, "lease_active")

	r.AssertUndoneCommands("cutover lease_active")
	r.RequireMarkdownAuthority()
}

func TestRollbackIsUndoneWhenATodoIsTypedAfterTheMarkdownWasRendered(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	commits := r.ListCommits(authority.KindSQLite)
	isFrozenMarkdown := func(ref driver.Ref) bool { return ref.Kind == authority.KindLegacy && r.IsFrozen() }
	r.BeforeFirstOpen(isFrozenMarkdown, r.TypeTodo)

	r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindUnproved, "state_file_edited")

	assert.Contains(t, r.ReadStateFile(), rig.TypedTodo, "the new Todo was lost")
	r.RequireWritableWith(authority.KindSQLite, commits)
}
