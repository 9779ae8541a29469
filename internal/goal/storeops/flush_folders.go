package storeops

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// SyncFolders syncs the folders in which an unfinished command may have created, renamed or removed
// files. A resumed step skips work that it finds done, so a power loss must not undo that work.
// SyncFolders does nothing if no command is unfinished.
func SyncFolders(g *Goal, m *manifest.Manifest) error {
	if m == nil || m.Intent == nil {
		return nil
	}
	id := m.MigrationID
	folders := []string{
		filepath.Dir(g.Place.Selector()), g.Place.FileDir(), g.Place.SQLiteDir(), filepath.Dir(g.Place.WriterFence()), g.Place.LeaseDir(),
		g.Folder.Dir(), g.Folder.Staging(id), g.Folder.Retired(id), g.Folder.Frozen(id), g.Folder.Quarantine(id),
	}
	if state := g.Registration.StateFile; state != "" {
		folders = append(folders, filepath.Dir(state))
	}
	if m.Export != nil {
		folders = append(folders, g.Place.ShadowManagement())
		folders = append(folders, filepath.Dir(g.Place.ShadowOutbox()), filepath.Dir(shadowJournalPath(g.Place)))
	}
	for _, folder := range folders {
		if err := faultio.SyncDir(folder); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
