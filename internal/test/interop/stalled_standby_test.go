//go:build interop && linux

package interop

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// checkWriteMeetsStalledStandby has an agent repeat one operation before and after the standby's return.
func (c *customer) checkWriteMeetsStalledStandby(t *testing.T, agent clitest.Host) {
	const (
		add  = "loopx todo add --goal-id shop --role agent --text 'Stalled order' --operation-id stalled"
		list = "loopx todo list --goal-id shop"
	)
	c.db.StallCommits(t)

	first := agent.Shell(add)
	repeated := agent.Shell(add)

	require.NotZero(t, first.Exit, "no standby has this write\n%s", first)
	assert.Contains(t, first.Unwrapped(), "commit may be durable")
	require.NotZero(t, repeated.Exit, "no standby has this write\n%s", repeated)
	assert.NotContains(t, agent.Sh(list), "Stalled order")
	screens := []clitest.Result{repeated}
	for _, shell := range []clitest.Host{agent, c.operatorAt(c.db.Port())} {
		status := shell.Shell("loopx-migrate status")
		screens = append(screens, status.Want(t, 6, "waiting for a synchronous standby"))
	}
	for _, screen := range screens {
		screen.WantAbsent(t, "pg_terminate_backend", "end its transaction", "end the session", "server_lost")
	}
	require.Equal(t, 1, c.db.CountStalledCommits(t), "the server no longer waits for the standby")

	c.db.WaitForNobody(t)

	agent.Sh(add)
	var listing struct{ Todos []struct{ Text string } }
	agent.RunJSON("loopx", "--format", "json", "todo", "list", "--goal-id", "shop").OK(t).Decode(t, &listing)
	listed := 0
	for _, todo := range listing.Todos {
		listed += strings.Count(todo.Text, "Stalled order")
	}
	assert.Equal(t, 1, listed, "how often LoopX lists the Todo")
	const count = `SELECT count(DISTINCT cursor) || ' ' || count(*) FROM loopx_control_plane.authority_commits
		JOIN loopx_control_plane.authority_receipts USING (tenant_id, goal_id, cursor) WHERE operation_id = 'stalled'`
	assert.Equal(t, "1 1", c.db.Text(t, count), "the operation's commits and receipts")
	c.Expect("loopx-migrate status --strict", 0)
}

func TestInteropWriteThatNoStandbyHasIsNotAcknowledged(t *testing.T) {
	t.Parallel()
	c := newCustomerInPostgreSQL(t)

	c.checkWriteMeetsStalledStandby(t, c.Host)
}

// PostgreSQL does not show whether another role's session waits for the standby, or has only left a transaction open.
func TestInteropHealthyStandbyIsNotBlamedForAnotherRolesLock_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerInPostgreSQL(t)
	c.db.Standby(t)
	t.Cleanup(func() { c.db.WaitForNobody(t) })
	holder := c.db.Connect(t, pgtest.Admin)
	_, err := holder.Exec(t.Context(), "BEGIN; SELECT FROM loopx_control_plane.authority_heads FOR UPDATE")
	require.NoError(t, err)
	const add = "loopx todo add --goal-id shop --role agent --text 'Late order'"
	operator := c.operatorAt(c.db.Port())

	for _, screen := range []clitest.Result{
		c.Shell(add),
		operator.Shell("loopx-migrate status"),
		operator.Shell("loopx-migrate rollback --yes"),
	} {
		require.NotZero(t, screen.Exit, "%s", screen)
		assert.Contains(t, screen.Unwrapped(), fmt.Sprint("session ", holder.PgConn().PID()))
		assert.Contains(t, screen.Unwrapped(), "If a session waits for SyncRep, leave it alone")
		assert.Contains(t, screen.Unwrapped(), "otherwise have the named session commit or roll back")
	}
	c.db.Exec(t, "REVOKE SELECT ON pg_catalog.pg_stat_activity FROM PUBLIC")
	operator.Expect("loopx-migrate status", 6, "holds a lock", "commit or roll back")

	_, err = holder.Exec(t.Context(), "ROLLBACK")
	require.NoError(t, err)
	c.Sh(add)
	c.Expect("loopx-migrate status --strict", 0)
}

func TestInteropJoinedWriteThatNoStandbyHasIsNotAcknowledged_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerInPostgreSQL(t)
	c.startService()

	c.checkWriteMeetsStalledStandby(t, c.joinHost("laptop"))
}
