package markdown

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestWhichBindingOfNextActionLoopXFollows(t *testing.T) {
	const todos = `## User Todo

- [ ] Choose
  <!-- loopx:todo todo_id=todo_user status=open -->

## Agent Todo

- [ ] Bake
  <!-- loopx:todo todo_id=todo_open status=open -->
- [x] Knead
  <!-- loopx:todo todo_id=todo_done status=done -->

## Next Action

`
	bind := func(id string) string {
		return "<!-- loopx:next-action schema=loopx_next_action_binding_v0 todo_id=" + id + " -->\n"
	}
	for name, c := range map[string]struct{ section, want string }{
		"one entry":              {"- Bake\n" + bind("todo_open"), "todo_open"},
		"an entry of two lines":  {"1. Bake\n   today\n" + bind("todo_OPEN") + "## Notes\n- More\n", "todo_open"},
		"a line of prose":        {"Bake\r\n" + bind("todo_open"), "todo_open"},
		"two entries":            {"- Bake\n  - today\n" + bind("todo_open"), ""},
		"two lines of prose":     {"Bake\n  today\n" + bind("todo_open"), ""},
		"no entry":               {bind("todo_open"), ""},
		"two bindings":           {"- Bake\n" + bind("todo_open") + bind("todo_open"), ""},
		"another schema":         {"- Bake\n<!-- loopx:next-action schema=v9 todo_id=todo_open -->\n", ""},
		"another section":        {"- Bake\n## Notes\n" + bind("todo_open"), ""},
		"a finished Todo":        {"- Bake\n" + bind("todo_done"), ""},
		"a Todo of the user":     {"- Bake\n" + bind("todo_user"), ""},
		"a Todo that is missing": {"- Bake\n" + bind("todo_gone"), ""},
	} {
		goal := Inspect(Files{Goal: "shop", State: []byte(todos + c.section)}, time.Time{})
		assert.Equal(t, c.want, goal.BoundTodo(), name)
	}
}
