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

// Glance reads identity, newest cursor and fence as LoopX would read them, whatever mode the
// store was opened in. No file appears beside the database and none is changed; an index
// (-shm) that is there already may be. Only a log without an index, which no writer leaves
// behind, is read from a private copy.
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
		wait := mark.timestampWait()
		if how == accessImmutable && wait != 0 && time.Until(deadline) < s.options.BusyWait/2 {
			how = accessRead // others open it all the time, and leave the same files
		}
		if how == accessRead || wait == 0 { // a writer that opens or leaves has a log and no index for a moment
			g, err := s.glanceWith(ctx, how)
			// Without a log SQLite takes no locks: what was read counts if nobody wrote meanwhile.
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

// chooseGlanceAccess says how a database with these files beside it is opened without leaving any. (Had
// the last writer gone since, a log and an index would be made anew, empty, as by a read of
// LoopX. SQLite's readonly_shm prevents that, and makes every writer of this process fail.)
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

func (s *Store) glanceWith(ctx context.Context, how access) (g authority.Glance, err error) {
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

// glanceWithDigests is a glance with the digests of two transactions.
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

// commitDigestAt is the digest of a transaction, empty for none. It stands before what is long in its row.
func commitDigestAt(in *session, cursor authority.Cursor) (digest string, err error) {
	err = in.queryRow([]any{&digest}, "SELECT commit_digest FROM commits WHERE cursor = ?", int64(cursor))
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	}
	return digest, err
}

// glance reads three small rows. The cursor stands before the state in the row of the head,
// so that SQLite does not follow the state's pages.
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
	g.End = headState{cursor: uint64(cursor)}.applied(s.identity)
	return g, err
}
