package findings

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/parity"
)

func newResultWithOtherTurns(source authority.Kind, hold string) *evidence.Rehearsal {
	return &evidence.Rehearsal{
		Plan:       evidence.RehearsedPlan{SourceKind: source},
		NotChecked: []evidence.NotChecked{{What: "hold " + hold}},
		Verdicts: []evidence.CheckVerdict{
			differs("loopx", "loopx_status", "legacy file", parity.Difference{Field: "status: ok"}),
			differs("loopx", "loopx_quota", "legacy file", parity.Difference{Field: "quota: decision"}),
		},
	}
}

func TestLostTurnsAreOneCauseThatNamesTheTodo(t *testing.T) {
	r := newResultWithOtherTurns("legacy", "loopx_no_turn:todo_old")

	require.Len(t, Causes(r), 1)
	assert.Contains(t, fmt.Sprint(Causes(r)), "todo_old")
	assert.Contains(t, Summary(r), "no turn after the move")
	assert.Contains(t, ChooseRemedy(r, reason.FlagNames), "loopx_no_turn")
}

func TestLostTurnsHideNoOtherDifference(t *testing.T) {
	r := newResultWithOtherTurns("legacy", "loopx_no_turn:todo_old")
	r.Verdicts = append(r.Verdicts, differs("loopx", "loopx_quota", "file sqlite", parity.Difference{Field: "ok"}))

	assert.Len(t, Causes(r), 2)
	assert.Contains(t, ChooseRemedy(r, reason.FlagNames), "do not migrate")
}

func TestTurnsThatOnlyARollbackLosesExplainNoDifference(t *testing.T) {
	r := newResultWithOtherTurns("legacy", "loopx_no_turn:"+reason.LineRecord(7))

	assert.Contains(t, Summary(r), "disagree")
}

func TestDifferenceOfRenderedFilesIsNotBlamedOnTheMove(t *testing.T) {
	r := newResultWithOtherTurns("file", "needs_service_runtime")

	assert.Contains(t, ChooseRemedy(r, reason.FlagNames), "rehearse without the Markdown arm")
}

func TestStoreThatGivesNoTurnIsNoReasonToDropTheLegacyArm(t *testing.T) {
	for _, c := range []struct {
		field, inMarkdown, inStore string
		losesTurns                 bool
	}{
		{"ok", "true", "false", true},
		{"should_run", "true", "false", true},
		{"ok", "false", "true", false},
		{"requires_user_action", "true", "false", false},
	} {
		r := &evidence.Rehearsal{Plan: evidence.RehearsedPlan{SourceKind: "file"}}
		r.Verdicts = append(r.Verdicts, differs("loopx", "loopx_quota", "legacy file", parity.Difference{
			Field:  "quota should-run: " + c.field,
			Values: map[string]string{"expected": c.inMarkdown, "loopx": c.inStore},
		}))

		summary, remedy := Summary(r), ChooseRemedy(r, reason.FlagNames)

		assert.Equal(t, c.losesTurns, strings.Contains(summary, "no turn in a store"), "%v: %s", c, summary)
		assert.Equal(t, !c.losesTurns, strings.Contains(remedy, "without the Markdown arm"), "%v: %s", c, remedy)
	}
}
