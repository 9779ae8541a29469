package rehearsal

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
)

// newPrivateServer returns one for a Goal in the runtime root, whose copies go into parent.
func newPrivateServer(t *testing.T, root, parent string) *privateServer {
	t.Helper()
	if pgserver.Programs() == "" {
		t.Skip("PostgreSQL's server programs are not installed")
	}
	place, err := authority.NewPlace(root, "bakery")
	require.NoError(t, err)
	config := &settings{Place: place, Parent: parent, Guard: &Guard{}}
	return &privateServer{source: &cutover.Flow{Place: place}, config: config}
}

func TestPrivateServerUsesTheWorkFolderOrSaysWhyNot(t *testing.T) {
	t.Parallel()
	for _, mode := range []fs.FileMode{0o755, 0o700} {
		parent, err := os.MkdirTemp("/tmp", "work-") // the server's user could not enter the parents of t.TempDir
		require.NoError(t, err)
		require.NoError(t, os.Chmod(parent, mode))
		s := newPrivateServer(t, t.TempDir(), parent)

		_, remove, err := s.start(t.Context())

		require.NoError(t, err)
		data, err := filepath.Glob(filepath.Join(parent, "*", "data", "PG_VERSION"))
		require.NoError(t, errors.Join(err, remove()))
		if mode == 0o700 && os.Geteuid() == 0 {
			assert.Contains(t, s.Warning, "may not enter that folder")
		} else {
			assert.Len(t, data, 1, s.Warning)
		}
		assert.NoError(t, os.Remove(parent), "the server's data was left")
	}
}

func TestPrivateServerDoesNotStartInProduction(t *testing.T) {
	t.Parallel()
	root := t.TempDir()

	_, _, err := newPrivateServer(t, root, root).start(t.Context())

	assert.ErrorContains(t, err, "rehearsal_on_production")
}
