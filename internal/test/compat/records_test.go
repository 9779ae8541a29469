//go:build compat

package compat

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// recordOf returns a text that a release always gives, from testdata/releases. Only the long form also calls ask, which
// gets the text from the release itself, and requires the same. A missing record is written, and fails the test once.
func recordOf(t *testing.T, commit, name string, ask func() string) string {
	t.Helper()
	path := filepath.Join("testdata", "releases", commit, name+".gz")
	recorded, err := readCompressed(path)
	if errors.Is(err, fs.ErrNotExist) {
		recorded = ask()
		require.NoError(t, writeCompressed(path, recorded))
		t.Errorf("%s was missing, and has been written: commit it", path)
		return recorded
	}
	require.NoError(t, err)
	if fixture.Long() {
		require.Equal(t, ask(), recorded, "%s is not what the release gives; delete it to record it again", path)
	}
	return recorded
}

func readCompressed(path string) (string, error) {
	compressed, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	reader, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(reader)
	return string(text), err
}

func writeCompressed(path, text string) error {
	var compressed bytes.Buffer
	writer := gzip.NewWriter(&compressed)
	if _, err := io.WriteString(writer, text); err != nil {
		return err
	}
	if err := errors.Join(writer.Close(), os.MkdirAll(filepath.Dir(path), 0o755)); err != nil {
		return err
	}
	return os.WriteFile(path, compressed.Bytes(), 0o644)
}
