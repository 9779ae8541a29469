package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

func TestOnlyAnArchivedRowWithoutARoleMayBeMissingInMarkdown(t *testing.T) {
	const state = "## Agent Todo\n\n## Completed Work Archive\n\n" +
		"- [x] Old\n  <!-- loopx:todo todo_id=todo_old status=done task_class=advancement_task -->\n" +
		"- [x] New\n  <!-- loopx:todo todo_id=todo_new status=done role=agent -->\n"
	withoutRole := FindArchivedWithoutRole(markdown.Inspect(markdown.Files{Goal: "shop", State: []byte(state)}, time.Now()))
	compare := func(id string, across Across) Comparison {
		answers := []answer{
			mustDecodeAnswer(t, `{"not_found":true,"todo":null}`),
			mustDecodeAnswer(t, `{"todo":{"todo_id":"`+id+`","archive_state":"archive"}}`),
		}
		return comparePairs(TodoList, answers, []Pair{{Got: 1, Across: across, WithoutRole: withoutRole}})[0]
	}

	assert.Equal(t, Comparison{Excepted: []string{exceptNoRole}}, compare("todo_old", FromMarkdown))
	assert.NotEmpty(t, compare("todo_new", FromMarkdown).Differences, "its row has a role")
	assert.NotEmpty(t, compare("todo_old", BetweenStores).Differences, "a store has the role")
}
