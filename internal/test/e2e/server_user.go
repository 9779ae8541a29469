//go:build unix

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// ServerUser has the manual's set-up: a database that an ordinary role owns, and that role's password in
// LOOPX_MIGRATE_POSTGRES. Its Goal starts in a journal.
type ServerUser struct {
	clitest.Host
	DB   *pgtest.Database
	role string
	Root string
}

const waiveAndMove = " --accept needs_service_runtime --accept rehearsal_missing --reason test --max-stall 5m --yes"

// NewServerUser returns a user with an empty database.
func NewServerUser(t *testing.T) ServerUser {
	t.Helper()
	fixture.SkipIfShort(t)
	return newServerUserOf(t, pgtest.New(t))
}

func newServerUserOf(t *testing.T, db *pgtest.Database) ServerUser {
	t.Helper()
	return newServerUserWithCommits(t, db, fixture.ShortRows)
}

func newServerUserWithCommits(t *testing.T, db *pgtest.Database, commits int) ServerUser {
	t.Helper()
	dir := fixture.CopyAt(t, "goal-file-v1", commits)
	m := ServerUser{DB: db, Root: filepath.Join(dir, "runtime")}
	m.role = m.DB.Role(t, "team")
	m.DB.Exec(t, "ALTER DATABASE "+m.DB.Name+" OWNER TO "+m.role)
	m.Host = NewEmptyHome(t).In(filepath.Join(dir, "project")).With("LOOPX_MIGRATE_POSTGRES=" + m.DB.URL(m.role, 0))
	return m
}

// NewServerUserInPostgreSQL returns a user whose Goal has moved to the tenant acme.
func NewServerUserInPostgreSQL(t *testing.T) ServerUser {
	t.Helper()
	m := NewServerUser(t)
	m.Sh("loopx-migrate pg install --yes && loopx-migrate cutover --to postgres --tenant acme" + waiveAndMove)
	return m
}

// Ask runs a command with --output json.
func (m ServerUser) Ask(command string) clitest.Result {
	m.T.Helper()
	r := m.RunCLI("--output json " + command)
	require.NotNil(m.T, r.Fields, "want a JSON object\n%s", r)
	return r
}

const hookSettings = ".local/state/loopx-migrate/plain/gateway.json"

// PointHookAt writes the hook's settings, which is all of it that adopt reads.
func PointHookAt(t *testing.T, user clitest.Host, url string) {
	t.Helper()
	WriteFile(t, filepath.Join(user.Home, hookSettings), fixture.Canonical(map[string]any{
		"schema_version": "loopx_migrate_plain_settings_v1",
		"program":        strings.TrimSpace(user.Sh("command -v loopx-migrate")),
		"postgres":       url,
	}))
}
