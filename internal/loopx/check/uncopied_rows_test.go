package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

func TestOnlyCompletedTodosThatAwaitAnUncopiedRowAreOrphaned(t *testing.T) {
	const state = `## Agent Todo

- [-] Still waiting
  <!-- loopx:todo todo_id=todo_open status=deferred resume_when=todo_done:todo_roleless -->

## Completed Work Archive

- [x] Of unknown role
  <!-- loopx:todo todo_id=todo_roleless status=done -->
- [x] Waited for that
  <!-- loopx:todo todo_id=todo_orphan status=done role=agent resume_when=todo_done:todo_roleless -->
- [x] Waited for a row that is copied
  <!-- loopx:todo todo_id=todo_sound status=done role=agent resume_when=todo_done:todo_orphan -->
`
	goal := markdown.Inspect(markdown.Files{Goal: "g", State: []byte(state)}, time.Now())
	assert.Equal(t, []string{"todo_orphan"}, FindOrphanedWaiters(goal))
}

func TestOnlyTheConditionOfAnOrphanedWaiterIsExcused(t *testing.T) {
	kept := []Difference{
		{TodoID: "todo_orphan", Field: "todo.resume_when"},
		{TodoID: "todo_other", Field: "todos[1].resume_condition.satisfied"},
	}
	c := Comparison{Differences: append([]Difference{
		{Field: "relations.resume_condition.target_status"},
		{TodoID: "todo_orphan", Field: "todo.resume_ready"},
	}, kept...)}

	c.DropOrphanedConditions(Question{TodoList, []string{"todo", "list", "--todo-id=todo_orphan"}}, []string{"todo_orphan"})

	assert.Equal(t, kept, c.Differences)
	assert.Equal(t, []string{exceptOrphanedCondition}, c.Excepted)
}
