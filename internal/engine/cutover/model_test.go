package cutover_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// These tests explore a small in-memory model of a migration exhaustively. Its stores and commands are
// simulated. The order of the steps (cutover.Steps), the diagnosis (states.Locate) and the next commands
// that status prints (Position.NextSteps) are the real ones.
//
//	model_state_test.go        a state, and which store accepts writes in it
//	model_observation_test.go  what the program would observe in a state
//	model_commands_test.go     the commands
//	model_steps_test.go        the steps that they run
//	model_search_test.go       the search through commands, kills, writes and faults
//	model_invariants_test.go   what must be true in every state

func TestModelKeepsItsInvariantsInEveryReachableState_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	// The model has no privileges, rehearsals, transfers or seen.json. Package states tests these rows.
	rowsOutsideTheModel := []string{
		"somebody else's fence in the authority",
		"the server refuses a right",
		"live, copy begun elsewhere",
		"proved, not rehearsed",
		"the server lacks commits that were seen",
		"taken out of the server from another root",
		"this host left a Goal that was taken out of its server",
		"the server has this Goal from another root",
		"the store lacks commits that were seen",
		"seen.json unreadable",
		"adopt interrupted",
		"restore interrupted",
		"handed over",
		"handed over, and writable again",
		"hand-over interrupted",
		"a store does not verify",
		"another store has later work",  // the model compares no histories
		"selector lost, new store away", // it needs two faults at once
	}

	rowsReached := map[string]bool{}
	for _, pair := range allModelPairs {
		m := newModel(pair)
		m.explore(initialModelState(), m.checkInvariants)

		t.Logf("%s: %d states", pair, len(m.reached))
		m.assertNoViolations(t)
		maps.Copy(rowsReached, m.rowsReached)
	}

	for _, row := range states.PositionsTable() {
		if !slices.Contains(rowsOutsideTheModel, row.Name) {
			assert.True(t, rowsReached[row.Name], "%q cannot occur, or the model is too small", row.Name)
		}
	}
}

// The test above means little unless the model notices small mistakes in each of its real parts.
func TestModelFindsPlantedMistakes_Slow(t *testing.T) {
	tests := []struct {
		name  string
		pair  modelPair
		plant func(*model)
	}{
		{
			name:  "the last commit is recorded before the freeze",
			pair:  pairJournalToSQLite,
			plant: plantSwappedSteps(cutover.StepFreezeSelector, cutover.StepRecordLastCommit),
		},
		{
			name:  "the selector is frozen before the intent is saved",
			pair:  pairJournalToSQLite,
			plant: plantSwappedSteps(cutover.StepRecordStart, cutover.StepFreezeSelector),
		},
		{
			name:  "the old store is not fenced",
			pair:  pairJournalToServer,
			plant: plantMissingStep(cutover.StepFenceOldStore),
		},
		{
			name:  "the new store is selected before it is installed",
			pair:  pairJournalToSQLite,
			plant: plantSwappedSteps(cutover.StepInstallNewStore, cutover.StepPublishSelector),
		},
		{
			name:  "a server is unfenced before it is selected",
			pair:  pairJournalToServer,
			plant: plantSwappedSteps(cutover.StepUnfenceNewStore, cutover.StepPublishSelector),
		},
		{
			name:  "the tail is not copied",
			pair:  pairJournalToSQLite,
			plant: plantMissingStep(cutover.StepCopyRemainder),
		},
		{
			name:  "the old store is not retired",
			pair:  pairJournalToSQLite,
			plant: plantMissingStep(cutover.StepRetireOldStore),
		},
		{
			name:  "compare is advised for a missing candidate",
			pair:  pairJournalToSQLite,
			plant: plantWrongAdvice("candidate gone", "compare"),
		},
		{
			name:  "resume is advised for a damaged retired store",
			pair:  pairJournalToSQLite,
			plant: plantWrongAdvice("B live, retired A damaged", "resume"),
		},
		{
			name:  "status is advised for a missing selector",
			pair:  pairJournalToSQLite,
			plant: plantWrongAdvice("live by record, selector gone or unreadable", "status"),
		},
		{
			name:  "lost commits are overlooked",
			pair:  pairJournalToSQLite,
			plant: plantWrongObservation(func(seen *states.Facts) { seen.B.End.Cursor += 9 }),
		},
		{
			name:  "a store's fence is overlooked",
			pair:  pairJournalToSQLite,
			plant: plantWrongObservation(func(seen *states.Facts) { seen.B.Fence = "" }),
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			m := newModel(test.pair)
			m.maxViolations = 1
			test.plant(m)

			m.explore(initialModelState(), m.checkInvariants)

			require.NotEmpty(t, m.violations, "the mistake was not found")
			t.Log(m.violations[0])
		})
	}
}

func plantSwappedSteps(first, second string) func(*model) {
	return func(m *model) {
		i := slices.IndexFunc(m.steps, func(step cutover.Step) bool { return step.Name == first })
		j := slices.IndexFunc(m.steps, func(step cutover.Step) bool { return step.Name == second })
		m.steps[i], m.steps[j] = m.steps[j], m.steps[i]
	}
}

func plantMissingStep(name string) func(*model) {
	return func(m *model) {
		m.steps = slices.DeleteFunc(m.steps, func(step cutover.Step) bool { return step.Name == name })
	}
}

// plantWrongAdvice makes one row of the table of positions print another command.
func plantWrongAdvice(row, command string) func(*model) {
	return func(m *model) {
		m.advise = func(p states.Position) []states.NextStep {
			advice := p.NextSteps()
			if p.Row().Name != row {
				return advice
			}
			return []states.NextStep{{Do: request.Request{Command: command}, Ends: advice[0].Ends}}
		}
	}
}

func plantWrongObservation(falsify func(*states.Facts)) func(*model) {
	return func(m *model) {
		m.locate = func(record states.LoadedManifest, seen states.Facts) states.Position {
			falsify(&seen)
			return states.Locate(record, seen)
		}
	}
}
