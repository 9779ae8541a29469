package sqlitestore

import (
	"context"
	"errors"
	"io/fs"
	"os"
)

// reader is a session for reading. It is either an ordinary connection, or a snapshot that is read without
// SQLite's locks.
type reader struct {
	*session
	path     string
	snapshot bool          // the session is valid only while the files match stamp
	stamp    databaseStamp // the files' metadata when the snapshot was opened
	copy     *tempCopy     // the private copy that is read; nil if the original is read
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

// isUnchanged reports whether the files are the same as when the snapshot was opened. It is always true for an
// ordinary connection, which SQLite's locks protect.
func (l *reader) isUnchanged() bool {
	if !l.snapshot {
		return true
	}
	now, err := statDatabase(l.path)
	return err == nil && now == l.stamp
}

// isCurrent reports whether the reader still reflects the file at path.
func (l *reader) isCurrent(path string) bool {
	if l.snapshot {
		return l.isUnchanged()
	}
	return l.isSameFile(path)
}

// readsWithoutLocks reports whether the store is in mode Untouched and has not yet seen a write.
func (s *Store) readsWithoutLocks() bool { return s.options.Mode == Untouched && !s.sawWrite.Load() }

// detectWrite reports whether the files changed under a snapshot. If so, the caller must discard the snapshot's
// results and errors, and the store uses ordinary connections from then on.
func (s *Store) detectWrite(l *reader) bool {
	if l.isUnchanged() {
		return false
	}
	s.sawWrite.Store(true)
	return true
}

// withReadTransaction runs work on one consistent state of the database. The session is nil if the file does not
// exist.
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
		err := l.inReadTransaction(ctx, func() error { return work(l.session) })
		if !s.detectWrite(l) {
			return err
		}
	}
}

// ensureReader points s.cachedReader at the file that is now at the path, or sets it to nil if there is none.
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

// openReader opens a new reader. It returns nil if the file does not exist.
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

// closeConnections closes the connections that the store keeps between calls.
func (s *Store) closeConnections() error {
	err := s.cachedReader.close()
	s.cachedReader = nil
	if s.writer != nil {
		err = errors.Join(err, s.writer.close())
		s.writer = nil
	}
	return err
}
