package e2e

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestImportRefusesTheAgentsRoleBeforeItBegins_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	agentsURL := loopbackURL(m.connectAgents(t, m.DB.Port()), m.DB.Port(), m.DB.Name)
	agent := m.With("LOOPX_MIGRATE_POSTGRES="+agentsURL, "PGPASSWORD="+agentsPassword)
	m.Sh("loopx-migrate " + freezeForAcme + " --yes")

	agent.Expect("loopx-migrate import", 3, "is not an operator")
	agent.Expect("loopx-migrate import --yes", 3, "is not an operator", "Nothing was changed")

	m.Expect("loopx-migrate import --yes", 0, "Copied")
	agent.Expect("loopx-migrate compare --yes", 0, "match") // it only reads the server
}

func TestInstallationNamesItsRoleAndLeadsToTheOwner(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	operator := m.DB.Role(t, "operator")

	refused := m.With("LOOPX_MIGRATE_POSTGRES=" + m.DB.URL(operator, 0)).RunCLI("pg install --yes")

	refused.Want(t, 3, "Give the owner's URL").WantMatch(t, `Role +`+operator).WantAbsent(t, "GRANT CREATE")
	m.RunCLI("pg install --yes").OK(t).WantMatch(t, `Role +`+m.role)
	m.RunCLI("pg uninstall").OK(t).WantMatch(t, `Role +`+m.role)
}

func TestQuestionForTheGoalFindsNoFaultWithTheOperatorsLogin_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	m.connectAgents(t, m.DB.Port())
	WriteFile(t, m.Home+"/two.json", []byte(`{"goals": [{"id": "harbour-crane"}, {"id": "harbour-pilot"}]}`))

	asked := m.underCron().Ask("--registry " + m.Home + "/two.json --runtime-root " + m.Root + " freeze")

	assert.Equal(t, "goal_id_required", asked.Str("reason_code"))
	assert.Contains(t, asked.Text, "postgresql")
	assert.NotContains(t, asked.Text, "password")
}
