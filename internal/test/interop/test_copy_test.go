//go:build interop && linux

package interop

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestAgentsOfATestCopyWriteAfterItsDumpIsLoadedAgain_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerInFormat(t, "v1")
	c.Sh(fmt.Sprintf("%s '%s' >~/dump.sql", c.db.Program("pg_dump"), c.db.DSN(pgtest.Admin)))
	loadDump := func() {
		maintenance := pgtest.Database{Cluster: c.db.Cluster, Name: "postgres"}
		maintenance.Exec(t, "DROP DATABASE "+c.db.Name+" WITH (FORCE)", "CREATE DATABASE "+c.db.Name+" OWNER "+c.ownerRole)
		c.Sh(fmt.Sprintf("%s -q -v ON_ERROR_STOP=1 '%s' <~/dump.sql", c.db.Program("psql"), c.db.DSN(pgtest.Admin)))
	}
	inDump := c.listOrders()
	c.Sh(agentWrite())
	c.Sh("mv ~/.loopx ~/original && cp -a ~/original ~/.loopx")
	adopt := func(flags ...string) {
		operator := c.withPasswordOf(c.operatorRole)
		held := operator.RunJSON(append([]string{"loopx-migrate", "--output=json", "adopt"}, flags...)...)
		operator.Run(append(held.NextAccepted(t), "--yes")...).OK(t)
	}
	adopt("--detach")

	for range 2 {
		loadDump()
		assert.Contains(t, c.Shell("loopx-migrate status").Unwrapped(), "agents can work on shop")
		c.Sh(agentWrite() + " && " + agentWrite() + " && loopx-migrate status")
		assert.Len(t, c.listOrders(), len(inDump)+2)
	}

	c.ownerAt(c.db.Port()).Sh("loopx-migrate pg rotate-identity --yes")
	adopt()
	lose := failOverAtSameAddress(t, c)
	c.Sh(agentWrite())
	lose().Expect("loopx-migrate status", 6, "missing commits")
}
