package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

const recordAddress = "loopx-migrate adopt --all --yes"

func (m ServerUser) agentsURL() string {
	return hook.User{Home: m.Home}.Server(strings.TrimSpace(m.recordedURL()) + "?sslmode=disable")
}

// assertAgentsAndBackupsWork logs in as the hook does, and writes a backup as cron does.
func (m ServerUser) assertAgentsAndBackupsWork(t *testing.T, role string, port int) {
	t.Helper()
	assert.Contains(t, m.agentsURL(), fmt.Sprintf("://%s@127.0.0.1:%d/", role, port))
	m.underCron().Expect("loopx-migrate exec-gateway connect --postgres '"+m.agentsURL()+"'", 0, `"fault":""`)
	m.underCron().Sh(backUp)
}

func TestPoolersAddressIsRecordedWithItsProject_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).withoutURL()
	PointHookAt(t, m.Host, "")
	m.addPasswordLine(m.DB.Port(), m.role, m.DB.Password())
	pooler := startProjectPooler(t, m.DB.Cluster)
	pooled := pooler.addProject(m.DB, m.role+".first")

	m.Expect(recordAddress+pooled, 7, fmt.Sprintf("127.0.0.1:%d:postgres:%s.first:PASSWORD", pooler.port, m.role))
	m.assertAgentsAndBackupsWork(t, m.role, m.DB.Port())

	m.addPasswordLine(pooler.port, m.role+".first", m.DB.Password())
	m.Expect(recordAddress+pooled, 0, "the old address still answers")
	m.assertAgentsAndBackupsWork(t, m.role+".first", pooler.port)
}

func TestHookFollowsToAndFromAPoolerAndToARestoredProject_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	agents := m.connectAgents(t, m.DB.Port())
	m = m.withoutURL()
	pooler := startProjectPooler(t, m.DB.Cluster)
	first := pooler.addProject(m.DB, m.role+".first")
	m.addPasswordLine(pooler.port, agents+".first", agentsPassword)

	m.Expect(recordAddress+first, 7, "knows no such project or role", "hook --postgres")
	restored := m.copyDatabase(t)
	pooler.addProject(restored, agents+".first")
	m.Expect(recordAddress+first, 7, "agents would reach another database")
	m.assertAgentsAndBackupsWork(t, agents, m.DB.Port())

	pooler.addProject(m.DB, agents+".first")
	m.Sh(recordAddress + first)
	m.assertAgentsAndBackupsWork(t, agents+".first", pooler.port)

	m.Sh(recordAddress + " --postgres " + m.address(m.DB))
	m.assertAgentsAndBackupsWork(t, agents, m.DB.Port())

	m.Sh(recordAddress + first)
	pooler.databases.Clear()
	second := pooler.addProject(restored, m.role+".second")
	pooler.addProject(restored, agents+".second")
	m.Sh("loopx-migrate pg install --same-database --yes" + second)
	recorded := m.Expect(recordAddress+second, 0, agents+".second:PASSWORD")
	assert.NotContains(t, recorded, "still answers")
	m.addPasswordLine(pooler.port, agents+".second", agentsPassword)
	m.assertAgentsAndBackupsWork(t, agents+".second", pooler.port)
}

func TestRoleWithADotKeepsItsNameAtANewAddress_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).withoutURL()
	agents := m.role + ".agents" // without its ending, it would be the owner
	m.DB.Exec(t, `CREATE ROLE "`+agents+`" LOGIN PASSWORD '`+agentsPassword+`' IN ROLE `+m.role)
	PointHookAt(t, m.Host, loopbackURL(agents, m.DB.Port(), m.DB.Name))
	port := pgtest.NewProxy(t, m.DB.Cluster, nil).Port()
	m.addPasswordLine(port, agents, agentsPassword)

	m.Sh(recordAddress + " --postgres '" + loopbackURL(m.role, port, m.DB.Name) + "'")

	m.assertAgentsAndBackupsWork(t, agents, port)
}
