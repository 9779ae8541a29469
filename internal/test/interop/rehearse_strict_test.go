//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestStrictRehearsalRefusesAKnownGapBeforeItRuns(t *testing.T) {
	t.Parallel()
	dir, c, s := fixture.ShortCopy(t, "goal-file-v1"), newCheckout(t), newSharedServer(t, "v0")
	server := "--server=" + s.Cluster.Cluster.URL(s.Name, pgtest.Admin)

	a, report := rehearse(t, dir, goalID, c.program, "--strict", "--arms=postgresql", server)

	a.Want(t, 3, "rehearsal_incomplete", "only in a private server")
	assert.Nil(t, report, "it ran")
	assert.NotContains(t, a.Next(t), server)

	// Only a release after 2.4.0 may lack the class.
	const public, private = "postgresql_authority_store.ts", "private_store.ts"
	rewriteFiles(t, filepath.Join(c.coordination, "..", "*", "*.ts"), strings.NewReplacer(public, private).Replace)
	require.NoError(t, os.Rename(filepath.Join(c.coordination, public), filepath.Join(c.coordination, private)))

	a, report = rehearse(t, dir, goalID, c.program, "--strict", "--arms=postgresql")

	a.Want(t, 3, "rehearsal_incomplete", "has no control_plane/coordination/"+public)
	assert.Nil(t, report, "it ran")
}

func TestRehearsalComparesDecisionsThatALaterReleaseWouldSave_Slow(t *testing.T) {
	t.Parallel()
	later, site := privateLoopX(t)
	upgradeToLater(t, site)
	const delivers = "        if is_decision and "
	replaceIn(t, filepath.Join(site, "loopx", "imitation.py"), delivers, `        if is_decision:
            payload["should_run"] = "sqlite_v0" in json.dumps(payload)
`+delivers)

	a, report := newInstalledGoal(t, newest).rehearsesWith(t, later, "file")

	a.Want(t, 4)
	assert.Contains(t, report.First.Field, ": should_run")
}

func TestMoveWithALaterReleaseSeesARepairTurn_Slow(t *testing.T) {
	t.Parallel()
	script := "$old configure-goal --clear-registered-agents --execute" + onShop +
		"; $old" + addsUserTodo + "user_gate; $old" + registersBen
	m, move := turnCondition{inMarkdown: true, script: script}.prepare(t)

	m.Expect("LOOPX_CONTEXT_DELIVERY= "+move+" --loopx "+laterLoopX(t), 0, "first have an agent repair a Todo")
}

func TestRehearsalNamesTheHoldForLostTurns_Slow(t *testing.T) {
	t.Parallel()
	i := slices.IndexFunc(turnConditions, func(c turnCondition) bool {
		return c.name == "archived Todo names a former agent"
	})
	m, move := turnConditions[i].prepare(t)

	m.Expect("loopx-migrate rehearse --operations 1 --details", 4, "hold loopx_no_turn:todo_",
		"no turn after the move", "its health check refuses todo_")

	// Once the turns are lost, no further move takes any away.
	m.Expect(move, 0)
	m.Expect("loopx-migrate rehearse --operations 1 --arms legacy,file --details", 0, "already gives no turn")
}

// With a second agent, LoopX would find all copies of this Goal unhealthy, and so compare no turn.
func TestRehearsalAsksAboutTurnsWithOnlyTheGoalsAgents_Slow(t *testing.T) {
	t.Parallel()
	m, _ := turnCondition{inMarkdown: true, script: "$old" + addsUserTodo + "user_action"}.prepare(t)
	work := t.TempDir()

	m.Sh("loopx-migrate rehearse --operations 1 --keep --work-dir " + work)

	m.Expect("loopx --format json --registry "+work+"/*/loopx-readers-sqlite/project/.loopx/registry.json "+
		"quota should-run --agent-id ana --runtime-profile generic_cli"+onShop, 0, `"should_run":true`)
}
