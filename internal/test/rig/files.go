package rig

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// HashRoot hashes every file of the runtime root, unless another writer may be changing them.
func (r *Rig) HashRoot() fixture.Tree {
	r.Helper()
	if r.SkipsRootHash {
		return ""
	}
	return fixture.TreeHash(r.T, r.Flow.Place.Root())
}

// ReadManifest returns the current manifest, or nil if there is none.
func (r *Rig) ReadManifest() *manifest.Manifest {
	r.Helper()
	snapshot, err := r.Flow.Folder.Load()
	require.NoError(r.T, err)
	return snapshot.Manifest
}

// ReadManifestDigest returns the digest of the current manifest.
func (r *Rig) ReadManifestDigest() string {
	r.Helper()
	snapshot, err := r.Flow.Folder.Load()
	require.NoError(r.T, err)
	return snapshot.Digest.String()
}

// ListOutcomeFiles returns the paths of the stored outcomes.
func (r *Rig) ListOutcomeFiles() []string {
	r.Helper()
	paths, err := filepath.Glob(filepath.Join(r.Flow.Folder.Dir(), "outcomes", "*.json"))
	require.NoError(r.T, err)
	return paths
}

// ReadText returns a file's content.
func (r *Rig) ReadText(path string) string {
	r.Helper()
	text, err := os.ReadFile(path)
	require.NoError(r.T, err)
	return string(text)
}

// WriteFile creates or overwrites a file.
func WriteFile(t *testing.T, path string, text []byte) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, text, 0o600))
}

// BackUpFile returns a function that puts the file's present content back.
func (r *Rig) BackUpFile(path string) (restore func()) {
	r.Helper()
	text := r.ReadText(path)
	return func() { WriteFile(r.T, path, []byte(text)) }
}

// FindOutcomeFile returns the path of an operation's stored outcome.
func (r *Rig) FindOutcomeFile(operation string) string {
	r.Helper()
	paths := slices.DeleteFunc(r.ListOutcomeFiles(), func(path string) bool {
		return !strings.Contains(r.ReadText(path), strconv.Quote(operation))
	})
	require.Len(r.T, paths, 1, "%s must have one stored outcome", operation)
	return paths[0]
}

// LoseOutcome leaves an operation as if it had been killed just before it stored its outcome.
func (r *Rig) LoseOutcome(operation string) {
	r.Helper()
	require.NoError(r.T, os.Remove(r.FindOutcomeFile(operation)))
}
