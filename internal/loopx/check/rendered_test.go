package check

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestExceptionsOfRenderedTodosApplyToNoOtherCopies(t *testing.T) {
	list := func(fields string) answer {
		a, err := decodeAnswer([]byte(`{"todos":[{"todo_id":"a"`+fields+`}]}`), strings.Clone)
		require.NoError(t, err)
		return a
	}
	for name, c := range map[string]struct {
		rendered, stored string
		isExcused        bool
	}{
		"an index":         {`,"index":1`, ``, true},
		"a creator":        {``, `,"created_by":"ana"`, true},
		"an empty list":    {``, `,"excluded_agents":[]`, true},
		"a lost exclusion": {``, `,"excluded_agents":["ana"]`, false},
		"an added claim":   {`,"claimed_by":"ana"`, `,"claimed_by":null`, false},
		"another actor":    {`,"last_actor_agent_id":"ben"`, `,"last_actor_agent_id":"ana"`, false},
	} {
		agrees := func(across Across) bool {
			return len(compareAnswers(TodoList, across, list(c.rendered), list(c.stored)).Differences) == 0
		}
		assert.Equal(t, c.isExcused, agrees(FromRendered), name)
		assert.False(t, agrees(FromMarkdown), "%s is excused in a move from Markdown", name)
		assert.False(t, agrees(BetweenStores), "%s is excused between stores", name)
	}
}

func TestOnlyAStoreThatIsAlreadyUnhealthyMayGiveOtherTurnsThanItsRendering(t *testing.T) {
	const healthy, unhealthy = `{"ok":true,"should_run":true}`, `{"ok":false,"should_run":false}`
	compare := func(across Across, texts ...string) Comparison {
		var answers []answer
		for _, text := range texts {
			a, err := decodeAnswer([]byte(text), strings.Clone)
			require.NoError(t, err)
			answers = append(answers, a)
		}
		return comparePairs(Quota, answers, []Pair{{Got: 1, Across: across}})[0]
	}

	excused := compare(FromRendered, healthy, unhealthy)

	assert.Empty(t, excused.Differences)
	assert.NotEmpty(t, excused.WhyTurnsWereNotCompared(), "the omission is not reported")
	assert.NotEmpty(t, compare(FromRendered, unhealthy, healthy).Differences, "unhealthy files are excused")
	assert.NotEmpty(t, compare(FromRendered, healthy, `{"ok":false,"error_code":"x"}`).Differences, "an error is excused")
	assert.NotEmpty(t, compare(FromMarkdown, healthy, unhealthy).Differences, "turns that a move loses are excused")
}
