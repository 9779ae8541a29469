package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestManualsRecipeRemovesOnlyOldBackupsBeyondTheNewestThirty(t *testing.T) {
	t.Parallel()
	user, drive := NewEmptyHome(t), t.TempDir()
	recipe := CodeBlocks(t, filepath.Join(fixture.Root(t), "docs", "backup.md"), "sh")[1]
	recipe = strings.ReplaceAll(recipe, "/mnt/drive/loopx", drive)
	require.NoError(t, os.Mkdir(filepath.Join(drive, "monthly"), 0o700))
	isKept := map[string]bool{}
	for _, group := range []struct {
		goal        string
		files, days int
		isKept      bool
	}{
		{"shop", 1, 0, true}, {"shop", 29, 40, true}, {"shop", 3, 50, false},
		{"shop-2", 1, 0, true}, {"shop-2", 2, 400, true},
		{"hourly", 1, 0, true}, {"hourly", 35, 29, true},
		{"retired", 32, 60, true},
		{"monthly/shop", 1, 0, true}, {"monthly/shop", 32, 60, true},
	} {
		written := time.Now().UTC().AddDate(0, 0, -group.days)
		for i := range group.files {
			path := fmt.Sprintf("%s/%s-%s-%06x.tar.gz", drive, group.goal, written.Format("2006-01-02T150405Z"), i)
			WriteFile(t, path, nil)
			require.NoError(t, os.Chtimes(path, written, written))
			isKept[path] = group.isKept
		}
	}

	user.Expect("failed=1\n"+recipe, 1)
	for path := range isKept {
		assert.FileExists(t, path, "after a failure")
	}

	assert.Empty(t, user.Sh("failed=0\n"+recipe), "cron would mail this")
	for path, want := range isKept {
		_, err := os.Stat(path)
		assert.Equal(t, want, err == nil, path)
	}
}
