package view_test

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/view"
)

func TestAJoinedGoalIsNotSaidToBeInPostgreSQL(t *testing.T) {
	for joined, want := range map[bool]string{true: "another host", false: "PostgreSQL"} {
		table := view.Goals([]goals.State{{Goal: "shop", Authority: "postgresql", Health: &cutover.Health{Answer: "yes", Joined: joined}}})
		if got := table.Rows[0].Cells[1]; got != want {
			t.Errorf("joined %v: the store is %q", joined, got)
		}
	}
}
