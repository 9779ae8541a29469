package cutover_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// newMarkdownCaseRig is a Goal of testdata/cases.
func newMarkdownCaseRig(t *testing.T, name, goalID string) *rig.MarkdownRig {
	t.Helper()
	r := rig.NewMarkdown(t)
	r.Dir = fixture.Case(t, name)
	require.NoError(t, os.MkdirAll(filepath.Join(r.Dir, "runtime"), 0o700))
	r.UseGoal(goalID)
	return r
}

func TestMigrationKeepsTheTodosOfASecondSection(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)

	assertEveryTodoMigrates(r, r.ReadStateFile()+"\n## Codex Todo\n\n"+rig.FurtherTodo)
}

func TestMigrationKeepsTheTodosOfAFileWithCRLF_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)

	assertEveryTodoMigrates(r, strings.ReplaceAll(r.ReadStateFile(), "\n", "\r\n"))
}

// assertEveryTodoMigrates migrates the Goal with this text as its state file.
func assertEveryTodoMigrates(r *rig.MarkdownRig, state string) {
	r.Helper()
	rig.WriteFile(r.T, r.StatePath(), []byte(state))

	r.FreezeAcceptingHolds()
	head := r.FinishMigration()

	for _, match := range regexp.MustCompile(`todo_id=(\w+)`).FindAllStringSubmatch(state, -1) {
		assert.Contains(r.T, head, `"todo_id":"`+match[1]+`"`, "a Todo was lost")
	}
}

func TestMigrationKeepsAnArchivedRevocation(t *testing.T) {
	r := newMarkdownCaseRig(t, "12-archived-revocation-must-travel", "revoke-goal")

	r.FreezeAcceptingHolds()
	head := r.FinishMigration()

	assert.Equal(t, 3, strings.Count(head, `"schema_version":"todo_item_v0"`), "wrong number of Todos")
	assert.Equal(t, 1, strings.Count(head, `"decision_outcome":"reject"`), "wrong number of revocations")
	assert.Equal(t, 1, strings.Count(head, `"archive_state":"archive"`), "wrong number of archived Todos")
}

func TestMigrationDoesNotShortenLongTodos(t *testing.T) {
	r := newMarkdownCaseRig(t, "17-text-longer-than-500", "long-goal")

	r.FreezeAcceptingHolds()
	head := r.FinishMigration()

	assert.NotContains(t, head, "…", "a text was shortened")
	assert.GreaterOrEqual(t, utf8.RuneCountInString(head), 1400, "the head is too short for the texts")
}

func TestMetadataThatLoopXDropsHoldsTheFreezeUntilAccepted(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownCaseRig(t, "14-unknown-and-invalid-metadata", "meta-goal")
	requireHeld(r, rig.FreezeMarkdown())

	accepted := r.FreezeAcceptingHolds()

	assert.Subset(t, accepted, []string{
		"metadata_key_unknown todo_x_new.future_field",
		"metadata_value_invalid todo_x_bad.status",
		"metadata_value_invalid todo_x_bad.action_kind",
	}, "a token is dropped without a hold")
}

func TestUnknownMetadataSurvivesMigrationAndRollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownCaseRig(t, "14-unknown-and-invalid-metadata", "meta-goal")
	r.FreezeAcceptingHolds()
	r.FinishMigration()

	r.Run(rig.RollbackOfImportOnly("meta-goal"))

	assert.Contains(t, r.ReadText(r.Flow.Registration.StateFile), "future_field=abc", "the unknown token was lost")
}
