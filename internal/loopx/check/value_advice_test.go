package check

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// LoopX 2.4.10 accepts these commands.
func TestAdviceReplacesAResumeCondition(t *testing.T) {
	const (
		scoped   = "monitor_changed:todo_watch@pallet-2"
		unscoped = "--resume-when=monitor_changed:todo_watch"
		reopen   = "--status=open --clear-resume-when --reason=TEXT; "
		later    = "--status=deferred --resume-when=CONDITION --reason=TEXT"
	)
	for name, c := range map[string]struct{ status, condition, successor, field, want string }{
		"a scope":            {"open", scoped, "open", "resume_when", unscoped},
		"a finished next":    {"open", scoped, "done", "resume_when", unscoped + " --successor-todo-id=SUCCESSOR"},
		"a deferred scope":   {"deferred", scoped, "open", "resume_when", reopen + later},
		"a time":             {"open", "resume_at:2030-01-01T00:00:00.000001Z", "open", "resume_when", later},
		"a wait that is cut": {"deferred", "monitor_changed:todo_watch", "open", "validation_command", ""},
	} {
		newTodo := func(id, class, status string) canonical.Map {
			todo := map[string]any{"todo_id": id, "task_class": class, "status": status}
			return canonical.MapOf(fixture.Canonical(todo))
		}
		e := todoEdit{todo: newTodo("todo_wait", "advancement_task", c.status)}
		e.todo.SetText("resume_when", c.condition)
		e.todo["successor_todo_ids"] = []byte(`["todo_next"]`)
		e.mode = "soft_claim"
		e.todos = []canonical.Map{
			newTodo("todo_watch", "continuous_monitor", "open"),
			newTodo("todo_next", "advancement_task", c.successor),
		}

		var flags []string
		for _, command := range e.replaceFields([]string{c.field}) {
			_, rest, _ := strings.Cut(command, "--todo-id=todo_wait ")
			flags = append(flags, rest)
		}

		assert.Equal(t, c.want, strings.Join(flags, "; "), name)
	}
}
