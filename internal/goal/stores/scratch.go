package stores

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
)

// Scratch creates stores for synthetic Goals, in a folder or in a database server that has LoopX's schema.
type Scratch struct {
	Opener
	Kind           authority.Kind
	Dir            string // for journals and SQLite
	Server, Tenant string // URL without a password
}

// Choose sets the kind of store from its command-line name, and returns the store's version. For PostgreSQL it
// calls start if no server is set; stop removes that server.
func (s *Scratch) Choose(ctx context.Context, name string, start func(context.Context) (url string, remove func() error, err error)) (version string, stop func() error, err error) {
	stop = func() error { return nil }
	kind, _ := storename.Parse(name)
	if s.Server != "" && kind != authority.KindPostgreSQL {
		return "", nil, failure.Refuse(failure.KindUsage, "flag_without_effect", "--server goes with --store postgres only")
	}
	if at, err := Parse(s.Server); s.Server != "" && (err != nil || at.Server == "") {
		return "", nil, errors.Join(err, failure.Refuse(failure.KindUsage, "flag_value", "--server names a server: postgres://HOST/DATABASE"))
	}
	switch kind {
	case authority.KindFile:
		s.Kind, version = authority.KindFile, "file journal v1"
	case authority.KindSQLite:
		s.Kind, version = authority.KindSQLite, "SQLite "+sqlitestore.Version().Version
	case authority.KindPostgreSQL:
		s.Kind, s.Tenant, s.Dir = authority.KindPostgreSQL, "loopx-migrate-scratch", ""
		if s.Server == "" {
			if s.Server, stop, err = start(ctx); err != nil {
				return "", nil, err
			}
		}
		if err = s.queryValue(ctx, "SELECT 'PostgreSQL ' || current_setting('server_version')", &version); err != nil {
			err = errors.Join(failure.Unreachable("server_unreachable", "the database server does not answer", err), stop())
		}
	default:
		err = failure.Refuse(failure.KindUsage, "flag_value", "--store is %q and must be journal, sqlite or postgres", name)
	}
	return version, stop, err
}

// queryValue runs a query that returns a single value.
func (s Scratch) queryValue(ctx context.Context, query string, value any) error {
	db, err := pgstore.Server{DSN: s.Server}.Database()
	if err != nil {
		return err
	}
	return errors.Join(db.QueryRowContext(ctx, query).Scan(value), db.Close())
}

// scratchCandidate is the id of each candidate that Fill makes in a server.
const scratchCandidate = "loopx-migrate:scratch"

func (s Scratch) ref(goal string) driver.Ref {
	ref := driver.Ref{Kind: s.Kind, Goal: goal, Server: s.Server, Tenant: s.Tenant}
	switch s.Kind {
	case authority.KindSQLite:
		ref.Path = filepath.Join(s.Dir, goal, sqlitestore.DatabaseName(goal))
	case authority.KindFile:
		ref.Path = filestore.DocumentPath(filepath.Join(s.Dir, goal), goal)
		ref.IdentityFile = filestore.IdentityPath(filepath.Dir(ref.Path))
	default:
		ref.CandidateID = scratchCandidate
		return ref // a server has its own identity
	}
	ref.Identity = authority.Identity(string(s.Kind) + ":" + authority.GoalHash(goal)[:32])
	return ref
}

// Begin opens a Goal's store for writing, and creates it if it does not exist.
func (s Scratch) Begin(ctx context.Context, goal string) (authority.Store, error) {
	return s.Opener.Begin(ctx, s.ref(goal))
}

// Fill loads a history into the store of a new Goal. It skips transactions that the store already has, so an
// interrupted load can be resumed.
func (s Scratch) Fill(ctx context.Context, goal string, rows iter.Seq[authority.Row]) error {
	ref := s.ref(goal)
	candidate, err := s.Candidate(ctx, ref)
	if err != nil {
		return err
	}
	have, _, err := candidate.Head(ctx)
	for row := range rows {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			break
		}
		if row.Cursor > have {
			err = candidate.Append(ctx, row)
		}
	}
	if err != nil {
		return errors.Join(err, candidate.Flush(context.WithoutCancel(ctx)), candidate.Close())
	}
	if err := errors.Join(candidate.Seal(ctx), candidate.Close()); err != nil {
		return err
	}
	return s.unfenceCandidate(ctx, ref)
}

// unfenceCandidate makes a loaded candidate in a server accept writes.
func (s Scratch) unfenceCandidate(ctx context.Context, ref driver.Ref) error {
	if ref.CandidateID == "" {
		return nil
	}
	g, err := s.Glance(ctx, ref)
	if err != nil {
		return err
	}
	ref.Access = driver.AccessWrite
	opened, err := s.Open(ctx, ref)
	if err != nil {
		return err
	}
	standing, able := opened.(driver.ServerStore)
	if !able {
		return errors.Join(unsupportedKind(ref.Kind), opened.Close())
	}
	return errors.Join(standing.ReleaseCandidate(ctx, ref.CandidateID, g.End), opened.Close())
}

// Size is how many bytes the store of a Goal takes on disk, 0 for one in a server.
func (s Scratch) Size(goal string) (size int64, err error) {
	if s.Server != "" {
		return 0, nil
	}
	err = filepath.WalkDir(filepath.Dir(s.ref(goal).Path), func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			size += info.Size()
		}
		return err
	})
	return size, err
}

// Written returns how many bytes the server has written to its write-ahead log. known is false for journals and
// SQLite, which this process writes itself.
func (s Scratch) Written(ctx context.Context) (written int64, known bool, err error) {
	if s.Server == "" {
		return 0, false, nil
	}
	err = s.queryValue(ctx, "SELECT pg_wal_lsn_diff(pg_current_wal_lsn(), '0/0')::bigint", &written)
	return written, err == nil, err
}
