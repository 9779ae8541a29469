//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// administeredServer is a customer with the manual's three roles and the hook, whose commands get no URL.
type administeredServer struct {
	*customer
	port  int
	cron  clitest.Host     // it has only the agents' password
	spare *pgtest.Database // for statements that need another database than the Goal's
}

const migrateAlone = "loopx-migrate --loopx none "

func newAdministeredServer(t *testing.T) *administeredServer {
	s := &administeredServer{customer: newCustomer(t)}
	s.port = s.db.Port()
	s.spare = s.db.Cluster.Database(t)
	s.cron = s.Host
	s.Host = s.withPasswordOf(s.operatorRole) // the hook does not get it
	s.install(s.withRoles())
	s.Sh("loopx-migrate hook --yes" + s.as(s.agentsRole))
	s.Sh(s.move() + s.as(s.operatorRole))
	return s
}

func (s *administeredServer) install(flags string) {
	s.withPasswordOf(s.ownerRole).Sh("loopx-migrate pg install --yes" + flags + s.as(s.ownerRole))
}

func (s *administeredServer) as(role string) string {
	return fmt.Sprintf(" --postgres 'postgres://%s@127.0.0.1:%d/%s?sslmode=disable'", role, s.port, s.db.Name)
}

func (s *administeredServer) withRoles() string {
	return " --runtime-role " + s.agentsRole + " --operator-role " + s.operatorRole
}

func (s *administeredServer) move() string {
	return strings.Replace(scriptedCutover, "loopx-migrate ", migrateAlone, 1)
}

func (s *administeredServer) disconnectAll(t *testing.T) {
	s.spare.Exec(t, "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE datname = '"+s.db.Name+"'")
}

// useDatabase makes the test follow a database that is now under another name, and cleans up neither.
func (s *administeredServer) useDatabase(name string) {
	s.db = &pgtest.Database{Cluster: s.db.Cluster, Name: name}
}

func (s *administeredServer) recordAddress() {
	s.Expect("loopx-migrate status", 7, "adopt --all --postgres URL --confirm")
	s.Sh("loopx-migrate adopt --all --yes" + s.as(s.operatorRole))
}

// runDoctorsStatement runs the SQL that pg doctor prints for its first failed check.
func (s *administeredServer) runDoctorsStatement(t *testing.T) {
	report := s.RunJSON("loopx-migrate", "--output=json", "pg", "doctor").Want(t, 3)
	for _, check := range report.At("facts", "checks").([]any) {
		if found := check.(map[string]any); found["ok"] == false {
			_, statement, _ := strings.Cut(found["fix"].(string), " run ")
			s.db.Exec(t, statement)
			return
		}
	}
}

// requireGoalWorks ends with the Goal in PostgreSQL again, and with the roles that it had.
func (s *administeredServer) requireGoalWorks(t *testing.T) {
	status := s.RunJSON("loopx-migrate", "--output=json", "status").OK(t)
	assert.Equal(t, "yes", status.Str("facts", "health", "agents_can_work"), status.Text)
	assert.Nil(t, status.At("facts", "health", "warnings"))
	s.Sh(agentWrite())
	assert.Contains(t, s.Sh("cat ~/.local/state/loopx-migrate/plain/gateway.json"), "://"+s.agentsRole+"@")
	s.Sh(migrateAlone + "pg doctor")
	s.cron.Sh(migrateAlone + "export --to backup:$HOME --yes")
	s.Sh(migrateAlone + "rollback --max-stall 5m --yes")
	s.Sh(s.move() + s.as(s.operatorRole))
}

// administrations are what happens to a database in its first year, each with the advice that the product prints.
var administrations = []struct {
	name  string
	apply func(*testing.T, *administeredServer)
}{
	{"tables are rewritten and reindexed", func(t *testing.T, s *administeredServer) {
		s.db.Exec(t, "VACUUM FULL ANALYZE", "REINDEX DATABASE "+s.db.Name)
	}},
	{"a role for reports is added", func(t *testing.T, s *administeredServer) {
		reports := s.db.Role(t, "reports")
		s.db.Exec(t, "GRANT USAGE ON SCHEMA loopx_control_plane TO "+reports, "GRANT SELECT ON ALL TABLES IN SCHEMA loopx_control_plane TO "+reports,
			"CREATE VIEW public.activity AS SELECT goal_id, committed_at FROM loopx_control_plane.authority_commits")
	}},
	{"defaults and time-outs are tuned", func(t *testing.T, s *administeredServer) {
		for _, setting := range []string{"timezone = 'Asia/Kolkata'", "datestyle = 'German'", "search_path = ''", "bytea_output = escape",
			"default_transaction_isolation = 'repeatable read'", "statement_timeout = '30s'", "idle_session_timeout = '1min'"} {
			s.db.Exec(t, "ALTER DATABASE "+s.db.Name+" SET "+setting)
		}
		s.disconnectAll(t)
	}},
	{"PUBLIC loses its privileges", func(t *testing.T, s *administeredServer) {
		s.db.Exec(t, "REVOKE ALL ON DATABASE "+s.db.Name+" FROM PUBLIC, "+s.operatorRole,
			"GRANT CONNECT ON DATABASE "+s.db.Name+" TO "+s.operatorRole)
		s.runDoctorsStatement(t)
		s.db.Exec(t, "REVOKE EXECUTE ON FUNCTION loopx_control_plane.loopx_migrate_set_aside FROM "+s.operatorRole)
		s.Expect("loopx-migrate pg doctor", 3, "as "+s.ownerRole+", the owner of the tables",
			"pg install --operator-role "+s.operatorRole)
		s.install(" --operator-role " + s.operatorRole)
	}},
	{"an audit column is added", func(t *testing.T, s *administeredServer) {
		s.db.Exec(t, "ALTER TABLE loopx_control_plane.authority_commits ADD audit_id bigserial")
		s.Expect("loopx-migrate status", 6, "USAGE on the sequence", "pg install")
		s.install(s.withRoles())
	}},
	{"a table is given to another role", func(t *testing.T, s *administeredServer) {
		s.db.Exec(t, "ALTER TABLE loopx_control_plane.authority_events OWNER TO "+s.db.Role(t, "newcomer"))
		s.Sh("! " + migrateAlone + "rollback --max-stall 5m --yes")
		s.withPasswordOf(s.ownerRole).Expect("loopx-migrate pg install --yes"+s.withRoles()+s.as(s.ownerRole), 3,
			"ALTER TABLE loopx_control_plane.authority_events OWNER TO "+s.ownerRole)
		s.runDoctorsStatement(t)
	}},
	{"the owner leaves", func(t *testing.T, s *administeredServer) {
		successor := addRole(t, s.db, "successor", ownersPassword)
		s.db.Exec(t, "REASSIGN OWNED BY "+s.ownerRole+" TO "+successor,
			"DROP OWNED BY "+s.ownerRole, "DROP ROLE "+s.ownerRole)
		s.ownerRole = successor
	}},
	{"the operator's role is renamed", func(t *testing.T, s *administeredServer) {
		s.db.Exec(t, "ALTER ROLE "+s.operatorRole+" RENAME TO "+s.operatorRole+"_2")
		s.operatorRole += "_2"
		s.Expect(migrateAlone+"rollback", 7, "of the Goal's recorded URL") // status reads with the hook's login
		s.Sh("loopx-migrate adopt --all --yes" + s.as(s.operatorRole))
	}},
	{"it is dumped, and restored without owners and privileges", func(t *testing.T, s *administeredServer) {
		original := s.db
		s.spare.Exec(t, "CREATE DATABASE restored OWNER "+s.ownerRole)
		s.disconnectAll(t)
		s.useDatabase("restored")
		const load = "%s --no-owner --no-privileges '%s' | %s -q -v ON_ERROR_STOP=1 %s"
		s.withPasswordOf(s.ownerRole).Sh(fmt.Sprintf(load, original.Program("pg_dump"),
			original.DSN(pgtest.Admin), original.Program("psql"), strings.TrimPrefix(s.as(s.ownerRole), " --postgres ")))
		s.spare.Exec(t, "ALTER DATABASE "+original.Name+" RENAME TO retired", "CREATE DATABASE "+original.Name)
		s.Expect("loopx-migrate pg doctor"+s.as(s.operatorRole), 7, "pg install --confirm with --operator-role")
		s.install(s.withRoles())
		s.Expect("loopx-migrate adopt --all --yes"+s.as(s.operatorRole), 5, "pg install --same-database")
		s.install(" --same-database")
		s.recordAddress()
	}},
	{"the server gets another port", func(t *testing.T, s *administeredServer) {
		before := pgtest.NewProxy(t, s.db.Cluster, nil)
		s.port = before.Port()
		s.Sh("loopx-migrate adopt --all --yes" + s.as(s.operatorRole)) // announced: the old address still answers
		s.Sh(agentWrite())
		before.Close()
		before.CutAll()
		s.port = s.db.Port()
		s.recordAddress()
	}},
	{"it is renamed, and only the hook is told", func(t *testing.T, s *administeredServer) {
		s.disconnectAll(t)
		s.spare.Exec(t, "ALTER DATABASE "+s.db.Name+" RENAME TO renamed")
		s.useDatabase("renamed")
		operator := s.cron.With("LOOPX_MIGRATE_POSTGRES=" + s.url(s.port, "?sslmode=disable"))
		operator.Sh("loopx-migrate hook --yes" + s.as(s.agentsRole))
	}},
	{"it is renamed, and an earlier release has told the hook", func(t *testing.T, s *administeredServer) {
		s.disconnectAll(t)
		s.spare.Exec(t, "ALTER DATABASE "+s.db.Name+" RENAME TO renamed_again")
		s.useDatabase("renamed_again")
		s.Sh("sed -i s,/renamed,/renamed_again, ~/.local/state/loopx-migrate/plain/gateway.json && " + agentWrite())
		s.Expect("loopx-migrate rollback --accept server_lost:shop --owner ana --reason gone --yes", 7,
			"adopt --all"+s.as(s.operatorRole))
		s.Expect("loopx-migrate status", 7, "adopt --all"+s.as(s.operatorRole))
		s.Sh("loopx-migrate adopt --all --yes" + s.as(s.operatorRole))
	}},
}

// The trials share one Goal, and each begins where the last one ended.
func TestGoalOutlivesTheAdministrationOfItsDatabase_Slow(t *testing.T) {
	t.Parallel()
	s := newAdministeredServer(t)
	for _, trial := range administrations {
		t.Log(trial.name)
		trial.apply(t, s)
		s.requireGoalWorks(t)
	}
}

func TestManualRemovesATrialWithTheHook_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerWithOneRole(t)
	line := fmt.Sprintf("127.0.0.1:%d:%s:%s:", c.db.Port(), c.db.Name, c.ownerRole)
	clitest.Must(t, os.WriteFile(filepath.Join(c.Home, ".pgpass"), []byte(line+`s3\:c\\ret`+"\n"), 0o600))
	trial := c.With("LOOPX_MIGRATE_POSTGRES=" + c.url(c.db.Port(), ""))
	trial.Sh("loopx-migrate pg install --yes && loopx-migrate hook --yes && " + scriptedCutover)
	c.Sh(agentWrite())
	hooked := plainUser{user: user{c.Host}, program: c.program}
	require.True(t, hooked.hasGateway(), "the hook has started no gateway")

	trial.Sh("loopx-migrate rollback --yes")
	names := strings.NewReplacer("owner@", c.ownerRole+"@", "/loopx?", "/"+c.db.Name+"?",
		"DATABASE loopx", "DATABASE "+c.db.Name)
	script := names.Replace(c.quoteManual("console", "DROP DATABASE"))
	printed := trial.With("PGPASSWORD=" + rentedPassword).Shell(script).OK(t).Unwrapped()
	c.db.Cluster.Database(t).Exec(t, "CREATE DATABASE "+c.db.Name) // for the clean-up, which drops it again

	assert.Contains(t, printed, "~/.pgpass keeps the line "+line)
	assert.NotContains(t, printed, `c\\ret`)
	clitest.Await(t, "the gateway ends", func() bool { return !hooked.hasGateway() })

	t.Log("what the manual says can be deleted")
	c.Sh("rm ~/.pgpass && loopx-migrate prune --all --yes && " + agentWrite() + " && loopx-migrate status")
	c.Sh("rm -r ~/.local/state/loopx-migrate ~/.loopx/authority-transition/loopx-migrate && " + agentWrite())
}
