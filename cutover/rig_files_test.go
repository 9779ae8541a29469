package cutover_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (r *rig) hashRoot() fixture.Tree {
	r.Helper()
	if r.hasConcurrentWriter {
		return ""
	}
	return fixture.TreeHash(r.T, r.flow.Place.Root())
}

func (r *rig) readManifest() *manifest.Manifest {
	r.Helper()
	snap, err := r.flow.Folder.Load()
	if err != nil {
		r.Fatal(err)
	}
	return snap.Manifest
}

// readManifestDigest returns the digest of the current manifest.
func (r *rig) readManifestDigest() string {
	r.Helper()
	snap, err := r.flow.Folder.Load()
	if err != nil {
		r.Fatal(err)
	}
	return snap.Digest.String()
}

// listOutcomeFiles lists the files of stored outcomes.
func (r *rig) listOutcomeFiles() []string {
	r.Helper()
	paths, err := filepath.Glob(filepath.Join(r.flow.Folder.Dir(), "outcomes", "*.json"))
	if err != nil {
		r.Fatal(err)
	}
	return paths
}

func (r *rig) readText(path string) string {
	r.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		r.Fatal(err)
	}
	return string(text)
}

func writeFile(t *testing.T, path string, text []byte) {
	t.Helper()
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

// backUpFile returns what restores a file.
func (r *rig) backUpFile(path string) func() {
	text, err := os.ReadFile(path)
	require.NoError(r.T, err)
	return func() { require.NoError(r.T, os.WriteFile(path, text, 0o600)) }
}

// originalSelectorState is that of the selector that a rollback of this Goal restores.
func originalSelectorState(r *rig) fence.SelectorState {
	fresh := newRig(r.T, "goal-file-v1")
	return fence.ReadSelector(fresh.flow.Place).State
}
