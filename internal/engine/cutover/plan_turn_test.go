package cutover_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// Parts of a LoopX script that answers "quota plan". readsGoalID must come first.
const (
	readsGoalID = `for word; do goal=${word#--goal-id=}; done; `
	givesTurn   = `echo '{"ok":true,"groups":{"eligible":[{"goal_id":"'$goal'"}]}}'`
	waitsAtGate = `echo '{"ok":true,"groups":{"operator_gate":[{"goal_id":"'$goal'"}]}}'`
	givesNoTurn = `echo '{"ok":false,"groups":{},` +
		`"contract":{"errors":["canonical todo todo_fce99541009e excludes a stranger"]}}'; exit 1`
)

// turnForecast is what LoopX answers before and after a migration, and what the preview must make of it.
type turnForecast struct {
	before, after      string
	timeout            time.Duration
	wantHold, wantNote bool
}

func TestPreviewForecastsTheTurn(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, tc := range map[string]turnForecast{
		"healthy":             {before: givesNoTurn, after: givesTurn},
		"behind a gate":       {before: givesTurn, after: waitsAtGate},
		"lost by the move":    {before: givesTurn, after: givesNoTurn, wantHold: true},
		"lost behind a gate":  {before: waitsAtGate, after: givesNoTurn, wantHold: true},
		"already lost":        {before: givesNoTurn, after: givesNoTurn, wantNote: true},
		"Markdown unreadable": {before: rig.RefusesAll, after: givesNoTurn, wantNote: true},
	} {
		t.Run(name, func(t *testing.T) { assertTurnForecast(t, tc) })
	}
}

func TestPreviewIsNotHeldWhenTheForecastTimesOut_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	assertTurnForecast(t, turnForecast{before: givesTurn, after: "sleep 600", timeout: time.Second})
}

func assertTurnForecast(t *testing.T, tc turnForecast) {
	r := rig.NewMarkdown(t)
	script := readsGoalID + `if [ -d "$4/authority" ]; then ` + tc.after + `; else ` + tc.before + `; fi`
	commands := r.InstallRecordingLoopX("2.1.1", script)
	r.Flow.LoopX.Timeout = tc.timeout
	request := rig.CutoverMarkdown()
	request.OperationID = "preview"
	original := fixture.TreeHash(t, r.Dir)

	preview, err := r.Flow.Run(t.Context(), request)

	require.NotNil(t, preview.Plan, "there is no plan: %v", err)
	if tc.wantHold {
		found := requireHoldWithCode(t, preview.Plan.Holds, "loopx_no_turn")
		assert.True(t, found.Acceptable, "the hold cannot be accepted")
		assert.Equal(t, rig.LeasedTodoID, found.Record, "the hold names another Todo")
		assert.Contains(t, found.Detail, "excludes a stranger", "LoopX's reason is not shown")
	} else {
		for _, h := range preview.Plan.Holds {
			assert.NotEqual(t, "loopx_no_turn", h.Code, "the move is held although it costs no turn")
		}
	}
	notes := fmt.Sprint(preview.Plan.Notes)
	assert.Equal(t, tc.wantNote, strings.Contains(notes, "Mend line "), "wrong notes: %s", notes)

	fixture.Unchanged(t, r.Dir, original)
	asked := commands()
	assert.NotContains(t, asked, r.Dir, "LoopX ran on the Goal instead of a copy")
	assert.NotContains(t, asked, "todo add", "LoopX was asked to write")

	r.Flow.LoopX.SkipCheck = true
	_, _ = r.Flow.Run(t.Context(), request) // only the commands matter
	assert.Equal(t, asked, commands(), "LoopX ran despite --no-loopx-check")
}

func TestFleetForecastsTheTurnOnlyInPreviews(t *testing.T) {
	t.Parallel()
	for name, inFleet := range map[string]bool{"one Goal": false, "fleet": true} {
		t.Run(name, func(t *testing.T) {
			r := rig.NewMarkdown(t)
			commands := r.InstallRecordingLoopX("2.1.1", readsGoalID+givesTurn)
			countForecasts := func() int { return strings.Count(commands(), "quota plan") }
			r.Flow.LoopX.DryRuns = loopx.DryRunAfterMove
			if inFleet {
				r.Flow.LoopX = r.Flow.LoopX.ForFleet()
			}

			inspection, err := r.Flow.Inspect(t.Context())
			require.NoError(t, err)
			require.NoError(t, r.Flow.PreviewNextStep(t.Context(), &inspection))

			byInspect := countForecasts()
			assert.Equal(t, inFleet, byInspect == 0, "inspect made %d forecasts", byInspect)

			r.PreviewDigest(rig.CutoverMarkdown(), "preview")

			assert.Equal(t, byInspect+1, countForecasts(), "the preview did not make exactly one forecast")
		})
	}
}

func TestListsRememberARefusedTurnUntilItIsRepaired(t *testing.T) {
	t.Parallel()
	const acceptsDryRuns = `case "$*" in *--dry-run*) exec ` + rig.AcceptsAll + `;; esac; `
	r := rig.NewRegistered(t)
	r.InstallRecordingLoopX("2.1.1", readsGoalID+acceptsDryRuns+rig.ScriptUntilRepaired(givesNoTurn, givesTurn))

	assert.Error(t, r.ReadHealth().Err(), "status succeeds although LoopX gives no turn")

	r.Flow.LoopX.DryRuns = loopx.DryRunAfterMove // as in a list
	listed := r.ReadHealth()
	assert.Equal(t, "no", listed.Answer, "the list forgot the refusal")
	assert.NoError(t, listed.Err(), "the list fails on an earlier finding")
	assert.Regexp(t, "^as of 20", listed.Cause, "the finding has no date")
	assert.Equal(t, "status", r.RunStatus().Next[0].Do.Command, "the list does not suggest a new check")

	r.RepairLoopX()
	r.Flow.LoopX.DryRuns = loopx.DryRunEachGoal
	assert.Equal(t, "yes", r.ReadHealth().Answer, "status ignored the repair")
	assert.Equal(t, "yes", r.ReadListedHealth().Answer, "the list still shows the refusal")
}
