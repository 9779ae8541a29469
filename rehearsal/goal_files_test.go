package rehearsal

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// SQLite can remove its log between the listing of a folder and the hashing.
func TestHashFilesSkipsAFileThatHasDisappeared(t *testing.T) {
	present := goalFile{from: makeFile(t, t.TempDir(), "journal"), rel: "journal"}
	removed := goalFile{from: present.from + "-wal", rel: "journal-wal"}
	want, size, err := hashFiles([]goalFile{present})
	require.NoError(t, err)
	require.EqualValues(t, len(fileContent), size, "wrong total size")

	got, _, err := hashFiles([]goalFile{present, removed})

	require.NoError(t, err)
	assert.Equal(t, want, got, "the removed file changed the digest")
}
