//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

const postgresPage = "docs/postgresql.md"

// quoteManual returns a block of the page on PostgreSQL as a script, with the customer's server in place of db.example.
func (c *customer) quoteManual(language, containing string) string {
	block := regexp.MustCompile(`(?m)^\$ `).ReplaceAllString(firstBlock(c.T, postgresPage, language, containing), "")
	return "set -e\n" + strings.NewReplacer("--confirm", "--yes", "psql", c.db.Program("psql"),
		"cutover", "cutover --max-stall 5m", "db.example", fmt.Sprint("127.0.0.1:", c.db.Port()),
		"=verify-full", "=verify-full&sslrootcert="+c.ca).Replace(block)
}

var manualsPasswords = strings.NewReplacer(
	"OWNER_PASSWORD", "of-owner", "OPERATOR_PASSWORD", "of-operator", "AGENTS_PASSWORD", "of-agents")

// createManualsRolesAndDatabase runs the SQL with which the page prepares a server.
func (c *customer) createManualsRolesAndDatabase() {
	statements := manualsPasswords.Replace(firstBlock(c.T, postgresPage, "sql", "CREATE ROLE"))
	c.db.Exec(c.T, strings.Split(statements, "\n")...)
}

// addManualsPasswordLine adds the line that the page gives for a database to ~/.pgpass.
func (c *customer) addManualsPasswordLine(database, password string) {
	page, err := os.ReadFile(filepath.Join("..", "..", "..", postgresPage))
	require.NoError(c.T, err)
	line := regexp.MustCompile("`db.example(:[^:]+:" + database + ":[^:]+:)PASSWORD`").FindSubmatch(page)
	require.NotNil(c.T, line, "the page gives no line for the database %s", database)
	c.Sh(fmt.Sprintf("umask 077 && echo '127.0.0.1%s%s' >> ~/.pgpass", line[1], password))
}

func (c *customer) requireHealthyWithoutFailedCheck() {
	c.T.Helper()
	c.Sh("loopx-migrate goals") // first, because status would repeat a failed check
	c.Expect("loopx-migrate status --strict", 0, "agents can work")
	assert.NotContains(c.T, c.Sh("loopx-migrate --output=json manifest show"), "loopx_check_failed")
}

func TestInteropCheckReadsWithTheLoginOfStatus(t *testing.T) {
	t.Parallel()
	s := newAdministeredServer(t)

	s.cron.Expect("loopx-migrate status --check-loopx", 0, "Checked with LoopX")
	s.cron.Expect("loopx-migrate status --check-loopx"+s.as(s.operatorRole), 7, "the role "+s.operatorRole)

	s.requireHealthyWithoutFailedCheck()
}

// Each role has its own password, and each process has only the variables that the pages give it.
func TestManualWithThreeRolesFromSetUpToDrop_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerWithoutRoles(t)
	c.createManualsRolesAndDatabase()
	operatorOf := func(database string) clitest.Host {
		const url = "postgres://operator:of-operator@127.0.0.1:%d/%s?sslmode=verify-full&sslrootcert=%s"
		return c.With("LOOPX_MIGRATE_POSTGRES=" + fmt.Sprintf(url, c.db.Port(), database, c.ca))
	}
	operator := operatorOf("loopx")
	const asOwner = "PGPASSWORD=of-owner"

	t.Log("set up, rehearse, migrate by script, and write")
	c.addManualsPasswordLine("loopx", "of-agents")
	exports := manualsPasswords.Replace(c.quoteManual("sh", "export LOOPX_MIGRATE_POSTGRES"))
	c.Sh(exports + "\n" + c.quoteManual("console", "--runtime-role"))
	operator.Sh(c.quoteManual("sh", "rehearse"))
	c.Sh("loopx todo add --goal-id shop --role agent --text 'Written to the server'")

	t.Log("read without the operator's URL")
	for _, command := range []string{"", "status", "status --check-loopx", "status --all --check-loopx", "goals",
		"manifest show", "manifest verify", "manifest export", "report --to ~/report",
		"export --to archive:$HOME/shop.jsonl --yes", "project", "rehearse --arms sqlite --operations 6 --loopx none",
	} {
		c.Sh("loopx-migrate " + command)
	}
	c.Expect("loopx-migrate read --todo-id todo_0001", 3, "candidate_missing") // only an import makes its copy
	c.requireHealthyWithoutFailedCheck()

	t.Log("back up, and restore elsewhere")
	job := installRecipe(t, c.Home, filepath.Join(filepath.Dir(c.program), "loopx"))
	cron := cronHost(t, c.Home)
	assert.Empty(t, cron.Sh(job), "cron would mail this")
	laptop := c.Host
	laptop.Home = publicDir(t)
	laptop.Sh("git init -q ~/shop && cd ~/shop && loopx-migrate restore " + c.Home + "/drive/loopx/*.tar.gz " +
		"--accept goal_in_server:acme --reason drill --yes")
	laptop.Expect("cd ~/shop && loopx todo list --goal-id shop", 0, "Written to the server")

	t.Log("change the address")
	c.db.Exec(t, "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE datname = 'loopx'",
		"ALTER DATABASE loopx RENAME TO agents")
	cron.Expect(job, 1, "The strict check has failed")
	c.addManualsPasswordLine("agents", "of-agents")
	operator.Sh(c.quoteManual("console", "adopt --all"))
	operator = operatorOf("agents")
	c.Sh(agentWrite())
	assert.Empty(t, cron.Sh(job), "cron would mail this")

	t.Log("leave, and drop the database")
	operator.Sh(c.quoteManual("console", "prune"))
	assert.Empty(t, cron.Sh(job), "cron would mail this")
	renamed := strings.NewReplacer("/loopx?", "/agents?", "DATABASE loopx", "DATABASE agents")
	dropped := operator.With(asOwner).Sh(renamed.Replace(c.quoteManual("console", "DROP DATABASE")))
	assert.NotContains(t, dropped, "stops the agents")
	c.Sh("rm ~/.pgpass && " + agentWrite())
	assert.Empty(t, cron.Sh(job), "cron would mail this")
	c.Expect("loopx todo list --goal-id shop", 0, "Written to the server")
}

func TestInteropHookAnswersItsHoldAndNamesTheGoalsThatNeedIt(t *testing.T) {
	t.Parallel()
	c := newCustomerWithOneRole(t)
	operator := c.With("LOOPX_MIGRATE_POSTGRES=" + c.url(c.db.Port(), ""))
	move := strings.Replace(scriptedCutover, "--accept needs_service_runtime", "", 1)
	pointHookAt := func(role string, db *pgtest.Database) {
		c.Sh(fmt.Sprintf("loopx-migrate hook --yes --postgres postgres://%s@127.0.0.1:%d/%s", role, db.Port(), db.Name))
	}
	operator.Sh("loopx-migrate pg install --yes && loopx-migrate hook --yes")
	held := operator.Expect(move, 3, "the installed hook cannot use", "the hook's password into ~/.pgpass")
	assert.NotContains(t, held, "install the hook")
	c.setPassword(rentedPassword)
	copied, drop := c.db.Copy(t)
	t.Cleanup(drop)
	pointHookAt(c.agentsRole, copied)
	operator.Expect(move, 3, "the installed hook cannot use", "hook --postgres URL")
	bound := c.db.Role(t, "bound")
	c.Sh("echo '*:*:*:" + bound + ":" + c.db.Password() + "' >> ~/.pgpass")
	operator.Sh("loopx-migrate pg install --yes --runtime-role " + bound + " --bind " + bound + "=other")
	pointHookAt(bound, c.db)
	operator.Expect(move, 3, "bound to other tenants")

	pointHookAt(c.agentsRole, c.db)
	operator.Sh(strings.Replace(scriptedCutover, "--yes", "--owner ana", 1)) // an older script accepts the hold
	assert.NotContains(t, operator.Sh(move), "needs_service_runtime")

	c.setPassword("stale")
	c.cutConnections()
	stale := operator.Expect("loopx-migrate status", 6, "hook's password is missing or wrong for the role "+c.agentsRole)
	assert.NotContains(t, stale, "LOOPX_MIGRATE_POSTGRES")

	c.Expect("loopx-migrate hook --remove --yes", 0, "stops the agents of shop")
	operator.Expect("loopx-migrate status", 0, "shop only through loopx-migrate exec")
	operator.Expect("loopx-migrate status --all --strict", 0, "but on 1 only through loopx-migrate exec")
}
