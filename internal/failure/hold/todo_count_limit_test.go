package hold_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// LoopX 2.1.1 answered `quota should-run` for 1,300 such Todos, in SQLite and in a journal, and
// refused 1,301. Archived ones did not count.
func TestPlanningLimit(t *testing.T) {
	for _, c := range []struct {
		todos int
		state string
		held  bool
	}{{1300, "active", false}, {1301, "active", true}, {3000, "archive", false}} {
		var todos [][]byte
		for i := range c.todos {
			title := fmt.Sprintf("Bolt %05d %s", i, strings.Repeat("x", 49))
			todos = append(todos, fmt.Appendf(nil, `{"archive_state":"%s","done":false,"index":%d,"priority":"P2","role":"agent","schema_version":"todo_item_v0",`+
				`"source_section":"Agent Todo","status":"open","task_class":"advancement_task","text":"[P2] %s","title":"%s","todo_id":"todo_bolt_%05d",`+
				`"updated_at":"2026-12-01T08:00:00+00:00"}`, c.state, i+3, title, title, i))
		}
		holds := hold.PlanningLimit(head.New("crane", "soft_claim", canonical.List(todos...), canonical.List()), "crane")
		if (len(holds) == 1) != c.held || c.held && (holds[0].Code != hold.RequestLimit || !holds[0].Acceptable) {
			t.Errorf("%d %s Todos: %+v", c.todos, c.state, holds)
		}
	}
}
