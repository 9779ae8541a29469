//go:build compat

package compat

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// Release 0.11.0 leaves the operator's functions with a role that it demotes.
func TestInstallRevokesWhatAReleaseLeftToTheRuntimeRole(t *testing.T) {
	t.Parallel()
	then, now := released.Program(t, "7e91d283", "loopx-migrate"), fixture.Program(t, "loopx-migrate")
	db := pgtest.New(t)
	agents, operator := db.Role(t, "agents"), db.Role(t, "operator")
	owner := clitest.Host{T: t, Home: t.TempDir()}.With("LOOPX_MIGRATE_POSTGRES=" + db.URL(pgtest.Admin, 0))
	roles := " --runtime-role " + agents + " --operator-role " + operator
	owner.Sh(then + " pg install --yes --operator-role " + agents + " && " + then + " pg install --yes" + roles)
	owner.Expect(now+" pg doctor", 0, "fencing_roles", agents)
	owner.Expect(now+" pg doctor"+roles, 3, "pg install"+roles)

	owner.Sh(now + " pg install --yes" + roles + " && " + now + " pg doctor" + roles)

	assert.Equal(t, "loopx_migrate_bound", db.Text(t, `SELECT string_agg(proname, ' ') FROM pg_proc
		WHERE pronamespace = 'loopx_control_plane'::regnamespace AND has_function_privilege($1, oid, 'EXECUTE')`, agents))
}
