package storeops

import (
	"errors"
	"io/fs"
	"os"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// LoopX keeps idle connections to a SQLite database, so a database may move while it is open. SQLite finds the log
// (-wal) and its index (-shm) by path, and the three files cannot be renamed at once. Three rules make that safe:
//
//   - The database leaves before its log does. An idle connection then sees that the file has moved. LoopX no longer
//     uses it, and closing it neither checkpoints nor deletes a file, which might belong to the next database.
//   - No database arrives beside another's index. While a connection has an index mapped, SQLite trusts its content.
//   - A file that is still open never returns; a copy does. LoopX would use the old connection again, which would read
//     the deleted log, miss every later commit, and delete the new log when it closes.

// MoveStoreFile moves a journal or a SQLite database by calling move for each file. A log that has content moves too.
// An empty log and the index are deleted. If move skips a missing file, the call can be repeated after a crash.
func (g *Goal) MoveStoreFile(from, to string, move func(from, to string) error) error {
	if to == g.Place.Database() {
		return moveDatabaseToDefaultLocation(from, to, move)
	}
	if err := move(from, to); err != nil {
		return err
	}
	return moveLog(from, to, move)
}

// moveDatabaseToDefaultLocation moves the log first, so that LoopX never finds the database without it.
func moveDatabaseToDefaultLocation(from, to string, move func(from, to string) error) error {
	if exists, err := Exists(from); err != nil || !exists {
		return err
	}
	if isOccupied, err := Exists(to); err != nil {
		return err
	} else if isOccupied {
		return move(from, to) // it reports the conflict; the occupant keeps its log
	}
	if _, err := removeIndexAndEmptyLog(to); err != nil {
		return err
	}
	if err := moveLog(from, to, move); err != nil {
		return err
	}
	if system.DatabaseIsOpen(from) {
		if err := atomicfile.ReplaceWithCopy(from); err != nil {
			return err
		}
	}
	return move(from, to)
}

func moveLog(from, to string, move func(from, to string) error) error {
	if hasLog, err := removeIndexAndEmptyLog(from); err != nil || !hasLog {
		return err
	}
	return move(from+"-wal", to+"-wal")
}

// removeIndexAndEmptyLog reports whether a log with content remains. It does not flush the folder: the two files are
// harmless after a power loss, since no process has them open then.
func removeIndexAndEmptyLog(database string) (hasLog bool, err error) {
	for _, suffix := range []string{"-shm", "-wal"} {
		info, err := os.Lstat(database + suffix)
		if err == nil && suffix == "-wal" && info.Size() > 0 {
			return true, nil
		}
		if err == nil {
			err = faultio.Remove(database + suffix)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	return false, nil
}

// moveStoreFile moves a store without overwriting another. It can be repeated after a crash.
func (s baseStore) moveStoreFile(from, to string) error {
	return s.g.MoveStoreFile(from, to, moveWithoutOverwrite)
}
