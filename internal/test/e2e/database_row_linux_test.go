package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

const (
	freezeForAcme = "freeze --to postgres --tenant acme --accept needs_service_runtime --reason test"
	promoteAnyway = "promote --accept rehearsal_missing --owner ana --reason test"
)

func TestPreviewsAndResultsNameTheDatabase_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	m.Sh("loopx-migrate pg install --yes")
	database := fmt.Sprintf("%s at 127.0.0.1:%d, as %s", m.DB.Name, m.DB.Port(), m.role)
	expectRows := func(user ServerUser, command string, rows int) string {
		t.Helper()
		screen := user.RunCLI(command).OK(t).Unwrapped()
		assert.Equal(t, rows, strings.Count(screen, "Database "+database), "%s: %s", command, screen)
		assert.NotContains(t, screen, m.DB.Password(), command)
		return screen
	}

	expectRows(m, freezeForAcme+" --yes", 1)
	for _, command := range []string{"import", "compare", promoteAnyway} {
		assert.NotContains(t, m.Ask(command).Text, database, "JSON has the row")
		expectRows(m.withoutURL(), command+" --yes", 1)
	}
	assert.NotContains(t, m.Ask("rollback").Text, database, "JSON has the row")
	rolledBack := expectRows(m.withoutURL(), "rollback --max-stall 5m --yes", 1)
	assert.Contains(t, rolledBack, "From the PostgreSQL database "+database, "the result must say that the Goal has left")
	expectRows(m, "cutover --to sqlite --max-stall 5m --yes", 0)
	expectRows(m, freezeForAcme+" --yes", 1)
	expectRows(m, "abort --yes", 1)
	expectRows(m, "cutover --all --to postgres --tenant acme"+waiveAndMove, 2)
}

func TestCase180DatabaseRenamedBeforePromote_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	for _, command := range []string{"pg install", freezeForAcme, "import", "compare"} {
		m.Sh("loopx-migrate " + command + " --yes")
	}
	const promote = "loopx-migrate " + promoteAnyway
	assert.NotContains(t, m.Sh(promote+m.asAdmin()), "adopt", "the recorded address still answers")
	url := " --postgres " + m.address(m.renameDatabase(t))
	m = m.withoutURL()

	m.Expect(promote+url, 0, "is not at the address", "`loopx-migrate adopt --all"+url+" --confirm` after the promotion")

	m.Sh(promote + url + " --yes && loopx-migrate adopt --all --yes" + url + " && loopx-migrate status")
}
