package cutover_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// hashRoot hashes every file of the runtime root, unless another writer may be changing them.
func (r *rig) hashRoot() fixture.Tree {
	r.Helper()
	if r.skipsRootHash {
		return ""
	}
	return fixture.TreeHash(r.T, r.flow.Place.Root())
}

// readManifest returns the current manifest, or nil if there is none.
func (r *rig) readManifest() *manifest.Manifest {
	r.Helper()
	snapshot, err := r.flow.Folder.Load()
	require.NoError(r.T, err)
	return snapshot.Manifest
}

func (r *rig) readManifestDigest() string {
	r.Helper()
	snapshot, err := r.flow.Folder.Load()
	require.NoError(r.T, err)
	return snapshot.Digest.String()
}

func (r *rig) listOutcomeFiles() []string {
	r.Helper()
	paths, err := filepath.Glob(filepath.Join(r.flow.Folder.Dir(), "outcomes", "*.json"))
	require.NoError(r.T, err)
	return paths
}

func (r *rig) readText(path string) string {
	r.Helper()
	text, err := os.ReadFile(path)
	require.NoError(r.T, err)
	return string(text)
}

func writeFile(t *testing.T, path string, text []byte) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, text, 0o600))
}

func (r *rig) backUpFile(path string) (restore func()) {
	r.Helper()
	text := r.readText(path)
	return func() { writeFile(r.T, path, []byte(text)) }
}
