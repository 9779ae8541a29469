//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

const (
	strictStatus    = "loopx-migrate status --strict"
	serviceIsLocked = "service cannot use PostgreSQL"
)

func stopService(service *clitest.Process) {
	service.Signal(os.Interrupt)
	service.Wait()
}

func TestInteropServiceAndExecLogInAsAgents(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	service := c.startService()
	address := user{c.Host}.address()
	laptop := c.joinHost("laptop")

	t.Log("a service that starts before the hook and the cutover")
	operator := c.setUpServer(c.verified(c.db.Port()), "--store-format v1")
	operator.Shell(scriptedCutover).OK(t).WantAbsent(t, serviceIsLocked)
	laptop.Sh(agentWrite())
	for _, shell := range []clitest.Host{c.Host, operator, c.With("TMPDIR=/tmp", "PGPASSWORD=of-another-server")} {
		shell.Shell(strictStatus).OK(t).WantAbsent(t, "service's login")
	}

	t.Log("a service whose own URL has no password")
	stopService(service)
	service = user{c.Host}.startService(c.program, address, "--postgres", urlAs(c.operatorRole, c.verified(c.db.Port())))
	user{c.Host}.address()
	for _, shell := range []clitest.Host{c.Host, operator} {
		shell.Expect(strictStatus, 6, serviceIsLocked, "the role "+c.operatorRole+" of the gateway's URL")
	}
	laptop.Shell("loopx-migrate status").Want(t, 7, "the service cannot log in").WantAbsent(t, "password")

	t.Log("the unit from the operator's shell, which starts after the cutover")
	stopService(service)
	unit := operator.Sh("loopx-migrate gateway --listen " + address + " --print-unit")
	require.NotContains(t, unit, c.operatorRole)
	user{c.Host}.startService(c.program, address)
	user{c.Host}.address()
	laptop.Sh(agentWrite())
	c.Sh(strictStatus)

	t.Log("exec, also where PGPASSWORD is the operator's")
	c.Sh("loopx-migrate exec -- " + agentWrite())
	c.withPasswordOf(c.operatorRole).Sh("loopx-migrate exec -- " + agentWrite())
	assert.Len(t, c.listOrders(), 5)
	const writers = "SELECT string_agg(DISTINCT usename, ' ') FROM pg_stat_activity WHERE usename IN ($1, $2)"
	assert.Equal(t, c.agentsRole, c.db.Text(t, writers, c.operatorRole, c.agentsRole))
}

// wantNoOperatorsLine checks that a screen leads to the agents' own URL, and offers no line for the operator's role.
func (c *customer) wantNoOperatorsLine(screen clitest.Result) {
	c.T.Helper()
	assert.Contains(c.T, screen.Unwrapped(), "loopx-migrate hook --postgres URL", "%s", screen)
	screen.WantAbsent(c.T, c.operatorRole+":PASSWORD", "that role's password into ~/.pgpass")
}

func TestInteropSecondHostsConnectAsAgents(t *testing.T) {
	t.Parallel()
	c := newCustomerInFormat(t, "v1")
	c.Sh("loopx-migrate export --to backup:$HOME/shop.tar.gz --yes")
	address := c.url(c.db.Port(), "")
	adopt := "loopx-migrate adopt --tenant shop --to " + urlAs(c.operatorRole, address)
	newHost := func(name string) (agents, operator clitest.Host) {
		agents = c.newHost(name)
		agents.Sh("cp -p " + c.Home + "/.pgpass ~")
		return agents, agents.With("PGPASSWORD=" + rentedPassword)
	}

	t.Log("a directly connected host, whose dialog installs the hook without a URL")
	direct, operator := newHost("direct")
	direct.Sh("loopx bootstrap --goal-id shop --objective Ship")
	term := openTerminal(operator)
	for _, turn := range [][2]string{{"$", adopt + " --confirm"}, {"Adopt now? [y/N]", "y"}, {"hook now? [y/N]", "y"}} {
		term.await(turn[0])
		term.tmux("send-keys", turn[1], "Enter")
	}
	term.awaitText("has joined")
	term.await("$")
	require.NotContains(t, direct.Sh("cat ~/.pgpass"), c.operatorRole, "the dialog has stored the operator's password")
	for _, command := range []string{"loopx-migrate hook --yes", "loopx-migrate status"} {
		c.wantNoOperatorsLine(direct.Shell(command))
		known := operator.Shell(command)
		c.wantNoOperatorsLine(known)
		known.WantAbsent(t, "into ~/.pgpass")
	}
	c.wantNoOperatorsLine(direct.Shell(agentWrite()))
	direct.Sh(c.hookCommand(address) + " && " + agentWrite() + " && " + strictStatus)

	t.Log("a restored host")
	restored, operator := newHost("restored")
	operator.Sh("loopx-migrate restore " + c.Home + "/shop.tar.gz --yes --postgres " + urlAs(c.operatorRole, address))
	operator.Sh(adopt + " --yes")
	restored.Sh(c.hookCommand(address) + " && " + agentWrite() + " && " + strictStatus)
	assert.Len(t, c.listOrders(), 3)
}

func TestInteropNoCommandCallsTheServerLostWithoutTheOperator(t *testing.T) {
	t.Parallel()
	c := newCustomerInFormat(t, "v0")
	c.Sh("mkdir ../backups && loopx-migrate export --to backup:../backups --yes")
	cron := c.With("LOOPX_MIGRATE_LOOPX=none", "LOOPX_MIGRATE_TENANT=shop")

	for _, command := range connectingCommands {
		if !regexp.MustCompile(`^(invite|restore)|--confirm$`).MatchString(command) {
			got := cron.RunCLI(command)
			assert.NotRegexp(t, `not live|into ~/\.pgpass|--accept.server_lost`, got.Unwrapped(), "%s", got)
		}
	}
	// It also shows the way out for a host whose operator is gone for good.
	cron.Expect("loopx-migrate restore ../backups", 3, "operator's URL", "still answers the hook")
	for _, command := range []string{"grant os:nobody --yes", "revoke os:nobody --yes"} {
		c.RunCLI(command).OK(t).WantAbsent(t, "server_lost", "password")
	}
	c.RunCLI("invite laptop --address 127.0.0.1:7420").OK(t).WantAbsent(t, "could not be checked")
	c.RunCLI("revoke laptop --yes").OK(t).WantAbsent(t, "server_lost", "password")
	c.Expect("loopx-migrate rollback --yes", 7, "operator's URL")
	c.Expect("loopx-migrate "+endRollback, 0, "Freed")
}

// setURLOfHook changes the hook's settings directly, since the command refuses a URL that would stop agents.
func (c *customer) setURLOfHook(from, to string) {
	replaceIn(c.T, filepath.Join(c.Home, ".local", "state", "loopx-migrate", "plain", "gateway.json"), from, to)
}

func TestInteropHooksURLCountsOnlyForTheSameDatabase(t *testing.T) {
	t.Parallel()
	c := newCustomerInFormat(t, "v1")
	c.cutConnections()
	dump, drop := c.db.Copy(t)
	t.Cleanup(drop)
	const countCommits = "SELECT count(*)::text FROM loopx_control_plane.authority_commits"
	commitsOfDump := dump.Text(t, countCommits)
	operator := c.withPasswordOf(c.operatorRole)
	own := fmt.Sprintf(":%d/%s", c.db.Port(), c.db.Name)

	t.Log("a restored dump")
	inDump := fmt.Sprintf(":%d/%s", c.db.Port(), dump.Name)
	c.setURLOfHook(own, inDump)
	c.Expect("loopx-migrate exec -- "+agentWrite(), 1, "the role "+c.operatorRole)
	operator.Sh("loopx-migrate exec -- " + agentWrite())
	assert.Equal(t, commitsOfDump, dump.Text(t, countCommits), "exec has written to the dump")
	c.Sh("rm " + seenFileOfShop) // so that the dump looks healthy
	c.RunCLI(endRollback).Want(t, 0, "may reach a copy").WantAbsent(t, "Freed")

	t.Log("another server gets no password of this shell, and stops no gateway that works")
	port, passwords := pgtest.StartPasswordCollector(t)
	atCollector := fmt.Sprintf(":%d/%s", port, c.db.Name)
	c.setURLOfHook(inDump, atCollector)
	operator.Sh("loopx-migrate exec -- " + agentWrite())
	require.NotEmpty(t, passwords, "the hook's URL was not tried")
	for len(passwords) > 0 {
		assert.NotEqual(t, rentedPassword, <-passwords)
	}

	t.Log("nor does a hook without its password")
	c.setURLOfHook(atCollector, own)
	c.setPassword("stale")
	operator.Sh("loopx-migrate exec -- " + agentWrite())
	c.Expect("loopx-migrate exec -- "+agentWrite(), 1, "the role "+c.agentsRole+" of the hook's URL")
	c.setPassword(agentsPassword)

	t.Log("another route to the same database, as through a pooler")
	c.setURLOfHook(own, fmt.Sprintf(":%d/%s", new(pgtest.Network).Start(t, c.db.Cluster), c.db.Name))
	c.Sh("loopx-migrate exec -- " + agentWrite())
	c.RunCLI(endRollback).Want(t, 0, "Freed")
}
