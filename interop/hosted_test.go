//go:build interop

package interop

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture/released"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
)

// customer has one LoopX of their own, one Goal, and a rented database with one role, a password and TLS.
type customer struct {
	t             *testing.T
	db            *pgtest.Database
	role, ca      string
	home, project string
	program       string
	// bare is all that cron gives a command.
	bare []string
}

const rentedPassword = `s3:c\ret`

func newCustomer(t *testing.T) *customer {
	t.Helper()
	cluster := pgtest.Own(t)
	c := &customer{t: t, ca: cluster.UseTLS(t, false), home: publicDir(t)}
	c.db = cluster.Database(t)
	c.role, c.project = c.db.Role(t, "team"), filepath.Join(c.home, "shop")
	c.db.Exec(t, "ALTER DATABASE "+c.db.Name+" OWNER TO "+c.role, "ALTER ROLE "+c.role+" PASSWORD '"+rentedPassword+"'")
	loopx, _ := privateLoopX(t)
	c.program = filepath.Join(filepath.Dir(loopx), "loopx-migrate")
	must(t, os.Symlink(program(t, built), c.program))
	must(t, os.Mkdir(c.project, 0o700))
	c.bare = []string{"HOME=" + c.home, "TMPDIR=" + c.home, "PATH=" + filepath.Dir(loopx) + ":" + os.Getenv("PATH")}
	for _, name := range []string{runMark, "LOOPX_USAGE_PING", "LOOPX_EFFECT_RUNTIME_IDLE_MS", "NODE_COMPILE_CACHE", "LOOPX_MIGRATE_SHARED_PIDS"} {
		c.bare = append(c.bare, name+"="+os.Getenv(name))
	}
	c.works(nil, "git init -q && loopx bootstrap --goal-id shop --objective Ship && "+agentWrite())
	return c
}

var todos atomic.Int64

func agentWrite() string {
	return fmt.Sprintf("loopx todo add --goal-id shop --role agent --text 'Order %d'", todos.Add(1))
}

// url is the provider's connection string.
func (c *customer) url(port int, query string) string {
	return fmt.Sprintf("postgres://%s:s3%%3Ac%%5Cret@127.0.0.1:%d/%s%s", c.role, port, c.db.Name, query)
}

// try runs a shell command in the project. Its output goes to a file, since LoopX leaves processes behind.
func (c *customer) try(env []string, script string) (text string, exit int) {
	c.t.Helper()
	out, err := os.CreateTemp(c.home, "out")
	must(c.t, err)
	defer out.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", script)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = c.project, slices.Concat(c.bare, env), out, out
	_ = cmd.Run() // the exit status tells
	written, err := os.ReadFile(out.Name())
	must(c.t, err)
	return strings.Join(strings.Fields(string(written)), " "), cmd.ProcessState.ExitCode()
}

func (c *customer) works(env []string, script string) string {
	c.t.Helper()
	text, exit := c.try(env, script)
	if exit != 0 {
		c.t.Fatalf("%s ended with %d: %s", script, exit, text)
	}
	return text
}

func (c *customer) fails(env []string, script string, words ...string) {
	c.t.Helper()
	text, exit := c.try(env, script)
	if exit == 0 || slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) }) {
		c.t.Errorf("%s %s ended with %d, want a failure with %q: %s", env, script, exit, words, text)
	}
}

func (c *customer) setPassword(password string) {
	c.t.Helper()
	must(c.t, os.WriteFile(filepath.Join(c.home, ".pgpass"), []byte("*:*:*:*:"+strings.NewReplacer(`\`, `\\`, ":", `\:`).Replace(password)+"\n"), 0o600))
}

func (c *customer) cutConnections() {
	c.t.Helper()
	c.db.Exec(c.t, "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = '"+c.role+"'")
}

// restartLoopX ends LoopX's background process, so that the hook's next gateway reads its settings.
func (c *customer) restartLoopX() {
	c.t.Helper()
	plainUser{computer: computer{t: c.t, home: c.home}, program: c.program}.endBackgroundProcesses()
}

const scriptedCutover = "loopx-migrate cutover --to postgres --tenant shop --max-stall 5m --yes " +
	"--accept needs_service_runtime --accept rehearsal_missing --reason test"

// The guide's first recipe, in a terminal. TLS is required through libpq's variables and a relative path, which
// the hook's gateway does not get.
func TestInteropPostgreSQLInOneCommand(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	ca, err := filepath.Rel(c.project, c.ca)
	must(t, err)
	env := []string{"LOOPX_MIGRATE_POSTGRES=" + c.url(c.db.Port(), ""), "PGSSLMODE=verify-full", "PGSSLROOTCERT=" + ca}
	pgpass, line := filepath.Join(c.home, ".pgpass"), fmt.Sprintf("127.0.0.1:%d:%s:%s:", c.db.Port(), c.db.Name, c.role)
	c.fails(env, scriptedCutover, "pg install", "hook --confirm", line+"PASSWORD")
	if _, err := os.Stat(pgpass); err == nil || c.db.Text(t, "SELECT to_regnamespace('loopx_control_plane')::text") != "" {
		t.Fatal("--yes has installed something")
	}

	command, _, _ := strings.Cut(strings.TrimPrefix(firstBlock(t, "docs/postgresql.md", "console", "cutover"), "$ "), "\n")
	term := openTerminal(t, c.project, slices.Concat(c.bare, env))
	for _, turn := range [][2]string{{"$", command + " --max-stall 5m"}, {"[Enter: default]", ""}, {"pg install now? [y/N]", "y"},
		{"copy first? [y/N]", "n"}, {"Accept this hold? [y/N]", "y"}, {"Install the hook now? [y/N]", "y"}, {"Migrate now? [y/N]", "y"}} {
		term.await(turn[0])
		term.tmux("send-keys", turn[1], "Enter")
	}
	term.awaitText("To roll back")
	if screen := term.await("$"); strings.Contains(screen, "s3:c") || strings.Contains(screen, "s3%") || !strings.Contains(screen, "Migrated shop to PostgreSQL") {
		t.Fatal(screen)
	}
	c.works(nil, agentWrite())
	c.works(nil, "loopx-migrate status")
	if text, _ := c.try(nil, "grep -rlF 's3' .loopx ~/.loopx/authority-transition/*/*/host.json ~/.local/state/loopx-migrate/plain/gateway.json | xargs -r grep -E 's3(:|%3A)c'"); text != "" {
		t.Errorf("the password was recorded: %s", text)
	}

	c.db.Exec(t, "ALTER ROLE "+c.role+" PASSWORD 'second'")
	c.cutConnections()
	c.fails(nil, agentWrite(), ".pgpass")
	c.setPassword("second")
	c.works(nil, agentWrite())

	c.db.Restart(t, "ssl = off")
	c.fails(nil, agentWrite(), "does not offer TLS")
	c.db.Restart(t, "ssl = on")
	c.works(nil, "loopx-migrate rollback --yes")
	if listed := c.works(nil, "loopx --format json todo list --goal-id shop | grep -o '\"Order [0-9]*' | sort -u | wc -l"); listed != "3" {
		t.Errorf("after the rollback LoopX lists %s Todos, want 3", listed)
	}
}

func TestLongHookRefusesWhatExecRefuses(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	c.setPassword(rentedPassword)
	url := strings.Replace(c.url(c.db.Port(), ""), ":s3%3Ac%5Cret", "", 1)
	c.works([]string{"LOOPX_MIGRATE_POSTGRES=" + url}, "loopx-migrate pg install --yes && "+scriptedCutover)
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
		c.works(env, "loopx-migrate hook --yes --postgres "+url)
		c.restartLoopX()
		if row.cause == "" {
			c.works(env, "loopx-migrate exec -- "+list)
			c.works(nil, list)
			continue
		}
		c.fails(env, "loopx-migrate exec -- "+list, row.cause)
		c.fails(nil, list, row.cause)
	}
}

// Release 0.5.0 recorded a URL without libpq's variables.
func TestLongStatusNamesAWeakerRecord(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	c.setPassword(rentedPassword)
	env := []string{"LOOPX_MIGRATE_POSTGRES=" + c.url(c.db.Port(), ""), "PGSSLMODE=verify-full", "PGSSLROOTCERT=" + c.ca}
	old := released.Program(t, "dedd2185", "loopx-migrate")
	c.works(env, strings.ReplaceAll("loopx-migrate pg install --yes && "+scriptedCutover, "loopx-migrate", old))
	c.works(env, "loopx-migrate hook --yes")
	c.works(nil, agentWrite())
	_, advice, warned := strings.Cut(c.works(env, "loopx-migrate status"), "weaker than")
	_, stronger, _ := strings.Cut(advice, "--postgres ")
	if !warned {
		t.Fatal("status does not warn")
	}
	c.works(env, "loopx-migrate hook --yes --postgres "+strings.Fields(stronger)[0])
	if text := c.works(env, "loopx-migrate status"); strings.Contains(text, "weaker") {
		t.Errorf("the advice did not help: %s", text)
	}
	c.restartLoopX()
	c.db.Restart(t, "ssl = off")
	c.fails(nil, agentWrite(), "does not offer TLS")
}

// An agent that keeps polling keeps the gateway alive, so only a new connection can bring the new password.
func TestLongAPasswordIsRotatedWhileAgentsPoll(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	c.setPassword(rentedPassword)
	c.works([]string{"LOOPX_MIGRATE_POSTGRES=" + c.verified(c.db.Port())}, "loopx-migrate pg install --yes && loopx-migrate hook --yes && "+scriptedCutover)
	c.works(nil, agentWrite())
	const listGateways = `for p in /proc/[0-9]*; do tr '\0' ' ' <$p/cmdline | grep -q "^$PROGRAM .*exec-gateway" && echo $p; done 2>/dev/null; true`
	gateways := c.works([]string{"PROGRAM=" + c.program}, listGateways)

	var rotated, stopped atomic.Bool
	var failedBefore, passedAfter, failedAfter atomic.Int64
	var agents sync.WaitGroup
	for range 2 {
		agents.Go(func() {
			for !stopped.Load() {
				after := rotated.Load()
				switch _, exit := c.try(nil, "loopx todo list --goal-id shop"); {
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
	c.db.Exec(t, "ALTER ROLE "+c.role+" PASSWORD 'second'")
	c.cutConnections()
	awaitThat(t, "the old password is refused", func() bool { return failedBefore.Load() >= 4 })
	c.setPassword("second")
	rotated.Store(true)
	awaitThat(t, "the agents have polled again", func() bool { return passedAfter.Load()+failedAfter.Load() >= 4 })
	if now := c.works([]string{"PROGRAM=" + c.program}, listGateways); failedAfter.Load() > 0 || gateways == "" || now != gateways {
		t.Errorf("%d commands failed with the new password; the gateway was %q and is %q", failedAfter.Load(), gateways, now)
	}
}

func TestLongRehearsalOnAnEmptyDatabaseNamesPgInstall(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	c.setPassword(rentedPassword)
	url := " '" + strings.Replace(c.verified(c.db.Port()), ":s3%3Ac%5Cret", "", 1) + "'"
	rehearse := "loopx-migrate rehearse --loopx none --operations 10 --arms postgresql --server" + url
	c.fails(nil, rehearse, "pg install")
	c.works(nil, "loopx-migrate pg install --yes --postgres"+url+" && "+rehearse)
}

func TestLongTheHooksPasswordIsTriedAndItsOwn(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	env := []string{"LOOPX_MIGRATE_POSTGRES=" + strings.Replace(c.verified(c.db.Port()), fmt.Sprint(":", c.db.Port()), "", 1), fmt.Sprint("PGPORT=", c.db.Port())}
	if text := c.works(env, "loopx-migrate pg install --yes && loopx-migrate hook --yes && "+scriptedCutover); strings.Contains(text, "Agents can ") {
		t.Errorf("the hook has no password, and the move says: %s", text)
	}
	c.fails(nil, agentWrite(), ".pgpass")
	c.fails(env, "loopx-migrate status --all", "hook's password")

	// PGPASSWORD is that of another role than the hook's.
	agents, pgpass := c.db.Role(t, "agents"), filepath.Join(c.home, ".pgpass")
	asAgents := strings.Replace(c.verified(c.db.Port()), c.role+":s3%3Ac%5Cret", agents, 1)
	c.works(env, "loopx-migrate hook --yes --postgres '"+asAgents+"'")
	term := openTerminal(t, c.project, slices.Concat(c.bare, []string{"PGPASSWORD=" + rentedPassword}))
	term.await("$")
	term.tmux("send-keys", "loopx-migrate hook --confirm; echo ended with $?", "Enter")
	term.tmux("send-keys", "y", "Enter")
	term.awaitText("ended with 0")
	if text, err := os.ReadFile(pgpass); err == nil {
		t.Errorf("~/.pgpass has %s", text)
	}

	c.works(env, "loopx-migrate hook --remove --yes")
	term = openTerminal(t, c.project, slices.Concat(c.bare, env))
	for _, turn := range [][2]string{{"$", "loopx-migrate hook --confirm"}, {"hook now? [y/N]", "y"}, {"password now? [y/N]", "y"}} {
		term.await(turn[0])
		term.tmux("send-keys", turn[1], "Enter")
	}
	term.awaitText("can connect")
	c.restartLoopX()
	c.works(nil, agentWrite())
	c.works(env, "loopx-migrate status --all")
}

// People set a project up before they think of its backup.
func TestLongRestoreBesideAServerAfterBootstrap(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	c.setPassword(rentedPassword)
	env := []string{"LOOPX_MIGRATE_POSTGRES=" + c.verified(c.db.Port())}
	c.works(env, "echo '- Tests first.' >> .loopx/goals/shop/ACTIVE_GOAL_STATE.md && loopx-migrate pg install --yes && "+scriptedCutover+
		" && loopx-migrate export --to backup:../shop.tar.gz --yes")
	const onLaptop = "mkdir -p ../laptop/shop && cd ../laptop/shop && export HOME=$(dirname $PWD) && "
	const restore = "loopx-migrate restore ../../shop.tar.gz --take backup --yes"
	c.works(env, onLaptop+"git init -q && loopx bootstrap --goal-id shop --objective Other")
	c.fails(env, onLaptop+restore, "is open in PostgreSQL", "adopt --to")
	c.works(env, onLaptop+"loopx-migrate adopt --to postgres --tenant shop --yes && "+restore)
	if text := c.works(env, onLaptop+"cat .loopx/goals/shop/ACTIVE_GOAL_STATE.md && loopx-migrate exec -- loopx todo list --goal-id shop"); !strings.Contains(text, "Tests first.") ||
		!strings.Contains(text, "Order ") {
		t.Errorf("the laptop has %s", text)
	}
}

// The hook's password is stored before the result says whether agents can work.
func TestLongASecondHostJoinsInATerminal(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	env := []string{"LOOPX_MIGRATE_POSTGRES=" + c.url(c.db.Port(), "")}
	c.works(env, "loopx-migrate pg install --yes && "+scriptedCutover)
	c.restartLoopX()
	c.works(nil, "rm -r .loopx ~/.loopx && loopx bootstrap --goal-id shop --objective Ship")
	term := openTerminal(t, c.project, slices.Concat(c.bare, env))
	for _, turn := range [][2]string{{"$", "loopx-migrate adopt --to postgres --tenant shop --confirm"},
		{"adopt now? [y/N]", "y"}, {"Install the hook now? [y/N]", "y"}} {
		term.await(turn[0])
		term.tmux("send-keys", turn[1], "Enter")
	}
	term.awaitText("has joined")
	if screen := term.await("$"); strings.Contains(screen, "cannot work") || !strings.Contains(screen, "Plain loopx reaches") {
		t.Errorf("the result does not say that agents can work:\n%s", screen)
	}
	c.works(nil, agentWrite())
}
