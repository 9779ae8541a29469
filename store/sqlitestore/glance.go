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
	return g, s.answer("glance", err, unreadable)
}

func (s *Store) glance(ctx context.Context) (authority.Glance, error) {
	deadline := time.Now().Add(s.options.BusyWait)
	for {
		mark, err := look(s.options.Path)
		if errors.Is(err, fs.ErrNotExist) {
			return authority.Glance{}, authority.Missing()
		}
		if err != nil {
			return authority.Glance{}, err
		}
		how, err := s.glancing(mark)
		if err != nil {
			return authority.Glance{}, err
		}
		wait := mark.unsettled()
		if how == accessImmutable && wait != 0 && time.Until(deadline) < s.options.BusyWait/2 {
			how = accessRead // others open it all the time, and leave the same files
		}
		if how == accessRead || wait == 0 { // a writer that opens or leaves has a log and no index for a moment
			g, err := s.glanceAs(ctx, how)
			// Without a log SQLite takes no locks: what was read counts if nobody wrote meanwhile.
			if now, looked := look(s.options.Path); looked == nil &&
				(now == mark || err == nil && how != accessImmutable) {
				return g, err
			}
			wait = settling
		}
		if err := pause(ctx, wait, deadline); err != nil {
			return authority.Glance{}, err
		}
	}
}

// glancing says how a database with these files beside it is opened without leaving any. (Had
// the last writer gone since, a log and an index would be made anew, empty, as by a read of
// LoopX. SQLite's readonly_shm prevents that, and makes every writer of this process fail.)
func (s *Store) glancing(mark stamp) (access, error) {
	if !mark.logged() {
		return accessImmutable, nil
	}
	if _, err := os.Stat(s.options.Path + "-shm"); mark.wal.size == 0 || err == nil {
		return accessRead, nil
	} else if !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return accessCopy, nil
}

func (s *Store) glanceAs(ctx context.Context, how access) (g authority.Glance, err error) {
	if how == accessCopy {
		o := s.options
		o.Mode = Untouched
		apart := &Store{options: o}
		g, err = reply(ctx, apart, "glance", apart.read, s.askedOf)
		return g, errors.Join(err, apart.Close())
	}
	in, err := openSession(ctx, s.options.Path, how, keepJournal, s.options)
	if err != nil {
		return g, err
	}
	err = in.reading(ctx, func() (err error) {
		g, err = s.askedOf(in)
		return err
	})
	return g, errors.Join(err, in.close())
}

// askedOf is a glance with the digests of two transactions.
func (s *Store) askedOf(in *session) (authority.Glance, error) {
	g, err := in.glance()
	if err == nil {
		g.Mark, err = markOf(in, g.End.Cursor)
	}
	if err == nil && s.options.Marked != 0 {
		g.Marked, err = markOf(in, s.options.Marked)
	}
	return g, err
}

// markOf is the digest of a transaction, empty for none. It stands before what is long in its row.
func markOf(in *session, cursor authority.Cursor) (digest string, err error) {
	err = in.row([]any{&digest}, "SELECT commit_digest FROM commits WHERE cursor = ?", int64(cursor))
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
	if err := s.admit(); err != nil {
		return g, err
	}
	g.Identity = s.identity
	if g.Fence, err = s.fence(); err != nil {
		return g, err
	}
	g.Open = g.Fence == ""
	var cursor int64
	err = s.row([]any{&cursor}, "SELECT cursor FROM head WHERE singleton = 1")
	if errors.Is(err, sql.ErrNoRows) {
		return g, nil
	}
	g.End = ending{cursor: uint64(cursor)}.applied(s.identity)
	return g, err
}
