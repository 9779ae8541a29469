//go:build interop && linux

package interop

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// stopServerForGood starts it again only for the clean-up, which drops its database.
func (c *customer) stopServerForGood(t *testing.T) {
	c.db.Stop()
	t.Cleanup(func() { require.NoError(t, c.db.Start()) })
}

func TestOutageBehindPgBouncerIsNotBlamedOnAPassword_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	password := c.db.Password() // the pooler has it for every role
	for _, role := range []string{c.operatorRole, c.agentsRole} {
		c.db.Exec(t, "ALTER ROLE "+role+" PASSWORD '"+password+"'")
	}
	c.setPassword(password)
	c.installSchema(c.url(c.db.Port(), ""))
	port := c.db.StartPgBouncer(t, "session", c.operatorRole, c.agentsRole)
	operator := c.With("LOOPX_MIGRATE_POSTGRES=" + c.db.URL(c.operatorRole, port))
	operator.Sh(c.hookCommand(c.db.URL(c.agentsRole, port)) + " && " + scriptedCutover)
	c.Expect("loopx-migrate status --strict", 0, "agents can work")

	c.stopServerForGood(t)

	screen := c.Expect("loopx-migrate status", 7, "unreachable")
	assert.NotContains(t, screen, c.operatorRole)
}

func TestFormerPrimaryAmongTheHostsIsNamedBeforeARestore_Slow(t *testing.T) {
	t.Parallel()
	const check = "only one of the URL's hosts takes writes"
	c := newCustomer(t)
	next := c.startStandby(t)
	both := strings.Replace(c.url(next.Port(), "?sslmode=disable"), "@", fmt.Sprintf("@127.0.0.1:%d,", c.db.Port()), 1)
	c.setUpServer(both).Sh(scriptedCutover)
	clitest.Await(t, "the standby has the move", func() bool {
		written := c.db.Text(t, "SELECT pg_current_wal_lsn()::text")
		return c.db.On(next).Text(t, "SELECT (pg_last_wal_replay_lsn() >= '"+written+"')::text") == "true"
	})
	c.db.Stop()
	next.Promote(t)
	c.Sh(agentWrite())
	require.NoError(t, c.db.Start())

	screen := c.Expect("loopx-migrate status", 6, check, "restore")

	assert.Less(t, strings.Index(screen, check), strings.Index(screen, "loopx-migrate restore"))
	c.stopServerForGood(t)
	c.Expect("loopx-migrate status --strict", 0, "agents can work")
}

func TestLossAtASingleHostNamesNoOtherHost_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerInPostgreSQL(t)
	c.whileServerIsDown(t, "cp -a data lagging")
	c.Sh(agentWrite())
	c.whileServerIsDown(t, "mv data lost && mv lagging data")

	assert.NotContains(t, c.Expect("loopx-migrate status", 6, "restore"), "URL's hosts")
}

// pointHookAtDump gives the hook a copy of the database while the real one is unreachable, and returns the command
// that undoes this.
func pointHookAtDump(t *testing.T, c *customer) (dump *pgtest.Cluster, back string) {
	dump = pgtest.Own(t)
	restored := &pgtest.Database{Cluster: dump, Name: "postgres"}
	c.Sh(fmt.Sprintf(`PGPASSWORD='%s' %s -d '%s' | grep -v 'ROLE %s\b' | PGPASSWORD='%s' %s -q '%s'`,
		c.db.Password(), c.db.Program("pg_dumpall"), c.db.DSN(pgtest.Admin), pgtest.Admin,
		dump.Password(), dump.Program("psql"), restored.DSN(pgtest.Admin)))
	c.db.Stop()
	c.Sh(c.hookCommand(c.url(dump.Port(), "")))
	require.NoError(t, c.db.Start())
	return dump, c.hookCommand(c.url(c.db.Port(), ""))
}

func TestHookOnACopyFailsStatusInTheAgentsShell_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerInPostgreSQL(t)
	other := pgtest.NewProxy(t, c.db.Cluster, nil)
	c.Sh(c.hookCommand(c.url(other.Port(), "")))
	c.Expect("loopx-migrate status --strict", 0, "agents can work") // another route is no copy
	c.Sh(c.hookCommand(c.url(c.db.Port(), "")))
	dump, back := pointHookAtDump(t, c)
	toDump := c.hookCommand(c.url(dump.Port(), ""))

	c.Expect("loopx-migrate status --strict", 6, "two copies")
	c.Expect("loopx-migrate export --to backup:$HOME --yes", 6, "two copies")

	c.Sh(back)
	c.Expect("loopx-migrate status --strict", 0, "agents can work")
	assert.NotContains(t, c.Expect(toDump, 7, "names a copy"), "drop")
}

func TestHookLeavesACopyOnlyOnceItsCommitsAreSaved_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerInPostgreSQL(t)
	dump, back := pointHookAtDump(t, c)
	c.Sh("loopx todo add --goal-id shop --role agent --text 'Written to the copy'")

	refusal := c.Expect(back, 7, "commits that the recorded one lacks")

	assert.NotContains(t, refusal, "drop")
	export := regexp.MustCompile(`loopx-migrate export .*--confirm`).FindString(refusal)
	c.Sh(strings.NewReplacer("FILE", "$HOME/saved.sqlite", "--confirm", "--yes").Replace(export))
	dump.Stop()
	c.Sh(back)
	c.operatorAt(c.db.Port()).Sh("loopx-migrate restore ~/saved.sqlite --yes")
	c.Expect("loopx todo list --goal-id shop", 0, "Written to the copy")
	c.Expect("loopx-migrate status --strict", 0, "agents can work")
}
