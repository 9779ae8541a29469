package export_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
)

const (
	archiveName = "archive.jsonl"
	lineLimit   = 64 << 20
)

// newArchivePath returns a path in a new, empty folder.
func newArchivePath(t testing.TB) string { return filepath.Join(t.TempDir(), archiveName) }

// writeTempFile writes a file in a new folder, and returns its path.
func writeTempFile(t *testing.T, content []byte) string {
	t.Helper()
	path := newArchivePath(t)
	require.NoError(t, os.WriteFile(path, content, 0o600))
	return path
}

func openArchive(t *testing.T, path string) *export.Archive {
	t.Helper()
	archive, err := export.OpenArchive(path)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, archive.Close()) })
	return archive
}

func assertReason(t *testing.T, err error, want authority.Reason) {
	t.Helper()
	_, got := authority.ReasonOf(err)
	assert.Equal(t, want, got, "wrong reason code for the error: %v", err)
}

// assertFiles checks that a folder has exactly the named entries.
func assertFiles(t *testing.T, dir string, want ...string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	var names []string
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	assert.Equal(t, want, names, "the wrong files are left")
}

// requireContent checks a file's bytes, and shows only the first line that differs.
func requireContent(t *testing.T, path string, want []byte) {
	t.Helper()
	got, err := os.ReadFile(path)
	require.NoError(t, err)
	gotLines, wantLines := strings.Split(string(got), "\n"), strings.Split(string(want), "\n")
	for i := range min(len(gotLines), len(wantLines)) {
		require.Equal(t, wantLines[i], gotLines[i], "line %d of the file differs", i+1)
	}
	require.Equal(t, len(wantLines), len(gotLines), "the file has the wrong number of lines")
}
