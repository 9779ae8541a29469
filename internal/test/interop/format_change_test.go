//go:build interop && linux

package interop

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestInteropManualLeadsTwoGoalsFromFormatV0ToV1(t *testing.T) {
	t.Parallel()
	c := newCustomerWithoutRoles(t)
	c.createManualsRolesAndDatabase()
	c.db.Exec(t, "CREATE DATABASE agents OWNER owner")
	const url = "postgres://operator:of-operator@127.0.0.1:%d/loopx?sslmode=verify-full&sslrootcert=%s"
	operator := c.With("LOOPX_MIGRATE_POSTGRES="+fmt.Sprintf(url, c.db.Port(), c.ca), "PGPASSWORD=of-owner")
	c.addManualsPasswordLine("loopx", "of-agents")
	c.addManualsPasswordLine("agents", "of-agents")
	const unrehearsed = "--tenant acme --accept rehearsal_missing --reason test"
	goals := []string{"shop", "blog"}

	c.Sh("loopx bootstrap --project . --goal-id blog --objective 'Write the blog'")
	setUp := c.quoteManual("console", "--runtime-role")
	operator.Sh(strings.Replace(setUp, "--store-format v1", "--store-format v0", 1))
	for _, goal := range goals {
		operator.Sh("loopx-migrate cutover --to postgres --yes --goal-id " + goal + " " + unrehearsed)
		c.Sh("loopx todo add --role agent --text 'Written in v0' --goal-id " + goal)
	}
	operator.Expect(strings.ReplaceAll(setUp, "/loopx?", "/agents?"), 7, "first move every Goal out of the old one")

	assert.NotContains(t, operator.Sh(c.quoteManual("console", "'format v1'")), " open ")
	operator.Sh(strings.ReplaceAll(c.quoteManual("console", "DROP SCHEMA"), "--tenant acme", unrehearsed))

	for _, goal := range goals {
		c.Sh("loopx todo add --role agent --text 'Written in v1' --goal-id " + goal)
		c.Expect("loopx todo list --goal-id "+goal, 0, "Written in v0", "Written in v1")
	}
	c.Sh("loopx-migrate status --all --strict")
	database := *c.db
	database.Name = "loopx"
	const summary = `SELECT count(DISTINCT goal_id) || ' Goals, ' || count(projection) || ' whole states'
		FROM loopx_control_plane.authority_commits`
	assert.Equal(t, "2 Goals, 0 whole states", database.Text(t, summary))
}
