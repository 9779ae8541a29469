//go:build interop && linux

package interop

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// incident happens to a Goal's store after agents have added two Todos that an older copy lacks.
type incident struct {
	name   string
	stores []string
	// prepare runs before those Todos are added. It returns the function that causes the incident, which in turn
	// returns the operator's shell and the function that ends the incident without a loss.
	prepare func(*testing.T, *customer) func() (clitest.Host, func())
	// cause is what each failure must say.
	cause string
	// allowsBackup is set if the shell reaches a store that has every commit.
	allowsBackup bool
}

const localStores = "~/.loopx/authority"

// startStandby starts a standby for which no commit waits.
func (c *customer) startStandby(t *testing.T) *pgtest.Cluster {
	standby := c.db.Standby(t)
	c.db.WaitForNobody(t)
	return standby
}

// whileServerIsDown runs a script in the folder of the server's data.
func (c *customer) whileServerIsDown(t *testing.T, script string) {
	c.db.Stop()
	c.In(c.db.Dir).Sh(script)
	require.NoError(t, c.db.Start())
}

func (c *customer) setReadOnly(t *testing.T, value string) {
	c.db.Exec(t, "SET default_transaction_read_only = off",
		"ALTER DATABASE "+c.db.Name+" SET default_transaction_read_only = "+value)
	c.cutConnections()
}

// replaceLocalStore runs a script on the local store, and keeps the present one to end the incident with.
func replaceLocalStore(script string) func(*testing.T, *customer) func() (clitest.Host, func()) {
	return func(_ *testing.T, c *customer) func() (clitest.Host, func()) {
		c.Sh("cp -a " + localStores + " ~/older")
		return func() (clitest.Host, func()) {
			c.restartLoopX()
			c.Sh("cp -a " + localStores + " ~/newer && " + script)
			return c.Host, func() {
				c.restartLoopX()
				c.Sh("rm -r " + localStores + " && mv ~/newer " + localStores)
			}
		}
	}
}

// replaceServerData is replaceLocalStore for PostgreSQL.
func replaceServerData(script string, statements ...string) func(*testing.T, *customer) func() (clitest.Host, func()) {
	return func(t *testing.T, c *customer) func() (clitest.Host, func()) {
		c.whileServerIsDown(t, "cp -a data older")
		return func() (clitest.Host, func()) {
			c.whileServerIsDown(t, "cp -a data newer && "+script)
			c.db.Exec(t, statements...)
			return c.withPasswordOf(c.operatorRole), func() { c.whileServerIsDown(t, "rm -r data && mv newer data") }
		}
	}
}

func failOverAndRestartFormerPrimary(t *testing.T, c *customer) func() (clitest.Host, func()) {
	next := c.db.Standby(t)
	c.db.WaitForNobody(t)
	c.db.Stop()
	next.Promote(t)
	c.operatorAt(next.Port()).Sh("loopx-migrate adopt --all --yes")
	return func() (clitest.Host, func()) {
		require.NoError(t, c.db.Start())
		return c.operatorAt(c.db.Port()), func() {}
	}
}

func nameStandby(t *testing.T, c *customer) func() (clitest.Host, func()) {
	return func() (clitest.Host, func()) { return c.operatorAt(c.startStandby(t).Port()), func() {} }
}

func makeServerReadOnly(t *testing.T, c *customer) func() (clitest.Host, func()) {
	return func() (clitest.Host, func()) {
		c.setReadOnly(t, "on")
		return c.withPasswordOf(c.operatorRole), func() { c.setReadOnly(t, "off") }
	}
}

func pointHookAtLaggingCopy(t *testing.T, c *customer) func() (clitest.Host, func()) {
	lagging := c.startStandby(t)
	lagging.Promote(t)
	hookAt := func(port int) string { return c.hookCommand(c.url(port, "")) }
	return func() (clitest.Host, func()) {
		c.setReadOnly(t, "on")
		c.Expect(hookAt(lagging.Port()), 0, "may lose work", "names a copy")
		c.setReadOnly(t, "off")
		return c.withPasswordOf(c.operatorRole), func() {
			lagging.Stop()
			c.Sh(hookAt(c.db.Port()))
		}
	}
}

var incidents = []incident{
	{
		name:    "an older store",
		stores:  []string{"sqlite", "file"},
		prepare: replaceLocalStore("rm -r " + localStores + " && mv ~/older " + localStores),
		cause:   "lost commits|commits_missing|missing commits",
	},
	{
		name:    "an older store",
		stores:  []string{"postgres"},
		prepare: replaceServerData("rm -r data && mv older data"),
		cause:   "lost commits|commits_missing|missing commits",
	},
	{
		name:   "an emptied store",
		stores: []string{"sqlite", "file"},
		prepare: replaceLocalStore(`find ` + localStores +
			` -type f \( -name '*.sqlite*' -o -name 'authority-store-*.json' \) -exec truncate -s 0 {} +`),
	},
	{
		name:   "an emptied store",
		stores: []string{"postgres"},
		prepare: replaceServerData("true", "SET session_replication_role = replica",
			"TRUNCATE loopx_control_plane.authority_heads, loopx_control_plane.authority_commits CASCADE"),
	},
	{
		name:    "a former primary",
		stores:  []string{"postgres"},
		prepare: failOverAndRestartFormerPrimary,
		cause:   "LOOPX_MIGRATE_POSTGRES.*a copy",
	},
	{name: "a standby", stores: []string{"postgres"}, prepare: nameStandby, cause: "standby", allowsBackup: true},
	{
		name:         "a read-only server",
		stores:       []string{"postgres"},
		prepare:      makeServerReadOnly,
		cause:        "read.only",
		allowsBackup: true,
	},
	{name: "a lagging copy", stores: []string{"postgres"}, prepare: pointHookAtLaggingCopy, cause: "two copies"},
}

// newCustomerIn returns a customer whose Goal has moved into a store from another one, and the name of a third.
func newCustomerIn(t *testing.T, store string) (c *customer, other string) {
	if store == "postgres" {
		return newCustomerInPostgreSQL(t), "file"
	}
	c = newCustomer(t)
	c.Sh("loopx-migrate cutover --to file --yes --no-loopx-check")
	if store == "file" {
		return c, "sqlite"
	}
	c.Sh("loopx-migrate cutover --to sqlite --yes --no-loopx-check")
	return c, "file"
}

func (c *customer) listOrders() []string {
	orders := regexp.MustCompile(`Order \d+`).FindAllString(c.Sh("loopx --format json todo list --goal-id shop"), -1)
	return slices.Compact(slices.Sorted(slices.Values(orders)))
}

const (
	backUpShop   = "export --to backup:$HOME --yes"
	handOverShop = "export --hand-over --to backup:$HOME/shop.tar.gz --yes"
	endRollback  = "prune --accept rollback_given_up --reason test --yes"
)

func checkIncident(t *testing.T, i incident, store string, hasSeenWork bool) {
	c, other := newCustomerIn(t, store)
	cause := i.prepare(t, c)
	c.Sh(agentWrite() + " && " + agentWrite())
	orders := c.listOrders()
	require.GreaterOrEqual(t, len(orders), 3)
	if hasSeenWork {
		c.Sh("loopx-migrate status")
	}
	operator, end := cause()

	for _, command := range []string{"rollback --yes", "cutover --yes --to " + other, "freeze --yes --to " + other,
		handOverShop, backUpShop, "status", "status --strict"} {
		got := operator.Shell("loopx-migrate " + command)
		t.Logf("%s: %d\n%s", command, got.Exit, got.Text)
		if command == backUpShop && i.allowsBackup {
			got.OK(t)
			continue
		}
		require.NotZero(t, got.Exit, command)
		assert.Regexp(t, i.cause, got.Unwrapped(), command)
	}
	archived := operator.Shell("loopx-migrate export --to archive:$HOME/history.jsonl --yes")
	switch {
	case archived.Exit != 0:
		assert.Regexp(t, i.cause, archived.Unwrapped())
	case i.allowsBackup:
		archived.WantAbsent(t, "lacks work")
	default:
		assert.Contains(t, archived.Unwrapped(), "lacks work")
	}
	operator.Shell("loopx-migrate " + endRollback) // the rollback below shows that it has freed nothing

	end()
	c.Sh("loopx-migrate status --strict")
	c.withPasswordOf(c.operatorRole).Sh("loopx-migrate rollback --yes")
	assert.Equal(t, orders, c.listOrders())
	c.Sh(agentWrite())
}

func TestInteropNoTodoLeavesAfterAnIncident(t *testing.T) {
	t.Parallel()
	sample := []string{"file, an older store, false", "postgres, a former primary, false"}
	for _, i := range incidents {
		for _, store := range i.stores {
			for _, hasSeenWork := range []bool{false, true} {
				name := fmt.Sprintf("%s, %s, %t", store, i.name, hasSeenWork)
				if !fixture.Long() && !slices.Contains(sample, name) {
					continue
				}
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					checkIncident(t, i, store, hasSeenWork)
				})
			}
		}
	}
}

// serverLoss is an incident in which PostgreSQL loses commits for good.
type serverLoss struct {
	name string
	// prepare runs before those commits. It returns the function that loses them, and returns the operator's shell.
	prepare func(*testing.T, *customer) (lose func() clitest.Host)
	// isGone is set if no database replaces the Goal's.
	isGone bool
}

var serverLosses = []serverLoss{
	{name: "a failover at the same address", prepare: failOverAtSameAddress},
	{name: "a failover at a new address", prepare: failOverAtNewAddress},
	{name: "a restored dump", prepare: replaceDatabaseByDump},
	{name: "a lost server", prepare: loseServerForGood, isGone: true},
}

func failOverAtSameAddress(t *testing.T, c *customer) func() clitest.Host {
	c.whileServerIsDown(t, "cp -a data older")
	return func() clitest.Host {
		c.whileServerIsDown(t, "rm -r data && mv older data")
		c.requireAgentIsStoppedByLoss()
		return c.operatorAt(c.db.Port())
	}
}

func failOverAtNewAddress(t *testing.T, c *customer) func() clitest.Host {
	lagging := c.startStandby(t)
	lagging.Promote(t)
	return func() clitest.Host {
		operator := c.operatorAt(lagging.Port())
		operator.Expect("loopx-migrate adopt", 3, "LOOPX_MIGRATE_POSTGRES names a copy")
		loseServerForGood(t, c)()
		return operator
	}
}

func replaceDatabaseByDump(t *testing.T, c *customer) func() clitest.Host {
	c.Sh(fmt.Sprintf("%s '%s' >~/dump.sql", c.db.Program("pg_dump"), c.db.DSN(pgtest.Admin)))
	return func() clitest.Host {
		maintenance := pgtest.Database{Cluster: c.db.Cluster, Name: "postgres"}
		maintenance.Exec(t, "DROP DATABASE "+c.db.Name+" WITH (FORCE)", "CREATE DATABASE "+c.db.Name+" OWNER "+c.ownerRole)
		c.Sh(fmt.Sprintf("%s -q -v ON_ERROR_STOP=1 '%s' <~/dump.sql", c.db.Program("psql"), c.db.DSN(pgtest.Admin)))
		c.requireAgentIsStoppedByLoss()
		c.ownerAt(c.db.Port()).Sh("loopx-migrate pg rotate-identity --yes")
		return c.operatorAt(c.db.Port())
	}
}

func loseServerForGood(t *testing.T, c *customer) func() clitest.Host {
	return func() clitest.Host {
		c.db.Stop()
		t.Cleanup(func() { assert.NoError(t, c.db.Start()) }) // its database is dropped afterwards
		require.NotZero(t, c.Shell(agentWrite()).Exit)
		return c.operatorAt(c.db.Port())
	}
}

func (c *customer) requireAgentIsStoppedByLoss() {
	c.T.Helper()
	c.Expect(agentWrite(), 1, "lacks commits", "loopx-migrate status")
	require.NotEmpty(c.T, c.listOrders(), "agents cannot read")
}

// newCustomerInFormat is newCustomerInPostgreSQL with a database in the format "v0" or "v1".
func newCustomerInFormat(t *testing.T, format string) *customer {
	c := newCustomer(t)
	c.db.Restart(t, "ssl = off")
	c.setUpServer(c.url(c.db.Port(), ""), "--store-format", format).Sh(scriptedCutover + " --no-loopx-check")
	return c
}

// onSecondHost begins a script that runs in another home, and with the URL of the shell that runs it.
const onSecondHost = "mkdir -p ~/laptop/shop && cd ~/laptop/shop && export HOME=~/laptop TMPDIR=~/laptop && "

// agentsURLOfShell is a word of a script: the address in the operator's shell, with the agents' role.
const agentsURLOfShell = `"$(echo "$LOOPX_MIGRATE_POSTGRES" | sed 's|_operator:[^@]*@|_agents@|')"`

// execAsAgents begins a command that logs in there with the password in ~/.pgpass.
const execAsAgents = "env -u LOOPX_MIGRATE_POSTGRES loopx-migrate exec --postgres " + agentsURLOfShell + " -- "

// connectSecondHost connects that host directly to the database. Its agents run under exec.
func (c *customer) connectSecondHost() {
	c.operatorAt(c.db.Port()).Sh(onSecondHost + "git init -q && loopx bootstrap --goal-id shop --objective Other && " +
		"cp -p ../../.pgpass ~ && loopx-migrate adopt --to postgres --tenant shop --yes")
}

// writeOnSecondHost first adopts a new identity, if there is one. That host has seen none of the lost commits.
func writeOnSecondHost(operator clitest.Host) {
	preview := operator.Shell(onSecondHost + "loopx-migrate adopt --no-loopx-check").Text
	if rotated := regexp.MustCompile(`identity_rotated:postgresql:\w+`).FindString(preview); rotated != "" {
		operator.Sh(onSecondHost + "loopx-migrate adopt --yes --reason test --accept " + rotated)
	}
	operator.Sh(onSecondHost + execAsAgents + agentWrite())
}

func checkLossWithoutCopy(t *testing.T, loss serverLoss, format string, hasSecondHost bool) {
	c := newCustomerInFormat(t, format)
	if hasSecondHost {
		c.connectSecondHost()
	}
	lose := loss.prepare(t, c)
	c.Sh("loopx todo add --goal-id shop --role agent --text 'Acknowledged and lost'")
	operator := lose()
	if hasSecondHost {
		writeOnSecondHost(operator)
		require.NotZero(t, c.Shell(agentWrite()).Exit, "the other host's commit hides the loss")
	}

	status := operator.Shell("loopx-migrate status --strict")
	t.Log(status.Text)
	require.NotZero(t, status.Exit)
	assert.Regexp(t, "loopx-migrate restore .*loopx-migrate (adopt|rollback)", status.Unwrapped())
	for _, command := range []string{"rollback --yes", backUpShop, "adopt --all --yes"} {
		require.NotZero(t, operator.Shell("loopx-migrate "+command).Exit, command)
	}
	giveUp := []string{"loopx-migrate", "--output=json", "adopt", "--all"}
	if loss.isGone {
		operator.Expect("loopx-migrate rollback", 7, "at least 1 commit")
		operator.Sh("loopx-migrate rollback --accept server_lost:shop --reason test --yes")
	} else {
		t.Log(operator.Expect("loopx-migrate adopt", 3, "commits_missing", "restore FILE"))
		t.Log(operator.Expect("loopx-migrate adopt --all", 3, "commits_missing", "restore FILE"))
		operator.Run(append(operator.RunJSON(giveUp...).NextAccepted(t), "--yes")...).OK(t)
	}

	c.Shell("loopx-migrate status --strict").OK(t).WantAbsent(t, "lost commits", "nother store")
	c.Sh("grep -rq 'Acknowledged and lost' ~/.loopx/authority-transition/loopx-migrate/*/quarantine")
	c.Sh(agentWrite() + " && loopx-migrate " + backUpShop)
}

func TestInteropLostCommitsAreReportedUntilAccepted(t *testing.T) {
	t.Parallel()
	const sample = "a failover at the same address, v1, false"
	for _, loss := range serverLosses {
		for _, format := range []string{"v0", "v1"} {
			for _, hasSecondHost := range []bool{false, true} {
				name := fmt.Sprintf("%s, %s, %t", loss.name, format, hasSecondHost)
				if (!fixture.Long() && name != sample) || (loss.isGone && hasSecondHost) {
					continue
				}
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					checkLossWithoutCopy(t, loss, format, hasSecondHost)
				})
			}
		}
	}
}

func TestOwnerCanAcceptALossThatOnlyTheStateFileShows_Slow(t *testing.T) {
	t.Parallel()
	for _, script := range []string{
		"loopx-migrate rollback --accept work_outside_authority:state_file --reason test --yes && " + agentWrite(),
		"loopx-migrate project --yes && loopx-migrate " + handOverShop,
	} {
		c, _ := newCustomerIn(t, "file")
		putBack := incidents[0].prepare(t, c)
		c.Sh(agentWrite())
		putBack()
		c.Expect("loopx-migrate status", 6, "has lost commits", "loopx-migrate project")
		c.Expect("loopx-migrate "+handOverShop, 6, "commits_missing", "loopx-migrate project")
		c.Sh(script)
	}
}

func TestInteropVerdictComesByTheHooksURL(t *testing.T) {
	t.Parallel()
	c := newOneRoleCustomerInPostgreSQL(t) // the server itself would name a runtime role's obstacle
	const options = "?options=-c%20default_transaction_read_only%3Doff"
	c.setReadOnly(t, "on")
	require.NotZero(t, c.Shell(agentWrite()).Exit)
	overriding := c.With("LOOPX_MIGRATE_POSTGRES=" + c.url(c.db.Port(), options))
	for _, shell := range []clitest.Host{overriding, c.With("PGOPTIONS=-c default_transaction_read_only=off")} {
		t.Log(shell.Expect("loopx-migrate status", 6, "gents cannot work", "through the hook's URL", "read_only"))
	}
	overriding.Sh("loopx-migrate rollback --yes && " + agentWrite())
}

func TestSwitchoverLeadsToRecordingTheAddress_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerInPostgreSQL(t)
	next := c.startStandby(t)
	c.whileServerIsDown(t, "touch data/standby.signal")
	defer c.db.Promote(t) // so that its database can be dropped
	next.Promote(t)
	require.NotZero(t, c.Shell(agentWrite()).Exit)
	t.Log(c.Expect("loopx-migrate status", 6, "adopt --all --postgres URL"))

	operator := c.operatorAt(next.Port())
	operator.Expect("loopx-migrate adopt --all", 0, "Record the database's new address")
	t.Log(operator.Expect("loopx-migrate status", 6, "gents cannot work", "loopx-migrate adopt --all"))
	record := operator.RunJSON("loopx-migrate", "--output=json", "status").Next(t)
	operator.Run(append(record, "--yes")...).OK(t)
	c.Sh(agentWrite() + " && loopx-migrate status --strict")
}

// Agents connect through PgBouncer and keep writing, and the operator's shell has the server's own URL.
func TestPreflightPassesBesideAgentsBehindAPooler_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	c.setUpServer(c.url(c.startPgBouncer(), "")).Sh(scriptedCutover)
	direct := c.operatorAt(c.db.Port())
	agent := c.Start("sh", "-c", `for i in $(seq 1000 1200); do [ -e ~/stop ] && exit 0
		loopx todo add --goal-id shop --role agent --text "Order $i" >/dev/null && echo "Order $i"; done`)
	agent.AwaitText("Order")

	commands := []string{"status --strict", "rollback", "cutover --to file", "freeze --to file", backUpShop,
		strings.TrimSuffix(handOverShop, " --yes"), "prune"}
	for _, command := range slices.Concat(commands, commands, commands, []string{"rollback --yes"}) {
		direct.Shell("loopx-migrate "+command).OK(t).WantAbsent(t, "a copy", "another address", "lost commits")
	}
	c.Sh("touch ~/stop")
	agent.Wait()
	assert.Subset(t, c.listOrders(), strings.Split(strings.TrimSpace(agent.Stdout()), "\n"))
}
