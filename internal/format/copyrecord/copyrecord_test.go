package copyrecord_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/format/copyrecord"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
)

// addCopy creates a file in a folder of its own, and records it.
func addCopy(t *testing.T, folder string) copyrecord.Copy {
	added := copyrecord.Copy{Path: filepath.Join(t.TempDir(), "shop.sqlite"), Identity: "postgresql:1", Tenant: "acme"}
	require.NoError(t, os.WriteFile(added.Path, nil, 0o600))
	require.NoError(t, copyrecord.Add(t.Context(), folder, added))
	return added
}

func read(t *testing.T, folder string) copyrecord.Copies {
	copies, err := copyrecord.Read(folder)
	require.NoError(t, err)
	return copies
}

func TestRecordKeepsOtherCopiesUnlessTheyWereDeleted(t *testing.T) {
	folder := t.TempDir()
	assert.Empty(t, read(t, folder))
	kept, deleted, unmounted := addCopy(t, folder), addCopy(t, folder), addCopy(t, folder)
	require.NoError(t, os.Remove(deleted.Path))
	require.NoError(t, os.RemoveAll(filepath.Dir(unmounted.Path)))

	newest := addCopy(t, folder)

	assert.Equal(t, copyrecord.Copies{newest, unmounted, kept}, read(t, folder))
}

func TestCopyBelongsToTheStoreThatItLastFollowed(t *testing.T) {
	folder := t.TempDir()
	moved := addCopy(t, folder)
	moved.Identity = "postgresql:2"

	require.NoError(t, copyrecord.Add(t.Context(), folder, moved))

	assert.Equal(t, copyrecord.Copies{moved}, read(t, folder))
}

func TestCopiedMigrationFolderOwnsNoneOfTheOriginalsFiles(t *testing.T) {
	original, copied := t.TempDir(), t.TempDir()
	file := addCopy(t, original)

	require.NoError(t, os.CopyFS(copied, os.DirFS(original)))

	assert.True(t, read(t, original).Has(file.Path))
	assert.False(t, read(t, copied).Has(file.Path))
}

func TestDamagedRecordIsReplacedAndANewerOneIsNot(t *testing.T) {
	folder := t.TempDir()
	path := filepath.Join(folder, "copy.json")
	require.NoError(t, os.WriteFile(path, []byte("damaged"), 0o600))
	_, err := copyrecord.Read(folder)
	require.ErrorAs(t, err, new(*versioned.TamperedError))
	added := addCopy(t, folder)
	assert.Equal(t, copyrecord.Copies{added}, read(t, folder))

	require.NoError(t, os.WriteFile(path, []byte(`{"schema_version": "loopx_migrate_copy_v2"}`), 0o600))

	assert.ErrorAs(t, copyrecord.Add(t.Context(), folder, added), new(*versioned.NewerError))
}

func TestRecordCreatesNoMigrationFolder(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "missing")

	assert.Error(t, copyrecord.Add(t.Context(), folder, copyrecord.Copy{Path: "shop.sqlite"}))

	assert.NoDirExists(t, folder)
}
