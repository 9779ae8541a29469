package sqlitestore

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// settling is how long a database that was written meanwhile is left alone before it is read again.
const settling = 20 * time.Millisecond

// stamp is what changes when a database is written: its file and, while they hold
// anything, its logs.
type stamp struct{ main, wal, journal fileMark }

type fileMark struct {
	device, inode     uint64
	size              int64
	modified, changed int64 // nanoseconds
}

// look takes the stamp; an absent database is fs.ErrNotExist.
func look(path string) (mark stamp, err error) {
	if mark.main, err = lookAt(path); err != nil {
		return mark, err
	}
	for name, to := range map[string]*fileMark{"-wal": &mark.wal, "-journal": &mark.journal} {
		found, err := lookAt(path + name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return mark, err
		}
		// An empty log says nothing, and any reader may have left it.
		if found.size > 0 {
			*to = found
		}
	}
	return mark, nil
}

func lookAt(path string) (fileMark, error) {
	info, err := os.Stat(path)
	if err != nil {
		return fileMark{}, err
	}
	file, _ := system.Of(info)
	modified, changed := system.Changed(info)
	return fileMark{device: file.Device, inode: file.Inode, size: info.Size(), modified: modified, changed: changed}, nil
}

// logged reports whether a log may hold what the database file does not.
func (m stamp) logged() bool { return m.wal.size > 0 || m.journal.size > 0 }

// unsettled is how long to wait until the next write gives a file another time, zero if it does so now.
func (m stamp) unsettled() time.Duration {
	var wait time.Duration
	now := system.FileTime()
	for _, f := range []fileMark{m.main, m.wal, m.journal} {
		left := time.Duration(max(f.modified, f.changed) - now)
		if left >= 0 && left <= settling { // a time that is further ahead is not the clock's
			wait = max(wait, left+time.Millisecond)
		}
	}
	return wait
}

// fix opens a lens on one moment of the database. It returns nil when the file is absent, or is being written.
func (s *Store) fix(ctx context.Context) (*lens, error) {
	mark, err := look(s.options.Path)
	if err != nil {
		return nil, unlessAbsent(err)
	}
	for wait := mark.unsettled(); wait > 0; wait = mark.unsettled() {
		if err := lockfile.Pause(ctx, wait); err != nil {
			return nil, err
		}
	}
	unchanged := &lens{path: s.options.Path, fixed: true, mark: mark}
	if s.disturbed(unchanged) { // before a large database is copied in vain
		return nil, nil
	}
	l, err := s.fixAt(ctx, mark)
	if s.disturbed(unchanged) {
		return nil, l.close()
	}
	return l, err
}

func (s *Store) fixAt(ctx context.Context, mark stamp) (*lens, error) {
	l := &lens{path: s.options.Path, fixed: true, mark: mark}
	target, how := s.options.Path, accessImmutable
	if mark.logged() {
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

// scratch is a private copy of a database and its logs. It is thrown away after use,
// so none of it is synced.
type scratch struct{ folder, database string }

func (c *scratch) remove() error { return system.RemoveAll(c.folder) }

func copyDatabase(path string) (*scratch, error) {
	private, err := os.MkdirTemp("", "loopx-migrate-read-")
	if err != nil {
		return nil, err
	}
	c := &scratch{folder: private, database: filepath.Join(private, "copy.sqlite")}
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
