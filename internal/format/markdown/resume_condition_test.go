package markdown

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The conditions without an effect are those that LoopX 1.4.2 evaluates.
func TestConditionThatLoopX142CannotEvaluateHoldsAnUnfinishedTodo(t *testing.T) {
	kept := filesWith("## Agent Todo\n")
	for condition, effect := range map[string]string{
		"todo_done:todo_abc":                    "",
		"monitor_changed:todo_abc":              "",
		"capacity_available:short_pool":         "",
		"pr_merged:#532":                        "",
		"pr_merged:acme/cafe#532":               "",
		"resume_at:2027-01-08T10:00:00.250Z":    "",
		"monitor_changed:todo_abc@pallet-2":     "would wait for ever",
		"rain_stopped:today":                    "would wait for ever",
		"monitor_changed:todo_abc@pallets/2":    "no longer waits",
		"resume_at:2027-01-08T10:00:00.250001Z": "no longer waits",
	} {
		findHolds := func(status string) []Finding {
			projection := importAndAdd(t, kept, newTodo("todo_new", record{"status": status, "resume_when": condition}))
			back, err := RollBack(kept, projection, nil, caseClock)
			require.NoError(t, err, condition)
			return slices.DeleteFunc(append(back.Findings, FindEndlessWaits(projection, kept.State)...),
				func(f Finding) bool { return f.Code != CodeConditionUnsupported })
		}

		assert.Empty(t, findHolds("done"), "a finished Todo with %s", condition)
		holds := findHolds("open")
		if effect == "" {
			assert.Empty(t, holds, condition)
			continue
		}
		require.Len(t, holds, 1, condition)
		assert.Equal(t, Acceptable, holds[0].Weight, condition)
		assert.Contains(t, holds[0].Detail, effect, condition)
	}
}

func TestConditionThatWasImportedHoldsNoRollback(t *testing.T) {
	kept := filesWith("## Agent Todo\n\n" + rowOf("todo_aaa", "status=deferred resume_when=rain_stopped"))
	projection := importAndAdd(t, kept)

	assert.Empty(t, FindEndlessWaits(projection, kept.State), "with the imported file")
	assert.Len(t, FindEndlessWaits(projection, nil), 1, "without it")
}
