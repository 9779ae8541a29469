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
