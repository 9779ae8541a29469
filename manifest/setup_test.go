package manifest

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
)

// at returns a fixed time plus some seconds.
func at(seconds int) time.Time { return time.Date(2026, 9, 1, 8, 0, seconds, 0, time.UTC) }

// newFolder returns the migration folder of a Goal that was never migrated.
func newFolder(t *testing.T) *Folder {
	t.Helper()
	root := filepath.Join(t.TempDir(), "a[b]*c?") // must never be read as a glob pattern
	require.NoError(t, os.Mkdir(root, 0o700))
	place, err := authority.NewPlace(root, "goal")
	require.NoError(t, err)
	return Open(place)
}

// newManifest returns a manifest with two finished steps.
func newManifest(t *testing.T, id string, phase Phase) *Manifest {
	t.Helper()
	m := &Manifest{
		SchemaVersion: SchemaVersion,
		MigrationID:   id,
		GoalID:        "goal",
		Phase:         phase,
		Source:        Binding{Kind: authority.KindFile, Identity: "file:00"},
		Target:        Binding{Kind: authority.KindSQLite},
	}
	for _, operationID := range []string{"op-1", "op-2"} {
		require.NoError(t, m.AddStep(Step{
			Command:     "import",
			OperationID: operationID,
			Phase:       PhasePlanned,
			Facts:       map[string]string{"cursor": "3"},
			StartedAt:   at(0),
			FinishedAt:  at(1),
		}))
	}
	return m
}

func save(t *testing.T, f *Folder, old Snapshot, m *Manifest) Snapshot {
	t.Helper()
	saved, err := f.Save(old, m)
	require.NoError(t, err)
	return saved
}

// assertCurrent checks that want is the folder's current manifest.
func assertCurrent(t *testing.T, f *Folder, want Snapshot) {
	t.Helper()
	got, err := f.Load()
	require.NoError(t, err)
	assert.Equal(t, want, got, "the wrong manifest is current")
}

// requireTampered checks that err reports the file at path as tampered with.
func requireTampered(t *testing.T, err error, path string) {
	t.Helper()
	var tampered *TamperedError
	require.ErrorAs(t, err, &tampered, "%s was not refused as tampered with", filepath.Base(path))
	require.Equal(t, filepath.Base(path), tampered.File, "the wrong file is named")
}

// storedDocument is a file in a migration folder, with the call that reads it.
type storedDocument struct {
	schema string // without its version
	path   string
	read   func() error
}

// storeEachDocument writes one valid document of each kind.
func storeEachDocument(t *testing.T, f *Folder) []storedDocument {
	t.Helper()
	save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePlanned))
	require.NoError(t, f.SaveHost(Host{RuntimeRoot: "/r"}))
	require.NoError(t, f.StoreOutcome(freezeCommand, successOf(freezeCommand)))
	require.NoError(t, f.AdvanceSeen(Seen{Identity: "sqlite:1", Cursor: 3}))
	_, err := f.SaveGrants(authority.Digest{}, grantsFor("os:a"))
	require.NoError(t, err)

	return []storedDocument{
		{"loopx_migration_manifest", filepath.Join(f.Dir(), "manifest.json"), func() error {
			_, err := f.Load()
			return err
		}},
		{"loopx_migrate_host", filepath.Join(f.Dir(), "host.json"), func() error {
			_, err := f.LoadHost()
			return err
		}},
		{"loopx_migrate_outcome", f.outcomePath(freezeCommand), func() error {
			_, err := f.Outcome(freezeCommand)
			return err
		}},
		{"loopx_migrate_seen", f.lastSeenCommitPath(), func() error {
			_, err := f.Seen()
			return err
		}},
		{"loopx_migrate_grants", f.grantsPath(), func() error {
			_, _, err := f.LoadGrants()
			return err
		}},
	}
}

func knownOf(t *testing.T, f *Folder) Known {
	t.Helper()
	known, err := f.Known()
	require.NoError(t, err)
	return known
}
