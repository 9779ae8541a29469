package statefile_test

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// beforeProjectLocks calls do after project has read the state file, and before it has locked it.
func beforeProjectLocks(r *rig.MarkdownRig, do func()) {
	r.BeforeFirstOpen(func(ref driver.Ref) bool { return ref.Kind == authority.KindSQLite }, do)
}

func TestProjectIsRefusedWhileMarkdownIsTheAuthority(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	_, err := rig.NewMarkdown(t).PreviewProject()

	assert.Equal(t, "no_store_is_authority", failure.AsRefusal(err).Reason, "wrong reason for: %v", err)
}

func TestProjectRepairsMissingStaleAndEditedSections_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	assertProjectRepairs := func(condition string) {
		t.Helper()
		preview, result := r.RunProject()
		assert.Equal(t, "done", result.Status, "the sections were not repaired")
		assert.Regexp(t, "the sections are "+condition+"$", preview.Plan.Effects[0], "the preview gives another cause")
	}

	assertProjectRepairs("missing")
	rendered := r.ReadStateFile()
	assert.GreaterOrEqual(t, strings.Count(rendered, "todo-section-projection-v0"), 2, "a section has no watermark")
	assert.Regexp(t, `## Next Action\n\n- Nothing yet\.\n$`, rendered, "the prose changed")
	r.RequireNothingToProject()

	head := r.ChangeTodos(authority.KindSQLite, "a", 1)
	assertProjectRepairs("stale")

	r.RewordTodo()
	assertProjectRepairs("edited by hand")

	// A rollback would be held by any edit that remained.
	r.Run(rig.RollbackToMarkdown())
	r.AssertMarkdownMatches(head.Projection)
}

func TestProjectSavesAnEditedStateFileBeforeReplacingIt(t *testing.T) {
	const added = "- [ ] Added by hand\n"
	r := rig.NewPromotedMarkdown(t)
	r.RunProject()
	r.EditFile(r.StatePath(), rig.AgentRegionEnd, added+rig.AgentRegionEnd)
	edited := r.ReadStateFile()

	preview, err := r.Flow.Project(t.Context(), request.Request{OperationID: "look"})
	require.NoError(t, err)
	effects := strings.Join(preview.Plan.Effects, "\n")
	_, where, _ := strings.Cut(effects, "keep the state file as it is now in ")
	where, _, _ = strings.Cut(where, "\n")

	t.Run("the preview names the line that is dropped", func(t *testing.T) {
		const want = "drop a Todo without an id from the file, because the store does not have it (line %d)\n"
		above, _, _ := strings.Cut(edited, added)

		assert.Contains(t, effects, fmt.Sprintf(want, strings.Count(above, "\n")+1), "the line is not named")
	})

	t.Run("the file stays if the copy cannot be written", func(t *testing.T) {
		r := r.In(t)
		obstacle := filepath.Join(r.Flow.Place.Root(), filepath.FromSlash(where))
		require.NoError(t, os.Mkdir(obstacle, 0o700))
		defer r.RemoveFiles(obstacle)
		request, err := r.PreviewProject()
		require.NoError(t, err)

		_, err = r.Flow.Project(t.Context(), request)

		assert.Error(t, err, "project succeeded without a copy")
		r.RequireFileText(r.StatePath(), edited)
	})

	t.Run("the copy is where the preview said", func(t *testing.T) {
		r := r.In(t)

		_, result := r.RunProject()

		assert.Equal(t, where, result.Facts["kept"], "the result names another copy")
		assert.NotContains(t, r.ReadStateFile(), added, "the state file was not replaced")
		saved := r.ReadSavedFiles(where)
		assert.Equal(t, edited, string(saved.Files.State), "the copy is not the edited file")
		assert.Equal(t, "show", saved.OperationID, "the copy names another operation")
		assert.Equal(t, path.Dir(r.ReadManifest().Kept.Where), path.Dir(where), "the copy is not beside the freeze's")
	})
}

// LoopX accepts a note of two lines, but cannot render it either.
func TestProjectNamesAFieldThatMarkdownCannotExpress_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	r.Flow.Registration.Agents = []string{"ana"}
	r.CommitToSQLite("noted", func(h rig.DecodedHead) {
		todo := h.Records("todos")[rig.UntidyTodoID]
		todo["note"], todo["claimed_by"], todo["status"], todo["done"] = "two\nlines", "ana", "open", false
	})

	_, err := r.PreviewProject()

	refusal := failure.AsRefusal(err)
	assert.Equal(t, "field_not_expressible", refusal.Reason, "wrong reason for: %v", err)
	assert.Regexp(t, `^no state file can hold the note of todo_\w+$`, refusal.Sentence, "the field is not named")
	assert.Contains(t, refusal.Remedy, "--note=TEXT", "the remedy is not named")
}

func TestProjectIsRefusedAfterTheProjectFolderWasRenamed(t *testing.T) {
	r := rig.NewPromotedMarkdown(t)
	require.NoError(t, os.Rename(r.Flow.Registration.Project, r.Flow.Registration.Project+"-renamed"))

	_, err := r.PreviewProject()

	assert.Equal(t, markdown.CodeStateMissing, failure.AsRefusal(err).Reason, "wrong reason for: %v", err)
}

func TestProjectKeepsProseTypedWhileItWaitsForTheLock(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	request, err := r.PreviewProject()
	require.NoError(t, err)
	beforeProjectLocks(r, r.TypeProse)

	result, err := r.Flow.Project(t.Context(), request)

	require.NoError(t, err, "new prose stopped project")
	assert.Equal(t, "current", result.Facts["display"], "the state file was not updated")
	assert.Contains(t, r.ReadStateFile(), rig.TypedProse, "the prose was lost")
}

func TestProjectLeavesAStateFileAloneThatBecameUnsafeToReplace(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	addTodo := func() { r.EditFile(r.StatePath(), "## Agent Todo\n", "## Agent Todo\n\n- [ ] Added by hand\n") }
	for name, tc := range map[string]struct {
		change       func()
		whileRunning bool
		reason       string
	}{
		"Todo added after the preview":    {change: addTodo, reason: "plan_changed"},
		"Todo added just before the lock": {change: addTodo, whileRunning: true, reason: "plan_changed"},
		"invalid UTF-8": {
			change: func() { r.EditFile(r.StatePath(), rig.OriginalProse, "- Not UTF-8: \xff") },
			reason: markdown.CodeStateUnreadable,
		},
		"outside the project": {
			change: func() { r.Flow.Registration.Project = filepath.Join(r.Dir, "runtime") },
			reason: hold.StateOutside,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := r.In(t)
			registration := r.Flow.Registration
			t.Cleanup(func() { r.Flow.Registration = registration })
			t.Cleanup(r.BackUpFile(r.StatePath()))
			request, err := r.PreviewProject()
			require.NoError(t, err)
			var want string
			change := func() {
				tc.change()
				want = r.ReadStateFile()
			}
			if tc.whileRunning {
				beforeProjectLocks(r, change)
			} else {
				change()
			}

			_, err = r.Flow.Project(t.Context(), request)

			assert.Equal(t, tc.reason, failure.AsRefusal(err).Reason, "wrong reason for: %v", err)
			r.RequireFileText(r.StatePath(), want)
		})
	}
}

// Like those of other hosts, the commits take no lock on this host.
func TestProjectSucceedsWhileAgentsCommit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	request, err := r.PreviewProject()
	require.NoError(t, err)
	store := r.OpenSQLite(driver.AccessWrite)
	defer store.Close()
	commits := 0
	r.BeforeEachOpen(func(driver.Ref) error {
		commits++
		r.CommitTodoChanges(store, fmt.Sprint("meanwhile-", commits), 1)
		return nil
	})

	result, err := r.Flow.Project(t.Context(), request)

	require.NoError(t, err, "the commits stopped project")
	assert.Equal(t, "done", result.Status, "the state file was not written")
	assert.GreaterOrEqual(t, commits, 2, "no commit came between two reads")
	head, err := store.Load(t.Context())
	require.NoError(t, err)
	assert.Contains(t, r.ReadStateFile(), "provider_revision="+string(head.Revision)+" ", "the last commit is not shown")
}
