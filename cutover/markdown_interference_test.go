package cutover_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// These tests write the Markdown files as an editor or LoopX 0.5 does, without a lock and despite a fence.

func TestCutoverIsUndoneWhenMarkdownChangesJustBeforePublication(t *testing.T) {
	r := newMarkdownRig(t)
	r.asSoonAs(r.isInPhase(manifest.PhaseVerified), r.typeTodo)

	r.requireRefusal(cutoverMarkdown(), hold.KindUnproved, "source_moved_while_frozen")

	r.requireMarkdownAuthority()
	assert.Contains(t, r.readStateFile(), typedTodo, "the new Todo was lost")
}

func TestResumedFreezeIsUndoneWhenMarkdownChangedBehindTheWriterFence(t *testing.T) {
	r := newMarkdownRig(t)
	r.killBehindFence(freezeMarkdown())
	r.typeTodo()

	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "source_moved_while_frozen")

	r.requireMarkdownAuthority()
	assert.Contains(t, r.readStateFile(), typedTodo, "the new Todo was lost")
}

func TestResumedFreezeIsUndoneWhenALeaseWasTakenBeforeTheWriterFence(t *testing.T) {
	r := newMarkdownRig(t)
	r.killAsSoonAs(r.isFrozen, freezeMarkdown())
	r.requireNoFile(r.flow.Place.WriterFence())
	r.takeLease()
	lease := r.readText(r.leasePath(leasedTodoID))

	refusal := r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "lease_active")

	assert.Len(t, refusal.Holds, 1, "wrong number of holds")
	r.requireMarkdownAuthority()
	r.requireFileText(r.leasePath(leasedTodoID), lease)
}

func TestRollbackToMarkdownIsHeldByWorkThatItWouldOverwrite(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	for name, edit := range map[string]func(){"added Todo": r.typeTodo, "changed Todo": r.rewordTodo} {
		t.Run(name, func(t *testing.T) {
			r := r.in(t)
			t.Cleanup(r.backUpFile(r.statePath()))
			edit()
			edited := r.readStateFile()

			r.requireRefusalWithoutChange(rollbackToMarkdown(), hold.KindRefused, "state_file_edited")

			r.requireFileText(r.statePath(), edited)
		})
	}

	t.Run("folder named like a lease, even if accepted", func(t *testing.T) {
		r := r.in(t)
		folder := r.leasePath("todo_cb537be46f07")
		require.NoError(t, os.Mkdir(folder, 0o700))
		defer r.removeFiles(folder)
		request := rollbackToMarkdown(knownHold("lease_files_written", ""))

		r.requireRefusalWithoutChange(request, hold.KindUsage, "hold_not_acceptable")
	})
}

func TestRollbackToMarkdownIsUndoneWhenATodoIsTypedAfterThePlan(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	commits := r.listCommits(authority.KindSQLite)
	r.asSoonAs(r.isFrozen, r.typeTodo)

	r.requireRefusal(rollbackToMarkdown(), hold.KindUnproved, "state_file_edited")

	assert.Contains(t, r.readStateFile(), typedTodo, "the new Todo was lost")
	r.requireWritableWith(authority.KindSQLite, commits)
}

func TestRollbackKeepsProseTypedAfterTheMarkdownWasRendered(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	isFrozenMarkdown := func(ref side.Ref) bool { return ref.Kind == authority.KindLegacy && r.isFrozen() }
	r.beforeFirstOpen(isFrozenMarkdown, r.typeProse)

	r.run(rollbackToMarkdown())

	r.requireMarkdownAuthority()
	assert.Contains(t, r.readStateFile(), typedProse, "the prose was lost")
	assert.Contains(t, r.readStateFile(), "Implement the parser, part 1", "the store's last commit was lost")
}

func TestResumeSavesProseTypedAfterARollbackWasKilled(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	assertProseIsSavedAfterKilledRollback(t, cutover.CommandResume)
}

func TestAbortSavesProseTypedAfterARollbackWasKilled_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	assertProseIsSavedAfterKilledRollback(t, cutover.CommandAbort)
}

func assertProseIsSavedAfterKilledRollback(t *testing.T, command string) {
	r := newMigratedMarkdownRig(t)
	original := r.readStateFile()
	r.killAsSoonAs(func() bool { return r.readStateFile() != original }, rollbackToMarkdown())
	r.typeProse()
	edited := r.readStateFile()

	r.run(cutover.Request{Command: command})

	incidents := r.readManifest().Incidents
	require.Len(t, incidents, 1, "wrong number of incidents")
	require.Equal(t, "state_file_edited", incidents[0].Code, "another incident was recorded")
	_, where, _ := strings.Cut(incidents[0].Detail, " is in ")
	assert.Equal(t, edited, string(r.readSavedFiles(where).Files.State), "the saved copy is not the edited file")
}

// The archive is from before the kill, and the commit leaves the state as it was: only the cursor shows it.
func TestResumedRollbackIsUndoneWhenTheTargetTookACommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	resume := cutover.Request{Command: cutover.CommandResume}
	isArchived := func() bool {
		m := r.readManifest()
		return m.Phase == manifest.PhaseTargetFenced &&
			pathname.Exists(r.flow.Folder.Retained(m.MigrationID, m.Rollback.RolledBackFrom.Cursor))
	}
	// Only a resumed rollback saves the target's last commit before it writes the archive.
	r.killBehindFence(rollbackToMarkdown())
	r.killAsSoonAs(isArchived, resume)

	store := r.openSQLite(side.AccessWrite)
	require.NoError(t, store.(side.Fencer).LiftFence(t.Context(), r.readManifest().Rollback.FenceID))
	r.commitTodoChanges(store, "unfenced", 1)
	require.NoError(t, store.Close())
	commits := r.listCommits(authority.KindSQLite)

	r.requireRefusal(resume, hold.KindUnproved, "read_back_differs")

	r.requireWritableWith(authority.KindSQLite, commits)
}

func TestCutoverDoesNotFreezeWhenALeaseIsTakenAfterThePlan(t *testing.T) {
	t.Parallel()
	r := newMarkdownRig(t)
	r.beforeFreeze(r.takeLease)

	r.requireRefusal(cutoverMarkdown(), hold.KindRefused, "lease_active")

	r.assertUndoneCommands("cutover lease_active")
	r.requireMarkdownAuthority()
}

func TestRollbackIsUndoneWhenATodoIsTypedAfterTheMarkdownWasRendered(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	commits := r.listCommits(authority.KindSQLite)
	isFrozenMarkdown := func(ref side.Ref) bool { return ref.Kind == authority.KindLegacy && r.isFrozen() }
	r.beforeFirstOpen(isFrozenMarkdown, r.typeTodo)

	r.requireRefusal(rollbackToMarkdown(), hold.KindUnproved, "state_file_edited")

	assert.Contains(t, r.readStateFile(), typedTodo, "the new Todo was lost")
	r.requireWritableWith(authority.KindSQLite, commits)
}
