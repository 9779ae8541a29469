package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAgentsLoginIsAdvisedTheOperatorsURLFirst_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	m.Host = m.With("LOOPX_MIGRATE_TENANT=acme")
	agents := m.addAgentsRole(t)
	url := loopbackURL(agents, m.DB.Port(), m.DB.Name)
	asAgents := m.With("LOOPX_MIGRATE_POSTGRES="+url, "PGPASSWORD="+agentsPassword)
	refuses := func(command string) {
		t.Helper()
		got := asAgents.RunCLI(command)
		assert.NotZero(t, got.Exit, "%s", got)
		first, _, _ := strings.Cut(got.Unwrapped(), "pg install")
		assert.Contains(t, first, "role "+agents+" of the URL in LOOPX_MIGRATE_POSTGRES is not an operator", command)
		assert.Contains(t, first, "an operator's URL, with its password, into LOOPX_MIGRATE_POSTGRES", command)
	}

	refuses("cutover --to postgres" + waiveAndMove)
	m.Sh("loopx-migrate cutover --to postgres" + waiveAndMove)
	for _, command := range []string{"rollback", "cutover --to sqlite", "export --to backup:.. --hand-over", "pg trail"} {
		refuses(command)
	}
	asAgents.Expect("loopx-migrate inspect", 3, "an operator's URL", ": loopx-migrate inspect")
	asAgents.Expect("loopx-migrate rollback --postgres '"+url+"'", 3, "on the command line", "operator's URL in its place")
	m.Sh("loopx-migrate rollback --max-stall 5m --yes")
}

func TestRoleOfADashboardDoesNotBlock_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	dash := m.DB.Role(t, "dash")
	PointHookAt(t, m.Host, m.address(m.DB))

	for _, statement := range []string{
		"GRANT USAGE ON SCHEMA loopx_control_plane TO " + dash,
		"GRANT SELECT ON loopx_control_plane.authority_events TO " + dash,
		"INSERT INTO loopx_control_plane.loopx_migrate_bindings VALUES ('" + dash + "', 'acme')",
	} {
		m.DB.Exec(t, statement)
		m.Expect("loopx-migrate status", 0, "role "+dash+" may use the database's schema but cannot commit")
	}

	m.DB.Exec(t, "ALTER ROLE "+m.role+" SET default_transaction_read_only = on")
	m.Expect("loopx-migrate status", 6, "BLOCKED", `(role "`+m.role+`")`)
}

func TestAgentsRoleThatLostItsRightsBlocks_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	agents := m.addAgentsRole(t)
	expectBlocked := func(role string) {
		t.Helper()
		m.Expect("loopx-migrate status", 6, "BLOCKED", `(role "`+role+`")`)
	}

	t.Log("it has kept a grant")
	m.DB.Exec(t, "REVOKE SELECT ON ALL TABLES IN SCHEMA loopx_control_plane FROM "+agents)
	expectBlocked(agents)

	t.Log("it has kept only its binding")
	m.Sh("loopx-migrate pg install --yes --bind " + agents + "=acme")
	m.DB.Exec(t, "REVOKE ALL ON ALL TABLES IN SCHEMA loopx_control_plane FROM "+agents)
	expectBlocked(agents)

	t.Log("it, or a member of it, is the hook's")
	member := m.DB.Role(t, "member")
	m.DB.Exec(t, "TRUNCATE loopx_control_plane.loopx_migrate_bindings", "GRANT "+agents+" TO "+member)
	for login, role := range map[string]string{agents: agents, agents + ".project": agents, member: member} {
		PointHookAt(t, m.Host, loopbackURL(login, m.DB.Port(), m.DB.Name))
		expectBlocked(role)
	}

	m.Sh("loopx-migrate pg install --yes --runtime-role " + agents + " && loopx-migrate status")
}
