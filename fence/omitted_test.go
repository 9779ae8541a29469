package fence

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestOmittedFieldIsNamedBeforeAnythingIsWritten(t *testing.T) {
	place := newPlace(t)
	require.NoError(t, Select(place, selectionOf(authority.KindFile, journalIdentity)))
	before := fixture.TreeHash(t, place.Root())

	_, err := Observe(t.Context(), place, nil)
	assert.ErrorContains(t, err, "identities")
	_, err = StartProber(t.Context(), CommandProbe{Wait: "--on-input"}).Probe(t.Context())
	assert.ErrorContains(t, err, "Command")
	resume, err := Suspend(place, nil)
	resume(nil)
	assert.ErrorContains(t, err, "manifest")
	assert.ErrorContains(t, Freeze(place, Frozen{FenceID: "fence-1"}), "MigrationID")
	assert.ErrorContains(t, Freeze(place, Frozen{MigrationID: "mig-1"}), "FenceID")
	assert.ErrorContains(t, Select(place, Selection{StoreIdentity: sqliteIdentity}), "Provider")
	assert.ErrorContains(t, Select(place, Selection{Provider: authority.KindSQLite}), "StoreIdentity")
	assert.ErrorContains(t, Select(place, selectionOf(authority.KindPostgreSQL, "postgresql:1")), "TenantID")
	assert.ErrorContains(t, ColdImport{}.Engage(place), "OperationID")

	fixture.Unchanged(t, place.Root(), before)
}

func TestObserveNeedsNoIdentitiesWithoutASelector(t *testing.T) {
	observed, err := Observe(t.Context(), newPlace(t), nil)

	require.NoError(t, err)
	assert.Equal(t, authority.KindFile, observed.Authority().Kind, "wrong authority")
}

func TestSelectionIsOfItsPlacesGoalByDefault(t *testing.T) {
	place := newPlace(t)

	require.NoError(t, Select(place, Selection{Provider: authority.KindSQLite, StoreIdentity: sqliteIdentity}))

	assert.Equal(t, SelectorSelection, ReadSelector(place).State, "the selector cannot be read")
}

func TestProbeWithoutAClockUsesTheSystems(t *testing.T) {
	began := time.Now()
	succeed := func(context.Context, []string) ([]byte, error) { return []byte("{}"), nil }

	probe, err := CommandProbe{Run: succeed}.Probe(t.Context())

	require.NoError(t, err)
	assert.WithinRange(t, probe.At, began, time.Now(), "wrong time")
}

func TestZeroPlaceIsNamedBeforeAnythingIsWritten(t *testing.T) {
	folder := t.TempDir()
	t.Chdir(folder)
	before := fixture.TreeHash(t, folder)
	var place authority.Place
	const want = "needs a Place"

	_, err := Lock(t.Context(), place, LockRequest{})
	assert.ErrorContains(t, err, want, "Lock")
	_, err = Observe(t.Context(), place, nil)
	assert.ErrorContains(t, err, want, "Observe")
	_, err = FindOtherActivity(place, Registration{})
	assert.ErrorContains(t, err, want, "FindOtherActivity")
	resume, err := Suspend(place, &manifest.Manifest{})
	resume(nil)
	assert.ErrorContains(t, err, want, "Suspend")
	assert.ErrorContains(t, Freeze(place, Frozen{MigrationID: "mig-1", FenceID: "fence-1"}), want, "Freeze")
	assert.ErrorContains(t, Restore(place, manifest.Selector{}), want, "Restore")
	assert.ErrorContains(t, ColdImport{OperationID: "import-1"}.Engage(place), want, "Engage")

	fixture.Unchanged(t, folder, before)
}

func TestSelectKeepsTheSelectorIfTheNewOneWouldBeUnreadable(t *testing.T) {
	place := newPlace(t)
	require.NoError(t, Select(place, selectionOf(authority.KindFile, journalIdentity)))
	before := fixture.TreeHash(t, place.Root())

	for name, selection := range map[string]Selection{
		"tenant for SQLite":  {Provider: authority.KindSQLite, StoreIdentity: sqliteIdentity, TenantID: "acme"},
		"unknown provider":   {Provider: "sqlite3", StoreIdentity: sqliteIdentity},
		"malformed identity": {Provider: authority.KindSQLite, StoreIdentity: "shop"},
		"another Goal":       {Provider: authority.KindSQLite, StoreIdentity: sqliteIdentity, GoalID: "another"},
	} {
		assert.ErrorContains(t, Select(place, selection), "would be unreadable", name)
	}

	fixture.Unchanged(t, place.Root(), before)
}
