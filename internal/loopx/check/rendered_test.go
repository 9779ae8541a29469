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

func TestOnlyArchivedTodosExcuseAStoreThatGivesNoTurn(t *testing.T) {
	const archived, active = `"g: agent todo todo_old is odd"`, `"g: agent todo todo_new is odd"`
	healthy := scriptedDriver(t, `echo '{"ok":true,"should_run":true}'`)
	unhealthy := func(complaints string) Driver {
		reply := `{"ok":false,"should_run":false,"contract":{"errors":[` + complaints + `]}}`
		return scriptedDriver(t, "echo '"+reply+"'; exit 1")
	}
	for name, c := range map[string]struct {
		across    Across
		want, got Driver
		isExcused bool
	}{
		"an archived Todo":        {FromRendered, healthy, unhealthy(archived), true},
		"an active Todo":          {FromRendered, healthy, unhealthy(active), false},
		"both":                    {FromRendered, healthy, unhealthy(archived + "," + active), false},
		"no Todo":                 {FromRendered, healthy, unhealthy(`"g: the store is odd"`), false},
		"no complaint":            {FromRendered, healthy, unhealthy(""), false},
		"unhealthy files":         {FromRendered, unhealthy(archived), healthy, false},
		"turns that a move loses": {FromMarkdown, healthy, unhealthy(archived), false},
		"an error": {
			FromRendered, healthy, scriptedDriver(t, `echo '{"ok":false,"error_code":"x"}'; exit 1`), false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pairs := []Pair{{Got: 1, Across: c.across, Archived: []string{"todo_old"}}}

			found, err := Ask(t.Context(), Question{Quota, []string{"quota"}}, []Driver{c.want, c.got}, pairs, nil)

			require.NoError(t, err)
			assert.Equal(t, c.isExcused, len(found[0].Differences) == 0, "wrong differences: %v", found[0].Differences)
			assert.Equal(t, c.isExcused, found[0].WhyTurnsWereNotCompared() != "", "the omission is reported wrongly")
		})
	}
}
