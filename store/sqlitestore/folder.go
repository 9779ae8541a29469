package sqlitestore

import (
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
)

// CheckFolder refuses a folder on a network file system with ReasonFileSystem; of a
// folder that does not exist, the nearest one above it that does is looked at.
func CheckFolder(folder string) error {
	return wrapErrorFor("open", "", checkFileSystem(folder), readFailure)
}

func checkFileSystem(folder string) error {
	for {
		_, err := os.Stat(folder)
		if err == nil {
			break
		}
		parent := filepath.Dir(folder)
		if ignoreNotExist(err) != nil || parent == folder {
			return err
		}
		folder = parent
	}
	name, err := faultio.Network(folder)
	if err != nil {
		return err
	}
	if name != "" { // its index is shared memory, which other hosts do not share: it loses data without a message
		return newDraft(authority.ClassFailed, authority.ReasonFileSystem,
			"the folder is on a "+name+" file system, where SQLite's write-ahead log is not safe").Field("file_system")
	}
	return nil
}
