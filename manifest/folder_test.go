package manifest

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestLoadRefusesTheManifestOfAnotherGoal(t *testing.T) {
	f := newFolder(t)
	save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePlanned))
	place, err := authority.NewPlace(t.TempDir(), "another")
	require.NoError(t, err)
	other := Open(place)
	require.NoError(t, os.CopyFS(other.Dir(), os.DirFS(f.Dir())))

	loaded, err := other.Load()

	requireTampered(t, err, "manifest.json")
	assert.Nil(t, loaded.Manifest, "the refused manifest was returned")
}

func TestSaveKeepsAManifestThatChangedSinceItWasRead(t *testing.T) {
	f := newFolder(t)
	stale := save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePlanned))
	current := save(t, f, stale, newManifest(t, "mig-1", PhaseFrozen))

	for _, phase := range []Phase{PhaseFrozen, PhaseAborted} {
		_, err := f.Save(stale, newManifest(t, "mig-1", phase))

		assert.ErrorIs(t, err, ErrStale, "a stale save of phase %s was not refused", phase)
		assertCurrent(t, f, current)
	}
}

func TestNewMigrationKeepsThePreviousManifest(t *testing.T) {
	f := newFolder(t)
	first := save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePlanned))

	save(t, f, first, newManifest(t, "mig-2", PhasePlanned))

	kept, err := f.LoadClosed("mig-1")
	require.NoError(t, err)
	assert.Equal(t, first, kept, "the previous manifest changed")
	ids, err := f.Closed()
	require.NoError(t, err)
	assert.Equal(t, []string{"mig-1"}, ids, "wrong list of earlier migrations")
}

// If a server were sent an unsaved step id, the manifest would look like an old
// backup after a crash.
func TestStepIDAdvancesOnlyWhenSaveSucceeds(t *testing.T) {
	f := newFolder(t)
	m := newManifest(t, "mig-1", PhasePlanned)
	m.Lead = NewLead()
	saved := save(t, f, Snapshot{}, m)
	savedStep := saved.Lead().Step
	m.Lead.Done(1)

	m.Intent = &Intent{At: time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)}
	_, err := f.Save(saved, m)
	require.Error(t, err, "a year that RFC 3339 cannot express was saved")
	assert.Equal(t, savedStep, m.Lead.Step, "a failed save advanced the step id")

	m.Intent = nil
	saved = save(t, f, saved, m)
	assert.EqualValues(t, 1, saved.Lead().Epoch, "the epoch was not recorded")
	assert.NotEqual(t, savedStep, saved.Lead().Step, "the step id would be used twice")
}

func TestCloseKeepsAManifestThatChangedSinceItWasRead(t *testing.T) {
	f := newFolder(t)
	stale := save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePlanned))
	current := save(t, f, stale, newManifest(t, "mig-1", PhaseFrozen))

	err := f.Close(stale)

	assert.ErrorIs(t, err, ErrStale)
	assertCurrent(t, f, current)
}

// A replayed abort names a migration that is no longer the current one.
func TestReinstateKeepsALaterMigration(t *testing.T) {
	f := newFolder(t)
	first := save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePlanned))
	current := save(t, f, first, newManifest(t, "mig-3", PhasePlanned))

	err := f.Reinstate(&Manifest{MigrationID: "mig-2", Phase: PhaseAborted, Previous: "mig-1"})

	require.NoError(t, err)
	assertCurrent(t, f, current)
}
