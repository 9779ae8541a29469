package sqlitestore

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Glance reads the identity, the newest cursor and the fence as LoopX would, regardless of the store's mode. It
// creates no file beside the database and changes none, except perhaps an existing WAL index (-shm). It reads a
// private copy only if there is a log without an index, which no writer leaves behind.
func (s *Store) Glance(ctx context.Context) (authority.Glance, error) {
	g, err := s.glance(ctx)
	return g, s.wrapError("glance", err, readFailure)
}

func (s *Store) glance(ctx context.Context) (authority.Glance, error) {
	deadline := time.Now().Add(s.options.BusyWait)
	for {
		mark, err := statDatabase(s.options.Path)
		if errors.Is(err, fs.ErrNotExist) {
			return authority.Glance{}, authority.Missing()
		}
		if err != nil {
			return authority.Glance{}, err
		}
		how, err := s.chooseGlanceAccess(mark)
		if err != nil {
			return authority.Glance{}, err
		}
		wait := mark.timeUntilWritesDetectable()
		if how == accessImmutable && wait != 0 && time.Until(deadline) < s.options.BusyWait/2 {
			how = accessRead // the database is busy, and its other users leave the same files behind
		}
		if how == accessRead || wait == 0 { // otherwise wait: an opening or closing writer briefly has a log but no index
			g, err := s.glanceWithAccess(ctx, how)
			// An immutable connection takes no locks, so its result is valid only if the files are unchanged.
			if now, looked := statDatabase(s.options.Path); looked == nil &&
				(now == mark || err == nil && how != accessImmutable) {
				return g, err
			}
			wait = retryDelay
		}
		if err := pause(ctx, wait, deadline); err != nil {
			return authority.Glance{}, err
		}
	}
}

// chooseGlanceAccess returns how to open the database without leaving new files beside it. If the last writer
// closes in between, the read recreates an empty log and index, as a read by LoopX would. SQLite's readonly_shm
// would prevent that, but it makes every writer in this process fail.
func (s *Store) chooseGlanceAccess(mark databaseStamp) (access, error) {
	if !mark.hasLog() {
		return accessImmutable, nil
	}
	if _, err := os.Stat(s.options.Path + "-shm"); mark.wal.size == 0 || err == nil {
		return accessRead, nil
	} else if !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return accessCopy, nil
}

func (s *Store) glanceWithAccess(ctx context.Context, how access) (g authority.Glance, err error) {
	if how == accessCopy {
		o := s.options
		o.Mode = Untouched
		apart := &Store{options: o}
		g, err = runRead(ctx, apart, "glance", apart.withReadTransaction, s.glanceWithDigests)
		return g, errors.Join(err, apart.Close())
	}
	in, err := openSession(ctx, s.options.Path, how, keepJournal, s.options)
	if err != nil {
		return g, err
	}
	err = in.inReadTransaction(ctx, func() (err error) {
		g, err = s.glanceWithDigests(in)
		return err
	})
	return g, errors.Join(err, in.close())
}

// glanceWithDigests adds the commit digests of the newest and of the requested transaction to a glance.
func (s *Store) glanceWithDigests(in *session) (authority.Glance, error) {
	g, err := in.glance()
	if err == nil {
		g.Mark, err = commitDigestAt(in, g.End.Cursor)
	}
	if err == nil && s.options.Marked != 0 {
		g.Marked, err = commitDigestAt(in, s.options.Marked)
	}
	return g, err
}

// commitDigestAt returns a transaction's commit digest, or "" if there is none at that cursor. The query is cheap,
// because the digest precedes the row's large columns.
func commitDigestAt(in *session, cursor authority.Cursor) (string, error) {
	return in.queryText("SELECT commit_digest FROM commits WHERE cursor = ?", int64(cursor))
}

// glance reads the metadata, the fence and the head's cursor. The cursor precedes the state in the head's row, so
// SQLite does not read the state's overflow pages.
func (s *session) glance() (g authority.Glance, err error) {
	if s == nil {
		return g, authority.Missing()
	}
	if err := s.checkMetadata(); err != nil {
		return g, err
	}
	g.Identity = s.identity
	if g.Fence, err = s.readFence(); err != nil {
		return g, err
	}
	g.Open = g.Fence == ""
	var cursor int64
	err = s.queryRow([]any{&cursor}, "SELECT cursor FROM head WHERE singleton = 1")
	if errors.Is(err, sql.ErrNoRows) {
		return g, nil
	}
	g.End = headState{cursor: uint64(cursor)}.toApplied(s.identity)
	return g, err
}
