package manifest

import (
	"os"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/copyrecord"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// findLocalCopy returns the recorded copy of a database that has followed it last, or "". It opens no copy. A file
// whose folder is missing counts as the oldest, since its drive may only be unmounted.
func (f *Folder) findLocalCopy(database authority.Identity) (path string) {
	copies, _ := copyrecord.Read(f.dir) // without the record, advice asks for a backup
	var newest time.Time
	for _, c := range copies {
		if c.Identity != database {
			continue
		}
		info, err := os.Stat(c.Path)
		switch {
		case err == nil && info.ModTime().After(newest): // each poll sets that time
			path, newest = c.Path, info.ModTime()
		case path == "" && !pathname.Exists(filepath.Dir(c.Path)):
			path = c.Path
		}
	}
	return path
}
