package e2e

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestExportsArePrivateInAFolderThatAnybodyMayWriteTo(t *testing.T) {
	t.Parallel()
	user, drive := openMigratedHome(t), t.TempDir()
	require.NoError(t, os.Chmod(drive, 0o777))

	for kind, name := range map[string]string{
		"backup": "goal.tar.gz", "archive": "history.jsonl", "sqlite": "copy.sqlite", "journal": "copy.json",
	} {
		path := filepath.Join(drive, name)
		user.Sh("loopx-migrate export --to " + kind + ":" + path + " --yes")

		info, err := os.Stat(path)
		require.NoError(t, err)
		assert.Equal(t, fs.FileMode(0o600), info.Mode(), kind)
	}
}
