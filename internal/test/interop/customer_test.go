//go:build interop && linux

package interop

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// customer has one LoopX of their own, one Goal, and a rented database with TLS and the manual's three roles. Only the
// agents' password is in ~/.pgpass.
type customer struct {
	clitest.Host // with only the variables that cron gives a command
	db           *pgtest.Database
	ca, program  string

	ownerRole, operatorRole, agentsRole string
}

const (
	ownersPassword = "only-for-the-owner"
	rentedPassword = `s3:c\ret` // the operator's, or that of the only role
	agentsPassword = "only-for-agents"
)

func newCustomer(t testing.TB) *customer {
	t.Helper()
	c := newCustomerWithoutRoles(t)
	c.addThreeRoles()
	return c
}

func newCustomerOf(t testing.TB, db *pgtest.Database) *customer {
	t.Helper()
	c := newProjectBeside(t, db)
	c.addThreeRoles()
	return c
}

// newCustomerWithOneRole has no ~/.pgpass yet.
func newCustomerWithOneRole(t testing.TB) *customer {
	t.Helper()
	c := newCustomerWithoutRoles(t)
	role := addRole(t, c.db, "team", rentedPassword)
	c.ownerRole, c.operatorRole, c.agentsRole = role, role, role
	c.db.Exec(t, "ALTER DATABASE "+c.db.Name+" OWNER TO "+role)
	return c
}

func newCustomerWithoutRoles(t testing.TB) *customer {
	t.Helper()
	cluster := pgtest.Own(t)
	ca := cluster.UseTLS(t, false)
	c := newProjectBeside(t, cluster.Database(t))
	c.ca = ca
	return c
}

func newProjectBeside(t testing.TB, db *pgtest.Database) *customer {
	t.Helper()
	c := &customer{Host: clitest.Host{T: t, Home: publicDir(t), Bare: true, Timeout: patience}, db: db}
	c.Dir = filepath.Join(c.Home, "shop")
	loopx, _ := privateLoopX(t)
	c.program = filepath.Join(filepath.Dir(loopx), "loopx-migrate")
	clitest.Must(t, os.Symlink(program(t, built), c.program))
	clitest.Must(t, os.Mkdir(c.Dir, 0o700))
	c.Env = []string{"TMPDIR=" + c.Home, "PATH=" + filepath.Dir(loopx) + ":" + os.Getenv("PATH")}
	for _, name := range []string{
		runMark, "LOOPX_USAGE_PING", "LOOPX_EFFECT_RUNTIME_IDLE_MS", "NODE_COMPILE_CACHE", "LOOPX_MIGRATE_SHARED_PIDS",
	} {
		c.Env = append(c.Env, name+"="+os.Getenv(name))
	}
	c.Sh("git init -q && loopx bootstrap --goal-id shop --objective Ship && " + agentWrite())
	return c
}

func addRole(t testing.TB, db *pgtest.Database, label, password string) string {
	t.Helper()
	role := db.Role(t, label)
	db.Exec(t, "ALTER ROLE "+role+" PASSWORD '"+password+"'")
	return role
}

func (c *customer) addThreeRoles() {
	c.T.Helper()
	c.ownerRole = addRole(c.T, c.db, "owner", ownersPassword)
	c.operatorRole = addRole(c.T, c.db, "operator", rentedPassword)
	c.agentsRole = addRole(c.T, c.db, "agents", agentsPassword)
	c.db.Exec(c.T, "ALTER DATABASE "+c.db.Name+" OWNER TO "+c.ownerRole)
	c.setPassword(agentsPassword)
}

func (c *customer) passwordOf(role string) string {
	switch role {
	case c.operatorRole:
		return rentedPassword
	case c.agentsRole:
		return agentsPassword
	}
	return ownersPassword
}

// setPassword makes the agents' line the only one in ~/.pgpass.
func (c *customer) setPassword(password string) {
	c.T.Helper()
	line := "127.0.0.1:*:*:" + c.agentsRole + ":" + strings.NewReplacer(`\`, `\\`, ":", `\:`).Replace(password) + "\n"
	clitest.Must(c.T, os.WriteFile(filepath.Join(c.Home, ".pgpass"), []byte(line), 0o600))
}

// url is the operator's connection string, with its password.
func (c *customer) url(port int, query string) string {
	return fmt.Sprintf("postgres://%s:s3%%3Ac%%5Cret@127.0.0.1:%d/%s%s", c.operatorRole, port, c.db.Name, query)
}

var loginInURL = regexp.MustCompile(`://[^@]*@`)

// urlAs returns a URL with another role and no password, as a command line takes it.
func urlAs(role, address string) string {
	return loginInURL.ReplaceAllLiteralString(address, "://"+role+"@")
}

// shellOf returns a shell that has an address with a role and its password.
func (c *customer) shellOf(role, address string) clitest.Host {
	return c.With("LOOPX_MIGRATE_POSTGRES=" + urlAs(url.UserPassword(role, c.passwordOf(role)).String(), address))
}

func (c *customer) operatorAt(port int) clitest.Host {
	return c.shellOf(c.operatorRole, c.url(port, ""))
}

func (c *customer) ownerAt(port int) clitest.Host { return c.shellOf(c.ownerRole, c.url(port, "")) }

// withPasswordOf returns a shell with a role's password and no URL. Its commands use a typed or the recorded one.
func (c *customer) withPasswordOf(role string) clitest.Host {
	return c.With("PGPASSWORD=" + c.passwordOf(role))
}

// installSchema has the owner prepare the database at an address.
func (c *customer) installSchema(address string, flags ...string) {
	c.T.Helper()
	if c.agentsRole != c.operatorRole {
		flags = append([]string{"--runtime-role", c.agentsRole, "--operator-role", c.operatorRole}, flags...)
	}
	c.shellOf(c.ownerRole, address).Sh("loopx-migrate pg install --yes " + strings.Join(flags, " "))
}

// hookCommand gives the hook the agents' login at an address.
func (c *customer) hookCommand(address string) string {
	return "loopx-migrate hook --yes --postgres '" + urlAs(c.agentsRole, address) + "'"
}

// setUpServer runs the manual's commands up to the cutover, and returns the operator's shell.
func (c *customer) setUpServer(address string, installFlags ...string) clitest.Host {
	c.T.Helper()
	c.installSchema(address, installFlags...)
	operator := c.shellOf(c.operatorRole, address)
	operator.Sh(c.hookCommand(address))
	return operator
}

const scriptedCutover = "loopx-migrate cutover --to postgres --tenant shop --max-stall 5m --yes " +
	"--accept needs_service_runtime --accept rehearsal_missing --reason test"

// startService runs the manual's command, in a shell without a URL or a password.
func (c *customer) startService() *clitest.Process {
	c.T.Helper()
	service := user{c.Host}.startService(c.program, "127.0.0.1:0")
	user{c.Host}.address()
	return service
}

// newHost returns another machine with an empty project. It shares only the installation of LoopX.
func (c *customer) newHost(name string) clitest.Host {
	c.T.Helper()
	h := c.Host
	h.Home = publicDir(c.T)
	h.Dir = filepath.Join(h.Home, "shop")
	clitest.Must(c.T, os.Mkdir(h.Dir, 0o700))
	h = h.With("TMPDIR="+h.Home, "LOOPX_MIGRATE_HOST_ID="+name)
	h.Sh("git init -q")
	return h
}

// joinHost invites a new host to the running service, and returns it once it has joined and installed the hook.
func (c *customer) joinHost(name string) clitest.Host {
	c.T.Helper()
	h := c.newHost(name)
	c.Sh("loopx-migrate invite " + name + " --address " + user{c.Host}.address() + " >" + h.Home + "/invitation")
	h.Sh(joins + " && loopx-migrate hook --yes")
	return h
}

var todos atomic.Int64

func agentWrite() string {
	return fmt.Sprintf("loopx todo add --goal-id shop --role agent --text 'Order %d'", todos.Add(1))
}

func (c *customer) wantFailure(env []string, script string, words ...string) {
	c.T.Helper()
	r := c.With(env...).Shell(script)
	isMissing := func(word string) bool { return !strings.Contains(r.Unwrapped(), word) }
	if r.Exit == 0 || slices.ContainsFunc(words, isMissing) {
		c.T.Errorf("with %q, want a failure that says %q\n%s", env, words, r)
	}
}

func (c *customer) cutConnections() {
	c.T.Helper()
	const terminate = "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename IN ('%s', '%s')"
	c.db.Exec(c.T, fmt.Sprintf(terminate, c.operatorRole, c.agentsRole))
}

// restartLoopX ends LoopX's background process, so that the hook's next gateway reads its settings.
func (c *customer) restartLoopX() {
	c.T.Helper()
	plainUser{user: user{c.Host}, program: c.program}.endBackgroundProcesses()
}
