package sqlitestore

import (
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// CheckFolder fails with ReasonFileSystem if the folder is on a network file system. If it does not exist, its
// nearest existing parent is checked.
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
	if name != "" { // the WAL index is shared memory that other hosts cannot see, so data can be lost silently
		return newDraft(authority.ClassFailed, authority.ReasonFileSystem,
			"the folder is on a "+name+" file system, where SQLite's write-ahead log is not safe").Field("file_system")
	}
	return nil
}
