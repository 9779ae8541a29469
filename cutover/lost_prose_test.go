package cutover_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// remadeByLoopX is the file that LoopX begins if an agent writes while the state file is missing.
const remadeByLoopX = "---\ngoal_id: \"small\"\n---\n\n# Recovered Todo projection\n\n" +
	"> Regenerated from canonical Todo authority. Non-Todo sections are not in this provider snapshot and were not recovered. This is a Todo projection, not a complete Goal-state restore." +
	"\n\n## Agent Todo\n"

const (
	objectiveSection  = "## Objective\n\nSmall goal\n\n"
	nextActionSection = "## Next Action\n\n" + rig.OriginalProse + "\n"
	typedSection      = "\n## Suppliers\n\n- Call the mill.\n"
)

func writeStateFile(r *rig.MarkdownRig, text string) { rig.WriteFile(r.T, r.StatePath(), []byte(text)) }

func truncateStateFileAt(r *rig.MarkdownRig, text string) {
	before, _, found := strings.Cut(r.ReadStateFile(), text)
	require.True(r.T, found, "the state file must have %q", text)
	writeStateFile(r, before)
}

func requireOriginalProse(r *rig.MarkdownRig) {
	r.Helper()
	frontMatter := []string{"objective: \"Small goal\"\n", "handoff_mode: hard_lease\n"}
	for _, part := range append(frontMatter, objectiveSection, nextActionSection) {
		require.Equal(r.T, 1, strings.Count(r.ReadStateFile(), part), "want %q once in:\n%s", part, r.ReadStateFile())
	}
	require.NotContains(r.T, r.ReadStateFile(), "Recovered Todo projection")
}

func previewWithoutHolds(r *rig.MarkdownRig, request cutover.Request) string {
	request.OperationID = "notes"
	preview, err := r.TryDispatch(request)
	require.NoError(r.T, err, "the preview must raise no hold")
	return fmt.Sprint(preview.Plan.Notes)
}

var lossesOfProse = map[string]func(*rig.MarkdownRig){
	"deleted": func(r *rig.MarkdownRig) { r.RemoveFiles(r.StatePath()) },
	"emptied": func(r *rig.MarkdownRig) { writeStateFile(r, "") },
	"remade by project": func(r *rig.MarkdownRig) {
		r.RemoveFiles(r.StatePath())
		r.RunProject()
	},
	"remade by LoopX, and typed into": func(r *rig.MarkdownRig) {
		writeStateFile(r, remadeByLoopX)
		r.RunProject()
		writeStateFile(r, r.ReadStateFile()+typedSection)
	},
	"truncated": func(r *rig.MarkdownRig) { truncateStateFileAt(r, "## Agent Todo") },
	"truncated, repaired by project, and typed into": func(r *rig.MarkdownRig) {
		truncateStateFileAt(r, "## Objective")
		r.RunProject()
		writeStateFile(r, r.ReadStateFile()+typedSection)
	},
}

func TestLostProseComesBackFromTheSavedCopy(t *testing.T) {
	t.Parallel()
	for name, loseProse := range lossesOfProse {
		for _, request := range []cutover.Request{rig.RollbackToMarkdown(), exportRequest()} {
			t.Run(name+", "+request.Command, func(t *testing.T) {
				t.Parallel()
				r := rig.NewPromotedMarkdown(t)
				last := r.ChangeTodos(authority.KindSQLite, "later", 2)
				r.RunProject()
				loseProse(r)

				assert.Contains(t, previewWithoutHolds(r, request), "has lost prose")
				r.Run(request)

				requireOriginalProse(r)
				r.AssertMarkdownMatches(last.Projection)
				if strings.Contains(name, "typed") {
					assert.Contains(t, r.ReadStateFile(), typedSection, "the typed prose was lost")
				}
			})
		}
	}
}

func TestLostProseComesFromTheNewestCopy(t *testing.T) {
	t.Parallel()
	for name, newGoal := range map[string]func(*testing.T) *rig.MarkdownRig{
		"migrated":       rig.NewPromotedMarkdown,
		"moved by LoopX": newGoalOfLoopX,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newGoal(t)
			r.TypeProse()
			last := r.ChangeTodos(authority.KindSQLite, "newest", 1)
			r.RunProject()
			r.RemoveFiles(r.StatePath())

			r.Run(exportRequest())

			assert.Contains(t, r.ReadStateFile(), objectiveSection)
			assert.Contains(t, r.ReadStateFile(), rig.TypedProse)
			assert.NotContains(t, r.ReadStateFile(), rig.OriginalProse, "the owner had replaced that line")
			r.AssertMarkdownMatches(last.Projection)
		})
	}
}

func TestDeletedSectionsStayDeleted(t *testing.T) {
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	r.ChangeTodos(authority.KindSQLite, "later", 1)
	r.RunProject()
	r.TypeProse()
	assert.NotContains(t, previewWithoutHolds(r, rig.RollbackToMarkdown()), "Prose", "a changed line needs no note")
	r.EditFile(r.StatePath(), objectiveSection, "")
	truncateStateFileAt(r, "## Next Action")

	assert.Contains(t, previewWithoutHolds(r, rig.RollbackToMarkdown()), "what was deleted from the state file stays out")
	r.Run(rig.RollbackToMarkdown())

	assert.NotContains(t, r.ReadStateFile(), "## Objective")
	assert.NotContains(t, r.ReadStateFile(), "## Next Action")
}

func TestTruncationInTheLastTodoIsNoNewerWork(t *testing.T) {
	t.Parallel()
	r := rig.NewMarkdown(t)
	r.EditFile(r.StatePath(), "\n## Next Action", "  and send it to the mill\n\n## Next Action")
	original := r.ReadStateFile()
	r.FreezeAcceptingHolds()
	r.FinishMigration()
	truncateStateFileAt(r, " to the mill")

	_, err := r.TryRunAcceptingHolds(rig.RollbackRequest())

	require.NoError(t, err)
	assert.Equal(t, original, r.ReadStateFile())
}

// The row under the subheading is in the saved copy's prose, and also among the displayed Todos.
func TestLostProseComesBackWithEachTodoOnce(t *testing.T) {
	t.Parallel()
	for _, isStoreLost := range []bool{false, true} {
		t.Run(fmt.Sprint("store lost: ", isStoreLost), func(t *testing.T) {
			t.Parallel()
			r := rig.NewMarkdown(t)
			r.EditFile(r.StatePath(), "## Next Action\n", "### Later\n\n"+rig.FurtherTodo+"\n## Next Action\n")
			r.FreezeAcceptingHolds()
			r.FinishMigration()
			r.ChangeTodos(authority.KindSQLite, "later", 2)
			r.RemoveFiles(r.StatePath())
			r.RunProject()
			if isStoreLost {
				r.RemoveFiles(r.Flow.Place.Database())
			}

			_, err := r.TryRunAcceptingHolds(rig.RollbackRequest())

			require.NoError(t, err)
			requireOriginalProse(r)
			assert.Contains(t, r.ReadStateFile(), "Implement the parser, part 1", "the later commit was lost")
			assert.Equal(t, 1, strings.Count(r.ReadStateFile(), "todo_further"), "rows of that Todo")
		})
	}
}

func TestRollbackWithoutTheStoreBringsTheDeletedStateFileBack(t *testing.T) {
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	original := r.ReadStateFile()
	r.RemoveFiles(r.StatePath(), r.Flow.Place.Database())

	_, err := r.TryRunAcceptingHolds(rig.RollbackRequest())

	require.NoError(t, err)
	assert.Equal(t, original, r.ReadStateFile())
}
