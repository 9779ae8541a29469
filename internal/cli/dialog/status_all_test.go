package dialog

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

func TestStoppedGoalsBesideOneInPostgreSQLAreMigratedOneByOne(t *testing.T) {
	rows := []*goalRow{{Goal: "shop", store: authority.KindPostgreSQL, outcome: &Outcome{Answer: &output.Answer{}}}}
	for _, id := range []string{"blog", "wiki", "docs"} {
		stopped := &Outcome{
			Answer:   &output.Answer{},
			Health:   health.Health{Answer: "no"},
			NextLine: cmdline.New("cutover", cmdline.Separate("to", "sqlite")),
		}
		rows = append(rows, &goalRow{Goal: id, store: authority.KindLegacy, outcome: stopped, command: &Command{}})
	}
	e := &Env{IsDefaultGoal: func(locate.Choice) bool { return false }}
	a := &output.Answer{}

	next := cmdline.Split(e.adviseBlockedGoals(a, rows[1:], rows))

	assert.Equal(t, "blog", next.Value("goal-id"))
	assert.False(t, next.Has("all"), "it would take shop out of PostgreSQL")
	require.Len(t, a.Tables, 1)
	assert.Contains(t, a.Tables[0].Rows[0].Cells[1], "migrate wiki, docs the same way")
}
