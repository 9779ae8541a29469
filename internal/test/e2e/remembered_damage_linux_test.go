package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestStatusReportsTheDamageThatABackupHasMetInPostgreSQL(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	m.DB.Exec(t, `UPDATE loopx_control_plane.authority_receipts SET receipt = receipt || '{"x": 1}' WHERE cursor = 2`)
	m.RunCLI("export --to backup:goal.tar.gz").Want(t, 3, "damaged")
	m.RunCLI("status").OK(t) // a preview records nothing

	m.RunCLI("export --to backup:goal.tar.gz --yes").Want(t, 3, "damaged")
	m.RunCLI("status").Want(t, 6, "damaged", "adopt")

	m.DB.Exec(t, `UPDATE loopx_control_plane.authority_receipts SET receipt = receipt - 'x' WHERE cursor = 2`)
	m.RunCLI("status").OK(t)
}

func TestStatusReportsTheDamageThatABackupHasMetInSQLite(t *testing.T) {
	t.Parallel()
	dir := fixture.Copy(t, "goal-file-v1")
	user := NewEmptyHome(t).In(filepath.Join(dir, "project"))
	user.RunCLI("cutover --to sqlite --yes").OK(t)
	place, err := authority.NewPlace(filepath.Join(dir, "runtime"), "harbour-crane")
	require.NoError(t, err)
	database := driver.Ref{Kind: authority.KindSQLite, Goal: place.GoalID(), Path: place.Database()}
	require.True(t, damagetest.Byte(t, stores.Opener{}, database, 2))
	user.RunCLI("status").OK(t)
	require.NoError(t, os.RemoveAll(manifest.Open(place).Dir())) // as for a Goal that LoopX created there

	user.RunCLI("export --all --yes --to backup:"+t.TempDir()).Want(t, 3, "damaged")
	user.RunCLI("status").Want(t, 6, "damaged")
}

func TestStatusLeadsFromAnEditedHeadToAdopt(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	m.RunCLI("pg install --store-format v1 --yes").OK(t)
	m.RunCLI("cutover --to postgres --tenant acme" + waiveAndMove).OK(t)
	m.RunCLI("status").OK(t)

	m.DB.Exec(t, `UPDATE loopx_control_plane.authority_heads SET head = jsonb_set(head, '{todos,0,note}', '"edited"')`)
	for _, when := range []string{"before a backup", "after it"} {
		status := m.Ask("status")
		status.WantRefusal(t, 6, "store_damaged")
		assert.Equal(t, "no", status.Str("facts", "health", "agents_can_work"), when)
		assert.Equal(t, "adopt", CommandIn(status.Next(t)), when)
		m.RunCLI("export --to backup:goal.tar.gz --yes").Want(t, 3)
	}
	m.RunCLI("adopt --accept store_damaged:postgresql --reason test --yes").OK(t)
	m.RunCLI("status").OK(t)
}
