package statefile_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// readDisplay returns the report on what the state file shows, which must exist.
func readDisplay(r *rig.MarkdownRig) *statefile.Displayed {
	r.Helper()
	display, err := r.Flow.Display(r.Context())
	require.NoError(r.T, err)
	require.NotNil(r.T, display, "there is no report on the state file")
	return display
}

func TestDisplayIsPendingOnlyWhileItLacksAChangeOfATodo_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)

	r.MigrateToSQLite()
	require.False(t, readDisplay(r).Pending(), "pending after the import")

	r.AppendCommits(authority.KindSQLite, "no-todo", 1)
	require.False(t, readDisplay(r).Pending(), "pending after a commit that changes no Todo")

	r.RunProject()
	require.False(t, readDisplay(r).Pending(), "pending after project")

	r.MigrateToJournal()
	require.False(t, readDisplay(r).Pending(), "pending after a move to another store")

	r.CommitEditedHead("edited", `"status":"open"`, `"note":"later","status":"open"`)
	require.True(t, readDisplay(r).Pending(), "not pending after a Todo changed")
	warnings := fmt.Sprint(r.ReadHealth().Warnings)
	assert.Contains(t, warnings, "project --goal-id demo-small --confirm", "status does not suggest project")
	assert.NotContains(t, warnings, "next write", "status relies on LoopX, which has already failed to show a commit")

	r.RunProject()
	require.False(t, readDisplay(r).Pending(), "still pending after project")
}

// LoopX 0.5 ignores the fence and adds Todos to the state file. A newer LoopX's next write would drop them.
func TestDisplayNamesTodosThatTheStoreLacks(t *testing.T) {
	const added = "\n- [ ] By 0.5\n  <!-- loopx:todo todo_id=todo_by_old status=open -->\n"
	r := rig.NewPromotedMarkdown(t)
	assert.Nil(t, readDisplay(r).Unknown, "an imported Todo is reported as unknown")

	r.EditFile(r.StatePath(), "## Agent Todo\n", "## Agent Todo\n"+added)

	assert.Equal(t, []string{"todo_by_old"}, readDisplay(r).Unknown, "the added Todo is not named")
}

func TestDisplayReportsNothingWhileMarkdownIsTheAuthority(t *testing.T) {
	r := rig.NewMarkdown(t)

	display, err := r.Flow.Display(t.Context())

	require.NoError(t, err)
	assert.Nil(t, display, "the state file is taken for the display of a store")
}

func TestDisplayReportsAMissingStateFile(t *testing.T) {
	r := rig.NewMarkdown(t)

	r.RemoveFiles(r.StatePath())

	assert.True(t, readDisplay(r).Missing, "the missing file is not reported")
}

// The runtime root was restored from before the migration, and the state file was not.
func TestDisplayNamesTheRevisionOfAStoreThatIsGone(t *testing.T) {
	r := rig.NewMarkdown(t)
	rendered := fixture.Read(t, "legacy-2.1.1", "small", "display.md")
	rig.WriteFile(t, r.StatePath(), rendered)

	revision := string(readDisplay(r).Elsewhere)

	assert.Contains(t, string(rendered), " provider_revision="+revision+" ", "the revision is not the state file's")
}
