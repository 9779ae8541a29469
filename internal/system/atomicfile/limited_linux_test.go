package atomicfile_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/systemtest"
)

func TestLimitedFileSystems(t *testing.T) {
	for name, missing := range map[string][]systemtest.Feature{
		"NFS":  {systemtest.ExclusiveRename},
		"FAT":  {systemtest.HardLinks, systemtest.Chmod},
		"FUSE": {systemtest.ExclusiveRename, systemtest.HardLinks, systemtest.Chmod, systemtest.Chown},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			require.NoError(t, os.Chmod(dir, 0o777)) // new files are to inherit this access
			if os.Geteuid() == 0 {
				require.NoError(t, os.Chown(dir, 1000, 1000))
			}
			old, err := os.Stat(dir)
			require.NoError(t, err)
			systemtest.Without(t, missing...)
			a, b, c, sub := filepath.Join(dir, "a"), filepath.Join(dir, "b"), filepath.Join(dir, "c"), filepath.Join(dir, "sub")
			require.NoError(t, atomicfile.Create(a, 0o600, []byte("a")))
			require.NoError(t, atomicfile.ReplaceLike(b, old, []byte("b")))
			require.NoError(t, atomicfile.MkdirAll(sub, 0o700))
			require.NoError(t, os.Symlink("nowhere", filepath.Join(dir, "dangling")))
			for what, err := range map[string]error{
				"create over a file": atomicfile.Create(b, 0o600, nil),
				"move over a file":   atomicfile.Move(a, b),
				"move over a link":   atomicfile.Move(a, filepath.Join(dir, "dangling")),
			} {
				if !errors.Is(err, fs.ErrExist) {
					t.Errorf("%s: %v, want fs.ErrExist", what, err)
				}
			}
			require.NoError(t, atomicfile.Move(a, c))
			require.NoError(t, atomicfile.Move(sub, filepath.Join(dir, "moved")))
			if err := atomicfile.Move(a, sub); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("move of a missing file: %v", err)
			}
			expect(t, b, "b")
			expect(t, c, "a")
			expectNames(t, dir, "b", "c", "dangling", "moved")
		})
	}
}

// procfs answers EINVAL to the flush of a directory, as some SMB mounts do.
func TestDirectoryThatCannotBeFlushed(t *testing.T) {
	require.NoError(t, faultio.SyncDir("/proc"))
	if err := faultio.SyncDir(filepath.Join(t.TempDir(), "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing directory: %v", err)
	}
}
