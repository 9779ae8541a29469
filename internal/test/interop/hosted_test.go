//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// The guide's first recipe, in a terminal. TLS is required through libpq's variables and a relative path, which
// the hook's gateway does not get.
func TestInteropPostgreSQLInOneCommand(t *testing.T) {
	t.Parallel()
	c := newCustomerWithOneRole(t)
	ca, err := filepath.Rel(c.Dir, c.ca)
	clitest.Must(t, err)
	env := []string{"LOOPX_MIGRATE_POSTGRES=" + c.url(c.db.Port(), ""), "PGSSLMODE=verify-full", "PGSSLROOTCERT=" + ca}
	pgpass := filepath.Join(c.Home, ".pgpass")
	line := fmt.Sprintf("127.0.0.1:%d:%s:%s:", c.db.Port(), c.db.Name, c.agentsRole)
	c.wantFailure(env, scriptedCutover, "pg install", "hook --confirm", line+"PASSWORD")
	if _, err := os.Stat(pgpass); err == nil || c.db.Text(t, "SELECT to_regnamespace('loopx_control_plane')::text") != "" {
		t.Fatal("--yes has installed something")
	}

	dialog := firstBlock(t, postgresPage, "console", "Prepare now?")
	command, _, _ := strings.Cut(strings.TrimPrefix(dialog, "$ "), "\n")
	term := openTerminal(c.With(env...))
	for _, turn := range [][2]string{{"$", command + " --max-stall 5m"}, {"[Enter: default]", ""},
		{"Prepare now? [y/N]", "y"}, {"Migrate now? [y/N]", "y"}} {
		if screen := term.await(turn[0]); strings.Contains(screen, "is not needed here") {
			t.Errorf("the dialog warns of a flag that nobody has typed:\n%s", screen)
		}
		term.tmux("send-keys", turn[1], "Enter")
	}
	term.awaitText("To roll back")
	if screen := term.await("$"); strings.Contains(screen, "s3:c") || strings.Contains(screen, "s3%") || !strings.Contains(screen, "Migrated shop to PostgreSQL") {
		t.Fatal(screen)
	}
	assertDialogIsShort(t, term.await("$"))
	if c.db.Text(t, "SELECT to_regclass('loopx_control_plane.authority_checkpoints')::text") == "" {
		t.Error("the dialog has not installed format v1")
	}
	c.Sh(agentWrite())
	c.Sh("loopx-migrate status")
	if text := c.Shell("grep -rlF 's3' .loopx ~/.loopx/authority-transition/*/*/host.json ~/.local/state/loopx-migrate/plain/gateway.json | xargs -r grep -E 's3(:|%3A)c'").Text; text != "" {
		t.Errorf("the password was recorded: %s", text)
	}

	c.db.Exec(t, "ALTER ROLE "+c.agentsRole+" PASSWORD 'second'")
	c.cutConnections()
	c.wantFailure(nil, agentWrite(), ".pgpass")
	c.setPassword("second")
	c.Sh(agentWrite())

	c.db.Restart(t, "ssl = off")
	c.wantFailure(nil, agentWrite(), "does not offer TLS")
	c.db.Restart(t, "ssl = on")
	c.Sh("loopx-migrate rollback --yes")
	if listed := c.Shell("loopx --format json todo list --goal-id shop | grep -o '\"Order [0-9]*' | sort -u | wc -l").OK(t).Unwrapped(); listed != "3" {
		t.Errorf("after the rollback LoopX lists %s Todos, want 3", listed)
	}
}

// assertDialogIsShort judges the screen between two prompts. It does not count the warnings about the tests' server.
func assertDialogIsShort(t *testing.T, screen string) {
	t.Helper()
	withoutWarnings := regexp.MustCompile(`(?m)^  Warning .*\n(   .*\n)*`).ReplaceAllString(screen, "")
	assert.LessOrEqual(t, strings.Count(withoutWarnings, "\n")-1, 45, "lines of\n%s", screen)
	for _, text := range []string{"does not support", "agents can read it", "do not work", "lost-server.md#prepare"} {
		assert.Equal(t, 1, strings.Count(strings.Join(strings.Fields(screen), " "), text), "%q in\n%s", text, screen)
	}
}

func TestHookRefusesWhatExecRefuses_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	url := urlAs(c.agentsRole, c.url(c.db.Port(), ""))
	c.installSchema(url)
	c.operatorAt(c.db.Port()).Sh(scriptedCutover)
	other, key := pgtest.Certificate(t, "other")
	const list = "loopx todo list --goal-id shop"
	for _, row := range []struct{ ssl, variables, cause string }{
		{"on", "PGSSLMODE=verify-full PGSSLROOTCERT=" + c.ca + " PGCHANNELBINDING=require PGSSLSNI=0", ""},
		{"on", "PGSSLMODE=verify-full", "certificate"},
		{"on", "PGSSLMODE=require PGSSLROOTCERT=" + other, "certificate"},
		{"on", "PGSSLROOTCERT=system", "certificate"},
		{"on", "PGSSLMODE=require PGSSLCERTMODE=require PGSSLCERT=" + other + " PGSSLKEY=" + key, "sslcertmode"},
		{"on", "PGSSLMODE=require PGSSLCERT=" + other + " PGSSLKEY=" + other, "connection string"},
		{"on", "PGSSLNEGOTIATION=direct", "PostgreSQL"}, // the server is too old for it, or lacks a key
		{"on", "PGREQUIREAUTH=none", "require_auth"},
		{"off", "PGSSLMODE=require", "does not offer TLS"},
		{"off", "PGCHANNELBINDING=require", "channel_binding"},
	} {
		if strings.HasPrefix(row.variables, "PGSSLNEG") && c.db.Text(t, "SELECT (current_setting('server_version_num')::int >= 170000)::text") == "true" {
			row.cause = ""
		}
		c.db.Restart(t, "ssl = "+row.ssl)
		env := strings.Fields(row.variables)
		// An installed hook refuses a URL that would stop its agents.
		c.With(env...).Sh("loopx-migrate hook --remove --yes && loopx-migrate hook --yes --postgres " + url)
		c.restartLoopX()
		if row.cause == "" {
			c.With(env...).Sh("loopx-migrate exec --postgres " + url + " -- " + list)
			c.Sh(list)
			continue
		}
		c.wantFailure(env, "loopx-migrate exec --postgres "+url+" -- "+list, row.cause)
		c.wantFailure(nil, list, row.cause)
	}
}

// Release 0.5.0 recorded a URL without libpq's variables.
func TestStatusNamesAWeakerRecord_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerWithOneRole(t) // so that the hook uses the record
	c.setPassword(rentedPassword)
	env := []string{"LOOPX_MIGRATE_POSTGRES=" + c.url(c.db.Port(), ""), "PGSSLMODE=verify-full", "PGSSLROOTCERT=" + c.ca}
	old := released.Program(t, "dedd2185", "loopx-migrate")
	c.With(env...).Sh(strings.ReplaceAll("loopx-migrate pg install --yes && "+scriptedCutover, "loopx-migrate", old))
	c.With(env...).Sh("loopx-migrate hook --yes")
	c.Sh(agentWrite())
	_, advice, warned := strings.Cut(c.With(env...).Shell("loopx-migrate status").OK(t).Unwrapped(), "weaker than")
	_, stronger, _ := strings.Cut(advice, "--postgres ")
	if !warned {
		t.Fatal("status does not warn")
	}
	c.With(env...).Sh("loopx-migrate hook --yes --postgres " + strings.Fields(stronger)[0])
	if text := c.With(env...).Shell("loopx-migrate status").OK(t).Unwrapped(); strings.Contains(text, "weaker") {
		t.Errorf("the advice did not help: %s", text)
	}
	c.restartLoopX()
	c.db.Restart(t, "ssl = off")
	c.wantFailure(nil, agentWrite(), "does not offer TLS")
}

// An agent that keeps polling keeps the gateway alive, so only a new connection can bring the new password.
func TestAPasswordIsRotatedWhileAgentsPoll_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	c.setUpServer(c.verified(c.db.Port())).Sh(scriptedCutover)
	c.Sh(agentWrite())
	const listGateways = `for p in /proc/[0-9]*; do tr '\0' ' ' <$p/cmdline | grep -q "^$PROGRAM .*exec-gateway" && echo $p; done 2>/dev/null; true`
	gateways := c.With("PROGRAM=" + c.program).Shell(listGateways).OK(t).Unwrapped()

	var rotated, stopped atomic.Bool
	var failedBefore, passedAfter, failedAfter atomic.Int64
	var agents sync.WaitGroup
	for range 2 {
		agents.Go(func() {
			for !stopped.Load() {
				after := rotated.Load()
				switch exit := c.Shell("loopx todo list --goal-id shop").Exit; {
				case after && exit == 0:
					passedAfter.Add(1)
				case after:
					failedAfter.Add(1)
				case exit != 0:
					failedBefore.Add(1)
				}
			}
		})
	}
	defer agents.Wait()
	defer stopped.Store(true)
	c.db.Exec(t, "ALTER ROLE "+c.agentsRole+" PASSWORD 'second'")
	c.cutConnections()
	clitest.Await(t, "the old password is refused", func() bool { return failedBefore.Load() >= 4 })
	c.setPassword("second")
	rotated.Store(true)
	clitest.Await(t, "the agents have polled again", func() bool { return passedAfter.Load()+failedAfter.Load() >= 4 })
	if now := c.With("PROGRAM=" + c.program).Shell(listGateways).OK(t).Unwrapped(); failedAfter.Load() > 0 || gateways == "" || now != gateways {
		t.Errorf("%d commands failed with the new password; the gateway was %q and is %q", failedAfter.Load(), gateways, now)
	}
}

func TestRehearsalOnAnEmptyDatabaseNamesPgInstall_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	url := urlAs(c.operatorRole, c.verified(c.db.Port()))
	rehearse := "loopx-migrate rehearse --loopx none --operations 10 --arms postgresql --server '" + url + "'"
	c.wantFailure([]string{"PGPASSWORD=" + rentedPassword}, rehearse, "pg install")
	c.installSchema(url)
	c.withPasswordOf(c.operatorRole).Sh(rehearse)
}

func TestTheHooksPasswordIsTriedAndItsOwn_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerWithOneRole(t)
	env := []string{"LOOPX_MIGRATE_POSTGRES=" + strings.Replace(c.verified(c.db.Port()), fmt.Sprint(":", c.db.Port()), "", 1), fmt.Sprint("PGPORT=", c.db.Port())}
	if text := c.With(env...).Shell("loopx-migrate pg install --yes && loopx-migrate hook --yes && " + scriptedCutover).OK(t).Unwrapped(); strings.Contains(text, "Agents can ") {
		t.Errorf("the hook has no password, and the move says: %s", text)
	}
	c.wantFailure(nil, agentWrite(), ".pgpass")
	c.wantFailure(env, "loopx-migrate status --all", "hook's password")

	// PGPASSWORD is that of another role than the hook's.
	agents, pgpass := c.db.Role(t, "agents"), filepath.Join(c.Home, ".pgpass")
	asAgents := urlAs(agents, c.verified(c.db.Port()))
	c.With(env...).Sh("loopx-migrate hook --yes --postgres '" + asAgents + "'")
	term := openTerminal(c.With("PGPASSWORD=" + rentedPassword))
	term.await("$")
	term.tmux("send-keys", "loopx-migrate hook --confirm; echo ended with $?", "Enter")
	term.tmux("send-keys", "y", "Enter")
	term.awaitText("ended with 0")
	if text, err := os.ReadFile(pgpass); err == nil {
		t.Errorf("~/.pgpass has %s", text)
	}

	c.With(env...).Sh("loopx-migrate hook --remove --yes")
	term = openTerminal(c.With(env...))
	for _, turn := range [][2]string{{"$", "loopx-migrate hook --confirm"}, {"hook now? [y/N]", "y"}, {"password now? [y/N]", "y"}} {
		term.await(turn[0])
		term.tmux("send-keys", turn[1], "Enter")
	}
	term.awaitText("can connect")
	c.restartLoopX()
	c.Sh(agentWrite())
	c.With(env...).Sh("loopx-migrate status --all")
}

// People set a project up before they think of its backup.
func TestRestoreBesideAServerAfterBootstrap_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	c.installSchema(c.verified(c.db.Port()))
	env := []string{"LOOPX_MIGRATE_POSTGRES=" + c.verified(c.db.Port())}
	c.With(env...).Sh("echo '- Tests first.' >> .loopx/goals/shop/ACTIVE_GOAL_STATE.md && " + scriptedCutover +
		" && loopx-migrate export --to backup:../shop.tar.gz --yes")
	const onLaptop = "mkdir -p ../laptop/shop && cd ../laptop/shop && export HOME=$(dirname $PWD) && "
	const restore = "loopx-migrate restore ../../shop.tar.gz --take backup --yes"
	c.With(env...).Sh(onLaptop + "git init -q && loopx bootstrap --goal-id shop --objective Other")
	c.wantFailure(env, onLaptop+restore, "is open in PostgreSQL", "adopt --to")
	c.With(env...).Sh(onLaptop + "loopx-migrate adopt --to postgres --tenant shop --yes && " + restore)
	if text := c.With(env...).Shell(onLaptop + "cat .loopx/goals/shop/ACTIVE_GOAL_STATE.md && loopx-migrate exec -- loopx todo list --goal-id shop").OK(t).Unwrapped(); !strings.Contains(text, "Tests first.") ||
		!strings.Contains(text, "Order ") {
		t.Errorf("the laptop has %s", text)
	}
}

// The hook's password is stored before the result says whether agents can work.
func TestASecondHostJoinsInATerminal_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerWithOneRole(t)
	env := []string{"LOOPX_MIGRATE_POSTGRES=" + c.url(c.db.Port(), "")}
	c.With(env...).Sh("loopx-migrate pg install --yes && " + scriptedCutover)
	c.restartLoopX()
	c.Sh("rm -r .loopx ~/.loopx && loopx bootstrap --goal-id shop --objective Ship")
	term := openTerminal(c.With(env...))
	for _, turn := range [][2]string{{"$", "loopx-migrate adopt --to postgres --tenant shop --confirm"},
		{"Adopt now? [y/N]", "y"}, {"Install the hook now? [y/N]", "y"}} {
		term.await(turn[0])
		term.tmux("send-keys", turn[1], "Enter")
	}
	term.awaitText("has joined")
	if screen := term.await("$"); strings.Contains(screen, "cannot work") || !strings.Contains(screen, "Plain loopx reaches") {
		t.Errorf("the result does not say that agents can work:\n%s", screen)
	}
	c.Sh(agentWrite())
}
