package stores

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/store/markdownstore"
	"github.com/loopx-project/loopx-migrate/internal/store/nokvstore"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/store/witness"
)

// Opener opens stores of every supported kind. It keeps nothing open itself, unless it is Pooled.
type Opener struct {
	// Wait is how long to wait for another writer of a store; zero means LoopX's default.
	Wait   time.Duration
	proofs *filestore.Proofs // if nil, each opened journal has its own cache
	audits *sqlitestore.Proofs
	heads  *markdownstore.Heads
	pool   *pgstore.Pool
}

// Remembering returns an Opener that caches verification results, so that a journal, a database or Markdown files
// with unchanged bytes are not verified again.
func Remembering() Opener {
	return Opener{proofs: &filestore.Proofs{}, audits: &sqlitestore.Proofs{}, heads: &markdownstore.Heads{}}
}

// Pooled returns an Opener whose PostgreSQL stores share their connections until Close.
func (o Opener) Pooled() Opener {
	o.pool = &pgstore.Pool{}
	return o
}

// Close ends the connections of a Pooled Opener. Stores that it opens afterwards connect anew.
func (o Opener) Close() {
	if o.pool != nil {
		o.pool.Close()
	}
}

var (
	_ driver.Drivers  = Opener{}
	_ driver.Fencer   = (*sqlitestore.Store)(nil)
	_ driver.Fencer   = (*pgstore.Store)(nil)
	_ driver.Appender = (*filestore.Store)(nil)
	_ driver.Extender = (*filestore.Store)(nil)
)

func (o Opener) openPostgres(ref driver.Ref) (authority.History, error) {
	if ref.Server == "" {
		return nil, failure.Refuse(failure.KindUsage, "server_required",
			"no PostgreSQL server was given: add --postgres postgres://HOST/DATABASE, without a password")
	}
	options := pgstore.Options{Server: pgstore.Server{DSN: ref.Server, LockWait: o.Wait, Pool: o.pool}, Tenant: ref.Tenant, GoalID: ref.Goal,
		ExpectedIdentity: ref.Identity, Quarantine: ref.Quarantine, Lead: ref.Lead, Marked: ref.Marked}
	if ref.Access == driver.AccessWrite {
		options.Mode = pgstore.ReadWrite
	}
	store, err := pgstore.Open(options)
	if err != nil {
		return nil, err
	}
	return store, nil
}

func (o Opener) openPostgresCandidate(ctx context.Context, ref driver.Ref) (authority.Candidate, error) {
	options := pgstore.CandidateOptions{Server: pgstore.Server{DSN: ref.Server, LockWait: o.Wait, Pool: o.pool}, Tenant: ref.Tenant, GoalID: ref.Goal,
		Identity: ref.Identity, CandidateID: ref.CandidateID, Lead: ref.Lead}
	if ref.Access == driver.AccessCreate {
		candidate, err := pgstore.CreateCandidate(ctx, options)
		if err == nil {
			return candidate, nil
		}
		if _, reason := authority.ReasonOf(err); reason != authority.ReasonForeignStore { // on ReasonForeignStore, try to resume an earlier run's candidate
			return nil, err
		}
	}
	candidate, err := pgstore.OpenCandidate(ctx, options)
	// If the Goal was moved aside and only its fence remains, a new candidate can be created.
	_, reason := authority.ReasonOf(err)
	if errors.Is(err, authority.ErrMissing) || reason == authority.ReasonFenceHeld {
		candidate, err = pgstore.CreateCandidate(ctx, options)
	}
	if err != nil {
		return nil, err
	}
	return candidate, nil
}

// Unholdable returns the parts of a transaction that a store of this kind cannot store exactly. The engine checks
// SQLite's limits itself.
func (o Opener) Unholdable(ref driver.Ref, row authority.Row) authority.Findings {
	switch ref.Kind {
	case authority.KindPostgreSQL:
		return pgstore.CheckRow(ref.Tenant, ref.Goal, row)
	case authority.KindFile:
		return filestore.CheckRow(row)
	}
	return nil
}

// Open returns a handle without accessing the store. As in LoopX, a missing store is reported by the first read. A
// commit can create a journal only with AccessCreate.
func (o Opener) Open(_ context.Context, ref driver.Ref) (authority.History, error) {
	switch ref.Kind {
	case authority.KindFile:
		return o.openJournal(ref)
	case authority.KindSQLite:
		return o.openSQLite(ref)
	case authority.KindPostgreSQL:
		return o.openPostgres(ref)
	case authority.KindLegacy:
		return o.openMarkdown(ref)
	case authority.KindNoKV:
		return o.openNoKV(ref)
	}
	return nil, unsupportedKind(ref.Kind)
}

func (o Opener) openNoKV(ref driver.Ref) (authority.History, error) {
	options, err := nokvOptions(ref)
	if err != nil {
		return nil, err
	}
	store, err := nokvstore.Open(options)
	if err != nil {
		return nil, err
	}
	return store, nil
}

func (o Opener) openNoKVCandidate(ctx context.Context, ref driver.Ref) (authority.Candidate, error) {
	options, err := nokvOptions(ref)
	if err != nil {
		return nil, err
	}
	candidate, err := nokvstore.OpenCandidate(ctx, options)
	if err != nil {
		return nil, err
	}
	return candidate, nil
}

func nokvOptions(ref driver.Ref) (nokvstore.Options, error) {
	if ref.Server == "" || ref.Tenant == "" {
		return nokvstore.Options{}, failure.Refuse(failure.KindUsage, "server_required",
			"a Goal in NoKV needs --nokv-config FILE, which says how NoKV is reached, and --tenant")
	}
	config, err := nokvstore.ReadConfig(ref.Server)
	return nokvstore.Options{Config: config, Workbench: ref.Workbench, Tenant: ref.Tenant, GoalID: ref.Goal, Identity: ref.Identity,
		Write: ref.Access == driver.AccessWrite || ref.Access == driver.AccessCreate}, err
}

// glanceWait is how long Glance waits for a locked database.
const glanceWait = time.Second

// Glance queries the store's status, opening it as LoopX would. It ignores ref.Identity and reports the identity
// that it finds.
func (o Opener) Glance(ctx context.Context, ref driver.Ref) (g authority.Glance, err error) {
	o.Wait = glanceWait
	ref.Access, ref.Identity = driver.AccessReadOnly, ""
	opened, err := o.Open(ctx, ref)
	if err != nil {
		return g, err
	}
	defer func() { err = errors.Join(err, opened.Close()) }()
	glancer, able := opened.(authority.Glancer)
	if !able {
		return g, unsupportedKind(ref.Kind)
	}
	return glancer.Glance(ctx)
}

func (o Opener) openJournal(ref driver.Ref) (authority.History, error) {
	options := filestore.Options{GoalID: ref.Goal, Mode: filestore.ReadOnly, LockWait: o.Wait, Proofs: o.proofs}
	switch ref.Access {
	case driver.AccessCreate:
		options.Mode, options.NewFormat = filestore.Create, ref.Format
	case driver.AccessWrite:
		options.Mode = filestore.ReadWrite
	}
	store, err := filestore.OpenDocument(ref.Path, ref.IdentityFile, options)
	if err != nil {
		return nil, err // a nil *Store must not become a non-nil interface
	}
	return store, nil
}

// openMarkdown opens the saved copy of the Markdown files at ref.Path, or else the Goal's live files. If an
// earlier rollback retained a history, the files appear as the commit after it.
func (o Opener) openMarkdown(ref driver.Ref) (authority.History, error) {
	options := markdownstore.Options{GoalID: ref.Goal, Kept: ref.Path, Heads: o.heads}
	if ref.Path == "" {
		place, err := authority.NewPlace(ref.Live.Root, ref.Goal)
		if err != nil {
			return nil, err
		}
		options.Live = func() (markdown.Files, error) {
			files, err := markdown.LoadUnlimited(place, ref.Live.StateFile, ref.Live.EventLogs)
			files.Mode = ref.Live.Mode
			return files, err
		}
	}
	if ref.Retained != "" {
		archive, err := export.OpenArchive(ref.Retained)
		if err != nil {
			return nil, err
		}
		options.Retained = archive
	}
	if ref.Live.FirstRules {
		return markdownstore.OpenFirstRules(options), nil
	}
	return markdownstore.Open(options), nil
}

func (o Opener) openSQLite(ref driver.Ref) (authority.History, error) {
	o.Wait = cmp.Or(ref.Wait, o.Wait)
	modes := map[driver.Access]sqlitestore.Mode{
		driver.AccessReadOnly: sqlitestore.Untouched,
		driver.AccessLive:     sqlitestore.Live,
		driver.AccessWrite:    sqlitestore.ReadWrite,
	}
	store, err := sqlitestore.Open(sqlitestore.Options{Path: ref.Path, GoalID: ref.Goal, ExpectedIdentity: ref.Identity,
		Mode: modes[ref.Access], BusyWait: o.Wait, Marked: ref.Marked, Proved: ref.Proved, Proofs: o.audits})
	if err != nil {
		return nil, err
	}
	return store, nil
}

// Candidate opens the candidate in a target store, and creates it with ref's identity if it does not exist. If
// anything else is at that location, it fails with authority.ReasonForeignStore and changes nothing.
func (o Opener) Candidate(ctx context.Context, ref driver.Ref) (authority.Candidate, error) {
	if ref.Kind == authority.KindPostgreSQL {
		return o.openPostgresCandidate(ctx, ref)
	}
	if ref.Kind == authority.KindFile {
		return o.openJournalCandidate(ctx, ref)
	}
	if ref.Kind == authority.KindNoKV {
		return o.openNoKVCandidate(ctx, ref)
	}
	if ref.Kind != authority.KindSQLite {
		return nil, unsupportedKind(ref.Kind)
	}
	options := sqlitestore.CandidateOptions{Path: ref.Path, GoalID: ref.Goal, Identity: ref.Identity, BusyWait: o.Wait, Proved: ref.Proved}
	options.IsExport = ref.IsExport
	candidate, err := sqlitestore.OpenCandidate(ctx, options)
	if errors.Is(err, authority.ErrMissing) {
		candidate, err = sqlitestore.CreateCandidate(ctx, options)
	}
	if err != nil {
		return nil, err
	}
	return candidate, nil
}

func (o Opener) openJournalCandidate(ctx context.Context, ref driver.Ref) (authority.Candidate, error) {
	candidate, err := filestore.OpenCandidate(ctx, filestore.CandidateOptions{Path: ref.Path, IdentityPath: ref.IdentityFile, GoalID: ref.Goal,
		Identity: ref.Identity, Proofs: o.proofs, IsExport: ref.IsExport})
	if err != nil {
		return nil, err
	}
	return candidate, nil
}

// AdoptIdentity writes ref.Identity to the identity file of a journal's folder.
func (o Opener) AdoptIdentity(ref driver.Ref) error {
	return filestore.AdoptIdentity(ref.IdentityFile, ref.Identity)
}

// JournalLimit is the longest journal LoopX reads, in UTF-16 units.
func (o Opener) JournalLimit() int64 { return filestore.MaxUnits }

// Measure returns a calculator for the size that a journal will have after further commits.
func (o Opener) Measure(ref driver.Ref, size int64, end authority.Applied, newest authority.Canonical) (driver.Measure, error) {
	measure, err := filestore.NewMeasure(ref.Goal, ref.Identity, ref.Format, size, end, newest)
	if err != nil {
		return nil, err
	}
	return measure, nil
}

// Settle checkpoints a SQLite database and empties its write-ahead log, so that its file has every commit and can be
// moved. Other stores need nothing. If another process has a transaction open, or on Windows any connection, the error
// is authority.ReasonWriteUnavailable.
func (o Opener) Settle(ctx context.Context, ref driver.Ref) (err error) {
	if ref.Kind != authority.KindSQLite {
		return nil
	}
	if ref.Identity == "" {
		ref.Access = driver.AccessReadOnly
		if ref.Identity, err = o.readIdentity(ctx, ref); err != nil {
			return err
		}
	}
	database, err := sqlitestore.OpenCandidate(ctx, sqlitestore.CandidateOptions{Path: ref.Path, GoalID: ref.Goal,
		Identity: ref.Identity, BusyWait: o.Wait, Proved: ref.Proved})
	if err != nil {
		return err
	}
	return errors.Join(database.Settle(ctx), database.Close())
}

func (o Opener) readIdentity(ctx context.Context, ref driver.Ref) (authority.Identity, error) {
	store, err := o.Open(ctx, ref)
	if err != nil {
		return "", err
	}
	identity, err := store.Identity(ctx)
	return identity, errors.Join(err, store.Close())
}

// Suits fails with authority.ReasonFileSystem if dir is on a network file system, where SQLite's write-ahead log
// can silently lose data. If dir does not exist, its nearest existing parent is checked.
func (o Opener) Suits(dir string) error { return sqlitestore.CheckFolder(dir) }

func unsupportedKind(kind authority.Kind) error {
	return failure.Refuse(failure.KindRefused, "store_kind_not_supported",
		"this build has no %s store to do that with", kind)
}

// Witness opens a history for package witness, which reads it independently of this module's store drivers. A
// journal or SQLite database must not be written meanwhile. release closes what was opened.
func (o Opener) Witness(name string, ref driver.Ref) (history *witness.History, release func() error, err error) {
	release = func() error { return nil }
	switch ref.Kind {
	case authority.KindFile:
		history, err = witness.FileJournal(name, ref.Path, ref.IdentityFile)
		return history, release, err
	case authority.KindSQLite:
		db, release, err := sqlitestore.Database(ref.Path)
		if err != nil {
			return nil, nil, err
		}
		return witness.SQLite(name, db, sqlitestore.Memory), release, nil
	case authority.KindPostgreSQL:
		db, err := pgstore.Server{DSN: ref.Server, LockWait: o.Wait}.Database()
		if err != nil {
			return nil, nil, err
		}
		return witness.PostgreSQL(name, db, ref.Tenant, ref.Goal), db.Close, nil
	}
	return nil, nil, unsupportedKind(ref.Kind)
}
