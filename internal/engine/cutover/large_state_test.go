package cutover_test

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// newLargeStateRig returns a short journal whose states are large enough for their digests to be cached.
func newLargeStateRig(t *testing.T) *rig.Rig {
	r := rig.NewTiny(t)
	r.Flow.Stores = stores.Remembering()
	require.NoError(t, os.RemoveAll(r.Flow.Place.FileDir()))
	fixture.FileV0(t, r.Flow.Place.FileDir(), rig.Goal, fixture.History(7, r.Rows, 400, 400))
	return r
}

func changeAllStates(text []byte) []byte {
	return bytes.ReplaceAll(text, []byte("trolley"), []byte("trolled"))
}

func TestMoveRefusesLargeStatesThatChangeAfterTheirVerification(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	t.Run("journal", func(t *testing.T) {
		r := newLargeStateRig(t)
		beforeFreeze(r, func() { damagetest.Edit(t, r.Flow.Place.Journal(), changeAllStates) })

		_, err := r.TryRun(rig.RequestToSQLite(request.CommandCutover))

		assert.ErrorIs(t, err, authority.ErrFailed, "the changed states were not noticed")
		r.RequireNoFile(r.Flow.Place.Database())
	})
	t.Run("SQLite", func(t *testing.T) {
		r := newLargeStateRig(t)
		r.CutoverAndRequireSQLite()
		beforeFreeze(r, func() { damagetest.Edit(t, r.Flow.Place.Database(), changeAllStates) })

		_, err := r.TryRun(rig.RollbackRequest())

		assert.ErrorIs(t, err, authority.ErrFailed, "the changed states were not noticed")
		r.RequireNoFile(r.Flow.Place.Journal())
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		r := newLargeStateRig(t)
		r.AddServer()
		r.CutoverToServer()
		r.ExecSQL("SET session_replication_role = replica; UPDATE loopx_control_plane.authority_commits " +
			"SET projection = replace(projection::text, 'trolley', 'trolled')::jsonb WHERE cursor = 2")

		_, err := r.TryRun(rig.RollbackRequest())

		assert.ErrorIs(t, err, authority.ErrFailed, "the changed state was not noticed")
		r.RequireNoFile(r.Flow.Place.Journal())
	})
}
