package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

const (
	agentsPassword = "only-for-agents"
	backUp         = "loopx-migrate export --to backup:$HOME --yes"
)

// underCron is the user without any URL or password in the environment.
func (m ServerUser) underCron() ServerUser {
	m.Host = m.With("LOOPX_MIGRATE_POSTGRES=", "PGPASSWORD=", "PGPASSFILE=")
	return m
}

// addAgentsRole creates a runtime role with a password of its own.
func (m ServerUser) addAgentsRole(t *testing.T) string {
	role := m.DB.Role(t, "agents")
	m.DB.Exec(t, "ALTER ROLE "+role+" PASSWORD '"+agentsPassword+"'")
	m.Sh("loopx-migrate pg install --yes --runtime-role " + role)
	return role
}

func (m ServerUser) addPasswordLine(port int, role, password string) {
	m.Sh(fmt.Sprintf("umask 077 && echo '127.0.0.1:%d:*:%s:%s' >> ~/.pgpass", port, role, password))
}

func loopbackURL(role string, port int, database string) string {
	return fmt.Sprintf("postgres://%s@127.0.0.1:%d/%s?sslmode=disable", role, port, database)
}

// connectAgents gives the hook a role of its own at a port, and returns that role.
func (m ServerUser) connectAgents(t *testing.T, port int) string {
	role := m.addAgentsRole(t)
	m.addPasswordLine(port, role, agentsPassword)
	PointHookAt(t, m.Host, loopbackURL(role, port, m.DB.Name))
	return role
}

func TestReadsFallBackToTheHooksLogin_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	agents := m.connectAgents(t, m.DB.Port())
	cron := m.underCron()

	for _, command := range []string{"", "status", "status --all", "goals", "manifest verify", "manifest show",
		"report --to ../report", "export --to archive:../a.jsonl --yes"} {
		got := cron.RunCLI(command)
		assert.Zero(t, got.Exit, "%s", got)
		assert.NotContains(t, got.Unwrapped(), "password", command)
	}
	for _, command := range []string{"project", "read --todo-id todo_0001"} {
		assert.Equal(t, m.RunCLI(command).Exit, cron.RunCLI(command).Exit, command)
	}
	cron.Sh(backUp + " && loopx-migrate verify $HOME")
	cron.With("PGPASSWORD=of-another-server", "PGPASSFILE=/nonexistent").Sh(backUp)

	cron.Expect("loopx-migrate status --details", 0, "agents postgres://"+agents, "backups postgres://"+agents,
		"moves postgres://"+m.role)
	m.Expect("loopx-migrate status --details", 0, "commands postgres://"+m.role, "LOOPX_MIGRATE_POSTGRES")
}

func TestGoAPIReadsWithTheHooksLogin_Slow(t *testing.T) {
	m := NewServerUserInPostgreSQL(t)
	m.connectAgents(t, m.DB.Port())
	t.Setenv("HOME", m.Home)
	goal, err := migrate.Open(migrate.Options{Registry: filepath.Join(m.Dir, ".loopx", "registry.json"), LoopX: "none"})
	require.NoError(t, err)

	status, err := goal.Status(t.Context())
	require.NoError(t, err)
	assert.Equal(t, "yes", status.Health.Answer, status.Health.Summary)
	_, err = goal.Preview(t.Context(), migrate.Request{Command: migrate.Export, Backup: m.Home})
	assert.NoError(t, err)
	_, err = goal.Preview(t.Context(), migrate.Request{Command: migrate.Export, Backup: m.Home, HandOver: true})
	assert.ErrorContains(t, err, "the role "+m.role)

	flow := goal.Flow.Goal()
	stores := hook.User{Home: m.Home}.WithFallback(flow.Stores, login.Read)
	forWriting := flow.Live(storeops.LocateInServer(flow, nil), driver.AccessWrite)
	_, err = storeops.Query(t.Context(), stores, forWriting, authority.History.Load)
	assert.ErrorContains(t, err, "the role "+m.role, "a store was opened for writing with the hook's login")
}

func TestRefusedLoginNamesItsRoleSourceAndRemedy_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	agents := m.connectAgents(t, m.DB.Port())
	wrong := strings.Replace(m.DB.URL(m.role, 0), m.DB.Password(), "wrong", 1)
	cron := m.underCron()

	for _, c := range []struct{ command, source, remedy string }{
		{backUp + " --postgres '" + loopbackURL(m.role, m.DB.Port(), m.DB.Name) + "'",
			"the URL on the command line", "password in PGPASSWORD"},
		{"LOOPX_MIGRATE_POSTGRES='" + wrong + "' loopx-migrate status",
			"the URL in LOOPX_MIGRATE_POSTGRES", "the password in LOOPX_MIGRATE_POSTGRES"},
		{"loopx-migrate rollback --yes", "the Goal's recorded URL", "with its password, into LOOPX_MIGRATE_POSTGRES"},
	} {
		screen := cron.Expect(c.command, 7, "the role "+m.role+" of "+c.source, c.remedy)
		assert.NotContains(t, screen, ".pgpass", "agents could read the operator's password there")
	}

	m.DB.Exec(t, "ALTER ROLE "+agents+" PASSWORD 'rotated'")
	cron.Expect(backUp, 7, "the role "+agents+" of the hook's URL", "into ~/.pgpass")
	cron.Expect("loopx-migrate status", 7, "the role "+agents+" of the hook's URL", "into ~/.pgpass")
}

func TestNoCommandWritesWithTheHooksLogin_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	agents := m.connectAgents(t, m.DB.Port())
	m.DB.Exec(t, "GRANT "+m.role+" TO "+agents) // the server would now let it do anything
	dump := fmt.Sprintf(`%s --data-only '%s' | grep -v 'restrict '`, m.DB.Program("pg_dump"), m.DB.DSN(pgtest.Admin))
	before := m.Sh(dump)
	cron := m.underCron()

	cron.Sh(backUp + " && loopx-migrate status")
	for _, command := range []string{"rollback", "cutover --to sqlite", "freeze --to sqlite", "adopt",
		"export --to backup:$HOME --hand-over"} {
		cron.Expect("loopx-migrate "+command+" --yes", 7, "the role "+m.role)
	}

	assert.Equal(t, before, m.Sh(dump))
}

func TestFallbackDoesNotReadAnotherDatabase_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	other := NewServerUserInPostgreSQL(t) // it has a Goal of the same name and tenant
	m.addPasswordLine(m.DB.Port(), other.role, other.DB.Password())
	PointHookAt(t, m.Host, other.address(other.DB))

	m.underCron().Expect(backUp, 7, "the role "+m.role+" of the Goal's recorded URL")
}

func TestFallbackToARoleOfAnotherTenantReportsNoLoss_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	m.Sh("loopx-migrate pg install --yes --bind " + m.connectAgents(t, m.DB.Port()) + "=other")

	m.underCron().Expect("loopx-migrate status", 7, "the role "+m.role+" of the Goal's recorded URL")
}

func TestFallbackSendsNoPasswordToAnotherAddress_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	agents := m.connectAgents(t, m.DB.Port())
	port, passwords := pgtest.StartPasswordCollector(t)
	PointHookAt(t, m.Host, loopbackURL(agents, port, m.DB.Name))
	cron := m.underCron().With("PGPASSWORD=meant-for-the-recorded-address")

	cron.Expect(backUp, 7, "the role "+m.role)
	cron.Shell(strings.TrimSuffix(giveUpAcme, " --yes")) // its guard looks for the database at the hook's address

	require.NotEmpty(t, passwords, "the hook's address was not tried")
	for len(passwords) > 0 {
		assert.Empty(t, <-passwords)
	}
}

func TestServerThatWasGivenUpIsMonitored_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	m.Host = NewManyGoals(t, 1).Host // it passes the strict check
	m.Sh("loopx-migrate cutover --to sqlite --writers-stopped --handoff-mode soft_claim --max-stall 5m --yes")
	var isGone, isSlow atomic.Bool
	var waits atomic.Int64
	network := pgtest.Network{OnConnect: func() *pgproto3.ErrorResponse {
		if isGone.Load() {
			return &pgproto3.ErrorResponse{Severity: "FATAL", Code: "3D000"}
		}
		if isSlow.Load() {
			waits.Add(1)
			time.Sleep(1500 * time.Millisecond)
		}
		return nil
	}}
	port := network.Start(t, m.DB.Cluster)
	m.Host = m.With("LOOPX_MIGRATE_POSTGRES="+m.DB.URL(m.role, port), "LOOPX_MIGRATE_TENANT=acme")
	agents := m.connectAgents(t, port)
	m.Sh("loopx-migrate cutover --to postgres" + waiveAndMove)
	isGone.Store(true)
	m.Sh(giveUpAcme)
	isGone.Store(false)
	const secondCopy = "A second copy of the Goal is open"

	m.underCron().Expect("loopx-migrate status", 6, secondCopy, "commits only in the server", "operator's URL")

	isSlow.Store(true)
	m.Expect("loopx-migrate status --strict", 6, secondCopy)
	asMonitor := m.With("LOOPX_MIGRATE_POSTGRES=" + m.DB.URL(pgtest.Admin, port))
	trips := network.Trips.Load() - network.Connections.Load()
	asMonitor.Sh(backUp)
	asMonitor.Expect("loopx-migrate status", 0, "was not checked")
	assert.LessOrEqual(t, network.Trips.Load()-network.Connections.Load()-trips, waits.Load(),
		"a daily command has waited for its login to end")
	isSlow.Store(false)

	m.DB.Exec(t, "ALTER ROLE "+agents+" PASSWORD 'rotated'")
	m.underCron().Expect("loopx-migrate status --strict", 0, "was not checked", "refuses the role")
}

func TestCase172TablesHandedToTheAppRole_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	admin := m.With("LOOPX_MIGRATE_POSTGRES=" + m.DB.URL(pgtest.Admin, 0))
	admin.Sh("loopx-migrate pg install --yes && loopx-migrate cutover --to postgres --tenant shop" + waiveAndMove)
	assert.NotContains(t, admin.Sh("loopx-migrate pg doctor"), "function_owners")
	runAsAdmin := func(script string) {
		admin.Stdin = []byte(strings.ReplaceAll(script, "TO app", "TO "+m.role))
		admin.Sh(m.DB.Program("psql") + ` -v ON_ERROR_STOP=1 "$LOOPX_MIGRATE_POSTGRES"`)
	}
	_, script, _ := strings.Cut(readManual(t, "postgresql.md#Change the owner"), "```sql\n")
	script, _, _ = strings.Cut(script, "```")
	tables, functions, _ := strings.Cut(script, `\gexec`)
	runAsAdmin(tables + `\gexec`)
	install := "loopx-migrate pg install --yes --operator-role " + m.role

	refusal := m.Expect(install, 3, "functions in loopx_control_plane belong to the role "+pgtest.Admin)

	assert.NotContains(t, refusal, "owner of the database")
	runAsAdmin(functions)
	m.Sh(install + " && loopx-migrate rollback --max-stall 5m --yes")
}

func TestRollbackFromAServerToMarkdownOffersSQLite_Slow(t *testing.T) {
	t.Parallel()
	l := NewManyGoals(t, 1)
	l.Host = l.With("LOOPX_MIGRATE_POSTGRES=" + pgtest.New(t).URL(pgtest.Admin, 0))
	l.Sh("loopx-migrate pg install --yes && loopx-migrate cutover --to postgres --tenant acme --writers-stopped " +
		"--handoff-mode soft_claim" + waiveAndMove)

	l.Expect("loopx-migrate rollback", 3, "keep agents working, run loopx-migrate cutover --to sqlite")
	l.AtTerminal("rollback --confirm").TypeAfter("Accept this hold?", "n\n").ExpectExit(3, "should continue in SQLite")
}

func TestVerifyCAWithoutARootCertificateChecksTheHostName_Slow(t *testing.T) {
	t.Parallel()
	server := pgtest.Own(t)
	certificate := server.UseTLS(t, true) // for 127.0.0.1 only
	m := newServerUserOf(t, server.Database(t))
	install := func(host, parameters string) string {
		url := strings.NewReplacer("127.0.0.1", host, "=disable", "=verify-ca").Replace(m.DB.URL(m.role, 0))
		return "LOOPX_MIGRATE_POSTGRES='" + url + parameters + "' loopx-migrate pg install"
	}
	trusting := m.With("SSL_CERT_FILE=" + certificate) // as the system trusts a public authority

	trusting.Expect(install("localhost", ""), 7, "certificate could not be verified")
	trusting.Sh(install("127.0.0.1", ""))
	m.Sh(install("localhost", "&sslrootcert="+certificate))
}
