package sqlitestore

import (
	"context"
	"errors"
	"io/fs"
	"os"
)

// reader is a session that shows the database, directly or as it was at one moment.
type reader struct {
	*session
	path     string
	snapshot bool          // the session shows the files as mark describes them
	stamp    databaseStamp // of the files, when fixed
	copy     *tempCopy     // the private copy that is read, nil when the database itself is
}

func (l *reader) close() error {
	if l == nil {
		return nil
	}
	err := l.session.close()
	if l.copy != nil {
		err = errors.Join(err, l.copy.remove())
	}
	return err
}

// isUnchanged reports whether what was read still is what stands there. A lens that is
// not fixed reads under SQLite's own locks and is always steady.
func (l *reader) isUnchanged() bool {
	if !l.snapshot {
		return true
	}
	now, err := statDatabase(l.path)
	return err == nil && now == l.stamp
}

// isCurrent reports whether the lens still shows the file at path.
func (l *reader) isCurrent(path string) bool {
	if l.snapshot {
		return l.isUnchanged()
	}
	return l.isSameFile(path)
}

// readsWithoutLocks reports whether the database is still read without SQLite's locks and files.
func (s *Store) readsWithoutLocks() bool { return s.options.Mode == Untouched && !s.sawWrite.Load() }

// detectWrite reports whether the files changed under a fixed lens. Whatever it found or failed on
// then means nothing, and every later lens is an ordinary connection.
func (s *Store) detectWrite(l *reader) bool {
	if l.isUnchanged() {
		return false
	}
	s.sawWrite.Store(true)
	return true
}

// withReadTransaction runs work on one state of the database; nil stands for a file that is absent.
func (s *Store) withReadTransaction(ctx context.Context, work func(*session) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return fs.ErrClosed
	}
	if in := s.writer; in != nil && in.isSameFile(s.options.Path) {
		return in.inReadTransaction(ctx, func() error { return work(in) })
	}
	for { // at most twice
		if err := s.ensureReader(ctx); err != nil {
			return err
		}
		l := s.cachedReader
		if l == nil {
			return work(nil)
		}
		if err := l.inReadTransaction(ctx, func() error { return work(l.session) }); !s.detectWrite(l) {
			return err
		}
	}
}

// ensureReader makes s.held a lens on the file that stands at the path now, nil when none does.
func (s *Store) ensureReader(ctx context.Context) error {
	if s.cachedReader != nil && s.cachedReader.isCurrent(s.options.Path) {
		return nil
	}
	if err := s.closeConnections(); err != nil {
		return err
	}
	var err error
	s.cachedReader, err = s.openReader(ctx)
	return err
}

// openReader opens a lens of its own, nil when the file is absent.
func (s *Store) openReader(ctx context.Context) (*reader, error) {
	if s.readsWithoutLocks() {
		if l, err := s.openSnapshot(ctx); l != nil || err != nil || s.readsWithoutLocks() {
			return l, err
		}
	}
	if _, err := os.Stat(s.options.Path); err != nil {
		return nil, ignoreNotExist(err)
	}
	how := accessRead
	if s.options.Mode == ReadWrite {
		how = accessWrite
	}
	in, err := openSession(ctx, s.options.Path, how, keepJournal, s.options)
	if err != nil {
		return nil, err
	}
	return &reader{session: in, path: s.options.Path}, nil
}

func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// closeConnections closes every connection that is held between verbs.
func (s *Store) closeConnections() error {
	err := s.cachedReader.close()
	s.cachedReader = nil
	if s.writer != nil {
		err = errors.Join(err, s.writer.close())
		s.writer = nil
	}
	return err
}
