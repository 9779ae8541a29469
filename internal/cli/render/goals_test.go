package render_test

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
)

func TestAJoinedGoalIsNotSaidToBeInPostgreSQL(t *testing.T) {
	for joined, want := range map[bool]string{true: "another host", false: "PostgreSQL"} {
		table := render.Goals([]render.GoalState{{Goal: "shop", Authority: "postgresql", Health: &health.Health{Answer: "yes", Joined: joined}}})
		if got := table.Rows[0].Cells[1]; got != want {
			t.Errorf("joined %v: the store is %q", joined, got)
		}
	}
}
