package sqlitestore

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// retryDelay is how long to wait before rereading a database that changed during a read.
const retryDelay = 20 * time.Millisecond

// databaseStamp is the metadata that changes when a database is written: that of its file and of its non-empty
// logs.
type databaseStamp struct{ main, wal, journal fileStamp }

type fileStamp struct {
	device, inode     uint64
	size              int64
	modified, changed int64 // nanoseconds
}

// statDatabase returns the database's stamp, or fs.ErrNotExist if it does not exist.
func statDatabase(path string) (mark databaseStamp, err error) {
	if mark.main, err = statFile(path); err != nil {
		return mark, err
	}
	for name, to := range map[string]*fileStamp{"-wal": &mark.wal, "-journal": &mark.journal} {
		found, err := statFile(path + name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return mark, err
		}
		// Ignore an empty log: it holds no data, and any reader may have created it.
		if found.size > 0 {
			*to = found
		}
	}
	return mark, nil
}

func statFile(path string) (fileStamp, error) {
	info, err := os.Stat(path)
	if err != nil {
		return fileStamp{}, err
	}
	file, _ := system.Of(info)
	modified, changed := system.Changed(info)
	return fileStamp{device: file.Device, inode: file.Inode, size: info.Size(), modified: modified, changed: changed}, nil
}

// hasLog reports whether a log may contain data that the database file lacks.
func (m databaseStamp) hasLog() bool { return m.wal.size > 0 || m.journal.size > 0 }

// timeUntilWritesDetectable returns how long to wait until a new write would change the files' timestamps. Before that, a
// write could go unnoticed.
func (m databaseStamp) timeUntilWritesDetectable() time.Duration {
	var wait time.Duration
	now := system.FileTime()
	for _, f := range []fileStamp{m.main, m.wal, m.journal} {
		left := time.Duration(max(f.modified, f.changed) - now)
		if left >= 0 && left <= retryDelay { // a timestamp further in the future is not from this clock
			wait = max(wait, left+time.Millisecond)
		}
	}
	return wait
}

// waitUntilWritesDetectable may pause several times, because the clock for file times advances in ticks.
func (m databaseStamp) waitUntilWritesDetectable(ctx context.Context) error {
	for wait := m.timeUntilWritesDetectable(); wait > 0; wait = m.timeUntilWritesDetectable() {
		if err := lockfile.Pause(ctx, wait); err != nil {
			return err
		}
	}
	return nil
}

// openSnapshot opens a reader on the database as it is now, without SQLite's locks. It returns nil if the file
// does not exist or is being written.
func (s *Store) openSnapshot(ctx context.Context) (*reader, error) {
	mark, err := statDatabase(s.options.Path)
	if err != nil {
		return nil, ignoreNotExist(err)
	}
	if err := mark.waitUntilWritesDetectable(ctx); err != nil {
		return nil, err
	}
	unchanged := &reader{path: s.options.Path, snapshot: true, stamp: mark}
	if s.detectWrite(unchanged) { // check first, to avoid copying a large database in vain
		return nil, nil
	}
	l, err := s.openSnapshotAt(ctx, mark)
	if s.detectWrite(unchanged) {
		return nil, l.close()
	}
	return l, err
}

func (s *Store) openSnapshotAt(ctx context.Context, mark databaseStamp) (*reader, error) {
	l := &reader{path: s.options.Path, snapshot: true, stamp: mark}
	target, how := s.options.Path, accessImmutable
	if mark.hasLog() {
		var err error
		if l.copy, err = copyDatabase(s.options.Path); err != nil {
			return nil, err
		}
		target, how = l.copy.database, accessWrite // recovering the log writes to the copy
	}
	var err error
	if l.session, err = openSession(ctx, target, how, keepJournal, s.options); err != nil {
		if l.copy != nil {
			err = errors.Join(err, l.copy.remove())
		}
		return nil, err
	}
	return l, nil
}

// tempCopy is a private copy of a database and its logs. It is deleted after use, so it is never synced.
type tempCopy struct{ folder, database string }

func (c *tempCopy) remove() error { return system.RemoveAll(c.folder) }

func copyDatabase(path string) (*tempCopy, error) {
	private, err := os.MkdirTemp("", "loopx-migrate-read-")
	if err != nil {
		return nil, err
	}
	c := &tempCopy{folder: private, database: filepath.Join(private, "copy.sqlite")}
	for _, suffix := range []string{"", "-wal", "-journal"} {
		err := atomicfile.CopyScratch(path+suffix, c.database+suffix, 0o600)
		if errors.Is(err, fs.ErrNotExist) && suffix != "" {
			continue
		}
		if err != nil {
			return nil, errors.Join(err, c.remove())
		}
	}
	return c, nil
}
