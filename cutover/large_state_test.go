package cutover_test

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/store"
)

// newLargeStateRig returns a short journal whose states are large enough for their digests to be cached.
func newLargeStateRig(t *testing.T) *rig {
	r := newTinyRig(t)
	r.flow.Stores = store.Remembering()
	require.NoError(t, os.RemoveAll(r.flow.Place.FileDir()))
	fixture.FileV0(t, r.flow.Place.FileDir(), goal, fixture.History(7, r.rows, 400, 400))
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
		r.beforeFreeze(func() { damagetest.Edit(t, r.flow.Place.Journal(), changeAllStates) })

		_, err := r.tryRun(requestToSQLite(cutover.CommandCutover))

		assert.ErrorIs(t, err, authority.ErrFailed, "the changed states were not noticed")
		r.requireNoFile(r.flow.Place.Database())
	})
	t.Run("SQLite", func(t *testing.T) {
		r := newLargeStateRig(t)
		r.cutoverAndRequireSQLite()
		r.beforeFreeze(func() { damagetest.Edit(t, r.flow.Place.Database(), changeAllStates) })

		_, err := r.tryRun(rollbackRequest())

		assert.ErrorIs(t, err, authority.ErrFailed, "the changed states were not noticed")
		r.requireNoFile(r.flow.Place.Journal())
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		r := newLargeStateRig(t)
		r.addServer()
		r.cutoverToServer()
		r.execSQL("SET session_replication_role = replica; UPDATE loopx_control_plane.authority_commits " +
			"SET projection = replace(projection::text, 'trolley', 'trolled')::jsonb WHERE cursor = 2")

		_, err := r.tryRun(rollbackRequest())

		assert.ErrorIs(t, err, authority.ErrFailed, "the changed state was not noticed")
		r.requireNoFile(r.flow.Place.Journal())
	})
}
