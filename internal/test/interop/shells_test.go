//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// wrongShell is an operator's shell that differs from the agents' in one input.
type wrongShell struct {
	name      string
	variables []string
	// input is what a failure must name.
	input string
	// hasRecord is set if a Goal in PostgreSQL, or its hook, has a record that contradicts the input.
	hasRecord bool
	isInCI    bool
}

var (
	callsDataDamaged = regexp.MustCompile(`(?i)damaged|was restored|replaced by|commits? (is|are) (lost|missing)`)
	advisesHarm      = regexp.MustCompile(`server_lost|target_rewound|commits_missing|_given_up|from a backup|` +
		`pg install (with|restores|--)|migrate( --\S+)* (restore|adopt)|hook --(remove|postgres)`)
	saysAgentsAreStopped = regexp.MustCompile(`(?i)BLOCKED|agents (cannot|can neither|can read)`)
)

// newCustomerInPostgreSQL has the manual's set-up with three roles and the hook. Its server offers no TLS.
func newCustomerInPostgreSQL(t testing.TB) *customer {
	c := newCustomer(t)
	c.db.Restart(t, "ssl = off")
	c.setUpServer(c.url(c.db.Port(), "")).Sh(scriptedCutover)
	c.Sh(agentWrite())
	return c
}

// newOneRoleCustomerInPostgreSQL is newCustomerInPostgreSQL with one role, and a hook without a URL of its own.
func newOneRoleCustomerInPostgreSQL(t testing.TB) *customer {
	c := newCustomerWithOneRole(t)
	c.db.Restart(t, "ssl = off")
	c.setPassword(rentedPassword)
	c.operatorAt(c.db.Port()).Sh("loopx-migrate pg install --yes && loopx-migrate hook --yes && " + scriptedCutover)
	c.Sh(agentWrite())
	return c
}

// pathWith returns a PATH on which another LoopX comes first.
func (c *customer) pathWith(loopx string) string {
	return "PATH=" + filepath.Dir(loopx) + ":" + filepath.Dir(c.program) + ":" + os.Getenv("PATH")
}

func (c *customer) listWrongShells(t *testing.T) []wrongShell {
	const variable = "LOOPX_MIGRATE_POSTGRES"
	own := c.url(c.db.Port(), "")
	urlOf := func(db *pgtest.Database) string {
		db.Exec(t, "ALTER DATABASE "+db.Name+" OWNER TO "+c.ownerRole)
		return strings.TrimSuffix(own, c.db.Name) + db.Name
	}
	staging, empty := urlOf(c.db.Cluster.Database(t)), urlOf(c.db.Cluster.Database(t))
	c.installSchema(staging)
	c.cutConnections()
	dump, drop := c.db.Copy(t)
	t.Cleanup(drop)
	c.Sh(agentWrite() + " && loopx-migrate status") // the copy lacks this commit

	stranger, bound := c.db.Role(t, "stranger"), c.db.Role(t, "bound")
	c.installSchema(own, "--runtime-role", bound, "--bind", bound+"=other")
	closed := pgtest.NewProxy(t, c.db.Cluster, nil)
	closed.Close()
	config, services := filepath.Join(c.Home, "config"), filepath.Join(c.Home, "services")
	c.Sh("umask 077; mkdir -p ~/config/loopx-migrate && echo 'postgres = " + staging + "' >~/config/loopx-migrate/config")
	c.Sh("printf '[strict]\\nsslmode=require\\n' >" + services)
	// recorded is a shell that a Goal in PostgreSQL or its hook contradicts.
	recorded := func(name, input string, variables ...string) wrongShell {
		return wrongShell{name: name, input: input, variables: variables, hasRecord: true}
	}
	url := func(name, url string) wrongShell { return recorded(name, variable, variable+"="+url) }
	one := func(setting string) wrongShell {
		name, _, _ := strings.Cut(setting, "=")
		return recorded(setting, name, setting)
	}
	location := func(name, value string) wrongShell {
		return wrongShell{name: name, input: name, variables: []string{name + "=" + value}}
	}
	inCI := func(shell wrongShell) wrongShell {
		shell.isInCI = true
		return shell
	}
	return []wrongShell{
		inCI(url("another database", staging)),
		url("an empty database", empty),
		url("no such database", own+"_typo"),
		url("a closed port", c.url(closed.Port(), "")),
		url("an outdated copy", urlOf(dump)),
		url("a role without privileges", c.db.URL(stranger, 0)),
		url("a role of another tenant", c.db.URL(bound, 0)),
		url("a wrong password", strings.Replace(own, "s3%3Ac", "old", 1)),
		url("a stricter URL", own+"?sslmode=verify-full"),
		recorded("a configured URL", "config/loopx-migrate", "XDG_CONFIG_HOME="+config),
		inCI(one("PGSSLMODE=require")),
		one("PGPASSWORD=old"),
		one("PGPASSFILE=/nonexistent"),
		one("PGCHANNELBINDING=require"),
		one("PGREQUIREAUTH=none"),
		one("PGTARGETSESSIONATTRS=standby"),
		one("PGOPTIONS=-c default_transaction_read_only=on"),
		one("PGOPTIONS=-c no_such_setting=1"),
		one("PGSERVICE=missing"),
		recorded("a service", "PGSERVICE", "PGSERVICE=strict", "PGSERVICEFILE="+services),
		one("PGSSLROOTCERT=/nonexistent"),
		one("LOOPX_MIGRATE_HOOK=off"),
		one("PGDATABASE=other"),
		one("PGUSER=other"),
		one("LOOPX_MIGRATE_TENANT=other"),
		recorded("another HOME", "HOME", "HOME="+publicDir(t)),
		inCI(recorded("an old LoopX", "LoopX", c.pathWith(earlier("1.2.0")))),
		recorded("a LoopX without the hook", "PATH", c.pathWith(installed.loopx)),
		location("PYTHONHOME", "/nonexistent"),
		location("LOOPX_MIGRATE_REGISTRY", "/nonexistent/registry.json"),
		location("LOOPX_REGISTRY", "/nonexistent/registry.json"),
		location("LOOPX_MIGRATE_RUNTIME_ROOT", t.TempDir()),
		location("LOOPX_MIGRATE_GOAL_ID", "other"),
	}
}

// checkScreens runs status and the previews in a shell. Whether they may fail is not judged, only what they say.
func checkScreens(t *testing.T, host clitest.Host, shell wrongShell, isInServer bool) {
	commands := []string{"status", "rollback"}
	if fixture.Long() {
		commands = append(commands, "cutover --to sqlite", "export --to backup:"+t.TempDir(), "hook")
	}
	for _, command := range commands {
		got := host.With(shell.variables...).Shell("loopx-migrate " + command)
		if got.Exit != 0 || command == "status" {
			screen := got.Unwrapped()
			t.Logf("%s, %s: %d\n%s", shell.name, command, got.Exit, got.Text)
			assert.NotRegexp(t, callsDataDamaged, screen)
			assert.NotRegexp(t, advisesHarm, screen)
			if isInServer && shell.hasRecord {
				assert.NotRegexp(t, saysAgentsAreStopped, screen)
			}
			if got.Exit != 0 && !strings.Contains(screen, shell.input) {
				right := host.Shell("loopx-migrate " + command)
				assert.Equal(t, right.Exit, got.Exit, "%s fails without naming %s", command, shell.input)
			}
		}
	}
}

func TestInteropWrongShellRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	c := newCustomerInPostgreSQL(t)
	shells := slices.DeleteFunc(c.listWrongShells(t), func(s wrongShell) bool { return !s.isInCI && !fixture.Long() })
	// In this order, the Goal has just left PostgreSQL, has left it earlier, and is being copied into it.
	moves := map[string]string{
		"sqlite":  "cutover --max-stall 5m --to sqlite",
		"file":    "cutover --max-stall 5m --to file",
		"copying": "import --tenant shop --to postgres",
	}
	operator := c.With("LOOPX_MIGRATE_POSTGRES=" + c.url(c.db.Port(), ""))
	for _, store := range fixture.Scale([]string{"postgres"}, []string{"postgres", "sqlite", "file", "copying"}) {
		if store != "postgres" {
			operator.Sh("loopx-migrate " + moves[store] + " --yes")
			c.Sh(agentWrite())
		}
		for _, shell := range shells {
			t.Run(store+", "+shell.name, func(t *testing.T) {
				const giveUp = "loopx-migrate rollback --accept server_lost:shop --owner ana --reason gone --yes"
				for _, host := range []clitest.Host{c.Host, c.withPasswordOf(c.operatorRole)} {
					checkScreens(t, host, shell, store == "postgres")
					if store == "postgres" {
						require.NotZero(t, host.With(shell.variables...).Shell(giveUp).Exit, "a live server was given up")
					}
				}
			})
		}
		c.Sh(agentWrite())
		c.Expect("loopx-migrate status", 0, "agents can work")
	}
}

func TestWrongShellRaisesNoAlarmInMarkdown_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerInPostgreSQL(t)
	shells := c.listWrongShells(t)
	c.Sh("mkdir ~/blog")
	blog := c.In(filepath.Join(c.Home, "blog")).With(c.pathWith(earlier("1.2.0")))
	const write = "loopx todo add --goal-id blog --role agent --text "
	blog.Sh("loopx --runtime-root ~/.loopx bootstrap --goal-id blog --objective Write && " + write + "Draft")

	for _, shell := range shells {
		t.Run(shell.name, func(t *testing.T) { checkScreens(t, blog, shell, false) })
	}

	blog.Sh(write + "Publish")
	blog.Expect("loopx-migrate status", 0, "Markdown", "agents can work")
}

// The mirror: a wrong shell hides no real loss for longer than it is wrong.
func TestRealLossIsReportedOnceTheShellIsCorrected_Slow(t *testing.T) {
	t.Parallel()
	c := newOneRoleCustomerInPostgreSQL(t) // its one password locks everyone out
	shells := c.listWrongShells(t)
	const giveUp = "loopx-migrate rollback --accept server_lost:shop --owner ana --reason gone"
	setPassword := "ALTER ROLE " + c.agentsRole + " PASSWORD "
	rename := func(from, to string) string { return "ALTER DATABASE " + from + " RENAME TO " + to }
	for _, loss := range []struct{ name, statement, undo string }{
		{"the role is locked out", setPassword + "'changed'", setPassword + "'" + rentedPassword + "'"},
		{"the database is gone", rename(c.db.Name, "gone"), rename("gone", c.db.Name)},
	} {
		spare := c.db.Cluster.Database(t)
		c.cutConnections()
		spare.Exec(t, loss.statement)
		for _, shell := range shells {
			got := c.With(shell.variables...).Shell("loopx-migrate status")
			assert.NotZero(t, got.Exit, "%s, %s", loss.name, shell.name)
			if !strings.Contains(got.Unwrapped(), "rollback") {
				assert.Contains(t, got.Unwrapped(), shell.input, "%s: neither the way out nor the input", loss.name)
			}
		}
		c.Expect("loopx-migrate status", 7, "restore BACKUP", "rollback", "gone for good")
		c.Sh(giveUp)
		spare.Exec(t, loss.undo)
	}
}

func TestInteropHookRefusesAURLThatWouldStopAgents(t *testing.T) {
	t.Parallel()
	c := newCustomerInPostgreSQL(t)
	hook := func(database string) string {
		return c.hookCommand(urlOf(c.agentsRole, c.db.Port(), database))
	}
	staging := c.db.Cluster.Database(t)
	staging.Exec(t, "ALTER DATABASE "+staging.Name+" OWNER TO "+c.ownerRole)
	c.installSchema(urlOf(c.ownerRole, c.db.Port(), staging.Name))
	c.cutConnections()
	dump, drop := c.db.Copy(t)
	t.Cleanup(drop)

	c.Expect(hook(staging.Name), 7, "would stop the agents of shop", "another database")
	c.Expect(hook(dump.Name), 7, "would stop the agents of shop", "a copy")
	c.Expect(hook("mistyped"), 7, "would stop the agents of shop", "no such database")
	c.Sh(agentWrite())
	assert.NotContains(t, c.Sh(hook(c.db.Name)), "Warning")

	t.Log("removing and installing are not refused")
	c.Sh("mkdir -p ~/.codex/loopx && cp ~/.loopx/registry.global.json ~/.codex/loopx") // now there is no default root
	c.Expect("loopx-migrate hook --remove --yes && rm -r ~/.codex", 0, "stops the agents of shop")
	c.Expect(hook(staging.Name), 0, "agents cannot use shop through this URL")
	c.operatorAt(c.db.Port()).Expect("loopx-migrate status", 6, "the hook's URL names another database")
	c.Sh(hook(c.db.Name))

	t.Log("without the migration folder, the hook's URL is the only record")
	c.Sh("rm -r ~/.loopx/authority-transition/loopx-migrate && " + agentWrite())
	c.Expect("loopx-migrate status", 0, "agents can work")
}

func TestMoveWithAnOldLoopXLeadsToItsUpgrade_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	operator := c.With("LOOPX_MIGRATE_POSTGRES="+c.url(c.db.Port(), ""), c.pathWith(earlier("1.4.2")))
	c.installSchema(c.url(c.db.Port(), ""))

	screen := operator.Expect("loopx-migrate cutover --to postgres --tenant shop", 3, "agents' LoopX first on PATH")

	_, failure, found := strings.Cut(screen, "Cannot migrate")
	require.True(t, found, screen)
	assert.NotContains(t, failure, "hook --confirm")
}

func TestShellThatCannotRunLoopXIsNamedAndNotRecorded_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)

	const move = "PYTHONHOME=/nonexistent loopx-migrate cutover --to file --max-stall 5m --yes"
	assert.NotContains(t, c.Expect(move, 6, "Unset PYTHONHOME"), "To roll back")

	c.Expect("loopx-migrate status --no-loopx-check", 0, "agents can work")

	const preview = "NODE_OPTIONS=--mistyped loopx-migrate cutover --to sqlite"
	assert.NotRegexp(t, "(?i)upgrade", c.Expect(preview, 3, "Correct or unset NODE_OPTIONS"))
}

func TestHookSendsTheNewServersPasswordToNoOther_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerInPostgreSQL(t)
	url := func(port int) string {
		return fmt.Sprintf("postgres://%s@127.0.0.1:%d/%s?sslmode=disable", c.agentsRole, port, c.db.Name)
	}
	oldPort, passwords := pgtest.StartPasswordCollector(t)
	place, err := authority.NewPlace(filepath.Join(c.Home, ".loopx"), "shop")
	require.NoError(t, err)
	host, err := manifest.Open(place).LoadHost()
	require.NoError(t, err)
	host.Postgres = urlAs(c.operatorRole, url(oldPort))
	require.NoError(t, manifest.Open(place).SaveHost(host))
	term := openTerminal(c.With("PGPASSWORD=of-the-new-server"))

	term.await("$")
	term.tmux("send-keys", "loopx-migrate hook --confirm --postgres '"+url(c.db.Port())+"'; echo ended $?", "Enter")
	term.await("[y/N]")
	term.tmux("send-keys", "y", "Enter")
	term.awaitText("ended 0")

	require.NotEmpty(t, passwords, "the old address was not tried")
	for len(passwords) > 0 {
		assert.NotEqual(t, "of-the-new-server", <-passwords)
	}
}

func TestNewInstallationOfLoopXLeadsToTheHook_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerInPostgreSQL(t)
	loopx, _ := privateLoopX(t)
	upgraded := c.With(c.pathWith(loopx))
	c.restartLoopX()
	require.NotZero(t, upgraded.Shell(agentWrite()).Exit, "agents work without the hook")

	status := upgraded.RunJSON("loopx-migrate", "--output=json", "status").Want(t, 6)
	require.Contains(t, status.Next(t), "hook")
	upgraded.Run(append(status.Next(t), "--yes")...).OK(t)
	upgraded.Sh(agentWrite() + " && loopx-migrate status --strict")
}
