package prune

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Leftover is the set of files that one migration, restore or adoption left in a subfolder of the
// migration folder. The prune command removes leftovers.
type Leftover struct {
	Name  string    `json:"name"`  // such as quarantine/mig-...
	Bytes int64     `json:"bytes"` // the space that removing it frees
	Since time.Time `json:"since"`
	What  string    `json:"what"`
	// Needed says why the leftover must be kept. It is empty if the leftover can be removed.
	Needed string `json:"needed,omitempty"`
	// Hold is set if only a rollback needs the leftover. Accepting the hold with this code allows
	// the removal.
	Hold string `json:"hold,omitempty"`
	// InServer is set for the rows that the Goal left in PostgreSQL. Pruning them only gives up the rollback.
	InServer bool `json:"in_server,omitempty"`

	folder, id string
	dir        string
	files      []string
	dirs       []string // deepest first, which is the order of removal
	// migration is the manifest of the migration that left these files, or nil.
	migration *manifest.Manifest
}

const (
	quarantineDir = "quarantine"
	retiredDir    = "retired"
	frozenDir     = "frozen"
	stagingDir    = "staging"

	restorePrefix = "restore-"
)

// leftoverSurvey holds the Goal's status and all its manifests, which decide whether a leftover is
// still needed.
type leftoverSurvey struct {
	flow      *cutover.Flow
	observed  observe.State
	status    health.Status
	current   *manifest.Manifest
	manifests map[string]*manifest.Manifest
}

// Leftovers lists the files that the Goal's migrations, restores and adoptions left behind. It
// changes nothing.
func Leftovers(ctx context.Context, f *cutover.Flow) ([]Leftover, error) {
	s, err := newLeftoverSurvey(ctx, f)
	if err != nil {
		return nil, err
	}
	return s.listLeftovers(ctx, func(string) bool { return true })
}

func newLeftoverSurvey(ctx context.Context, f *cutover.Flow) (s *leftoverSurvey, err error) {
	s = &leftoverSurvey{flow: f, manifests: map[string]*manifest.Manifest{}}
	if s.observed, err = f.ReadState(ctx); err != nil {
		return nil, err
	}
	if s.status, err = f.Status(ctx); err != nil {
		return nil, err
	}
	closed, err := f.Folder.Closed()
	for _, id := range closed {
		snap, failed := f.Folder.LoadClosed(id)
		err = errors.Join(err, failed)
		if snap.Manifest != nil {
			s.manifests[id] = snap.Manifest
		}
	}
	if s.current = s.observed.Snapshot.Manifest; s.current != nil {
		s.manifests[s.current.MigrationID] = s.current
	}
	return s, err
}

// listLeftovers returns the leftovers with the wanted names, each with its size and any reason to
// keep it.
func (s *leftoverSurvey) listLeftovers(ctx context.Context, wanted func(name string) bool) (all []Leftover, err error) {
	for _, folder := range []string{frozenDir, quarantineDir, retiredDir, stagingDir} {
		ids, err := s.leftoverIDs(folder)
		if err != nil {
			return nil, err
		}
		for _, id := range ids {
			l := Leftover{Name: folder + "/" + id, folder: folder, id: id, dir: filepath.Join(s.flow.Folder.Dir(), folder, id), migration: s.manifests[id]}
			if !wanted(l.Name) {
				continue
			}
			if err := s.collectRemovableFiles(&l); err != nil {
				return nil, err
			}
			if l.Bytes == 0 && l.Name != s.rollbackSourceName() {
				continue
			}
			l.InServer = l.Name == s.rollbackSourceName() && s.current.Source.Tenant != ""
			if l.Needed, err = s.reasonToKeep(ctx, &l); err != nil {
				return nil, err
			}
			if reconcile.MayHaveReadCopyAsHook(ctx, s.flow.Goal()) {
				l.Needed = "only the hook's login works here, and it may reach a copy of the database; put an operator's URL, with its password, into LOOPX_MIGRATE_POSTGRES"
			}
			l.What = l.description()
			if l.Needed == "" && s.isNeededForRollback(&l) {
				l.Needed, l.Hold = "a rollback needs it", holdRollbackGivenUp
			}
			all = append(all, l)
		}
	}
	return all, nil
}

// leftoverIDs lists the entries of one subfolder of the migration folder. It includes the source of
// the current migration even if that was deleted by hand, so that prune can still give up the
// rollback.
func (s *leftoverSurvey) leftoverIDs(folder string) (ids []string, err error) {
	entries, err := os.ReadDir(filepath.Join(s.flow.Folder.Dir(), folder))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, entry := range entries {
		ids = append(ids, entry.Name())
	}
	if id, inFolder := strings.CutPrefix(s.rollbackSourceName(), folder+"/"); inFolder && !slices.Contains(ids, id) {
		ids = append(ids, id)
	}
	return ids, nil
}

func (s *leftoverSurvey) canRollBack() bool {
	return s.current != nil && s.current.Phase == manifest.PhasePromoted && !s.current.Final()
}

func (s *leftoverSurvey) isNeededForRollback(l *Leftover) bool {
	return s.canRollBack() && l.migration == s.current && (l.folder == retiredDir || l.folder == frozenDir)
}

// hasHealthProblem reports whether status found a problem that a rollback may solve.
func (s *leftoverSurvey) hasHealthProblem() bool {
	h := s.status.Health
	lacksWork := func(w health.Warning) bool {
		return w.Reason == storeops.WorkOutside || w.Reason == hold.CommitsMissing
	}
	return h.Answer == "no" || slices.ContainsFunc(h.Warnings, lacksWork)
}

// rollbackSourceName returns the name of the leftover that a rollback would start from. It is empty
// if no rollback is possible.
func (s *leftoverSurvey) rollbackSourceName() string {
	switch {
	case !s.canRollBack():
		return ""
	case s.current.Kept != nil:
		return frozenDir + "/" + s.current.MigrationID
	}
	return retiredDir + "/" + s.current.MigrationID
}

// collectRemovableFiles fills in the files and folders that removing l deletes, with their size and
// age. The Markdown files saved in frozen/ are never deleted, because they have prose and Todo
// lines that no store has. Pruning such a leftover only gives up the rollback.
func (s *leftoverSurvey) collectRemovableFiles(l *Leftover) error {
	if _, err := os.Lstat(l.dir); errors.Is(err, fs.ErrNotExist) || l.folder == frozenDir {
		return nil
	}
	err := filepath.WalkDir(l.dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			l.dirs = append(l.dirs, path)
			return nil
		case path != l.dir && !s.mayRemoveFile(l, path):
			return nil
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		l.files, l.Bytes = append(l.files, path), l.Bytes+info.Size()
		if l.Since.Before(info.ModTime()) {
			l.Since = info.ModTime().UTC()
		}
		return nil
	})
	slices.Reverse(l.dirs)
	return err
}

// mayRemoveFile reports whether prune may delete a file of the leftover. Prune keeps the user's own
// files that a restore replaced or a rollback wrote, because no store has their prose. It also keeps
// the identity file of a candidate journal, which is needed to read that journal wherever it is
// moved.
func (s *leftoverSurvey) mayRemoveFile(l *Leftover, path string) bool {
	name, place := path[len(l.dir)+1:], s.flow.Place
	switch {
	case path == s.stagedIdentityPath(l), name == filepath.Join("return", "files.json"):
		return false
	case strings.HasPrefix(l.id, restorePrefix):
		return strings.HasPrefix(name, filepath.Base(place.Database())) || name == filepath.Base(place.Journal())
	}
	return true
}

func (s *leftoverSurvey) stagedIdentityPath(l *Leftover) string {
	return filepath.Join(s.flow.Folder.Staging(l.id), filepath.Base(s.flow.Place.StoreIdentity()))
}

func (l *Leftover) description() string {
	switch {
	case l.folder == frozenDir:
		return "original Markdown files"
	case l.InServer:
		return "original rows in PostgreSQL"
	case l.folder == retiredDir:
		return "original store"
	case l.folder == stagingDir:
		return "unused copy"
	case strings.HasPrefix(l.id, restorePrefix):
		return "store that a restore replaced"
	}
	return "store taken out of use"
}

// reasonToKeep says why a leftover must be kept even if the rollback is given up, or returns "".
// Anything that cannot be verified to be redundant is kept.
func (s *leftoverSurvey) reasonToKeep(ctx context.Context, l *Leftover) (string, error) {
	needsNoManifest := strings.HasPrefix(l.id, restorePrefix) || strings.HasPrefix(l.id, fenceid.Adoption+"-") || l.id == adopt.JoinQuarantine
	switch m := s.current; {
	case s.status.State == "handed_over":
		return "the Goal was handed over", nil
	case l.migration == nil && (l.folder != quarantineDir || !needsNoManifest):
		return "no manifest describes it", nil
	case s.status.State == "unfinished":
		return "a command is unfinished", nil
	case m != nil && l.migration == m && !m.Phase.Closed() && m.Phase != manifest.PhasePromoted:
		return "its migration is open", nil
	case l.migration != nil && l.migration != m && s.mayBecomeCurrentMigration(l.migration):
		return "it may be needed for a rollback: no later migration is known to be promoted", nil
	case !s.status.Position.Live():
		return "the Goal is not live; run status", nil
	case s.isNeededForRollback(l) && s.hasHealthProblem():
		return "status reports a problem that a rollback may solve", nil
	}
	if why, err := s.reasonToKeepLinkedFiles(l); why != "" || err != nil {
		return why, err
	}
	if l.Name == s.rollbackSourceName() {
		if has, err := s.authorityHasHistoryPrefix(ctx, l.migration.Source.Cursor, l.migration.Source.LogicalDigest); !has {
			return "the authority does not have all commits of that migration", err
		}
	}
	for _, path := range l.files {
		if why, err := s.reasonToKeepOnlyCopy(ctx, l, path); why != "" || err != nil {
			return why, err
		}
	}
	return "", nil
}

// mayBecomeCurrentMigration reports whether a closed migration may become the current one again, so
// that it could be rolled back. Aborting a migration makes its predecessor current again, and that
// abort may have been killed halfway. An older manifest may also have been restored.
func (s *leftoverSurvey) mayBecomeCurrentMigration(closed *manifest.Manifest) bool {
	if closed.Final() {
		return false
	}
	for _, later := range s.manifests {
		if later.Previous == closed.MigrationID && manifest.IsPromotionFinished(later) {
			return false
		}
	}
	namesAuthority := func(m *manifest.Manifest) bool {
		return m != nil && m.Phase == manifest.PhasePromoted && m.Target.Identity == s.observed.Authority().Identity
	}
	return s.current != nil && s.current.Previous == closed.MigrationID || namesAuthority(closed) && !namesAuthority(s.current)
}

func (s *leftoverSurvey) authorityRef() driver.Ref {
	return storeops.QuickReadRef(s.flow.Goal(), s.observed.Authority())
}

// reasonToKeepLinkedFiles returns a reason to keep l if it contains a symbolic link or the authority's
// own file. Links are copied along with a runtime root, and the original root may still need their
// targets.
func (s *leftoverSurvey) reasonToKeepLinkedFiles(l *Leftover) (string, error) {
	authorityFile, _ := os.Stat(s.authorityRef().Path) // nil for PostgreSQL, which has no file
	for _, path := range append([]string{filepath.Dir(l.dir)}, l.files...) {
		switch info, err := os.Lstat(path); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return "", err
		case !info.IsDir() && !info.Mode().IsRegular():
			return filepath.Base(path) + " is a link whose target may be needed elsewhere", nil
		case os.SameFile(authorityFile, info):
			return "the authority is a link to it", nil
		}
	}
	return "", nil
}

// authorityHasHistoryPrefix verifies the authority from its first commit, and reports whether its commits
// up to the given cursor have the given digest.
func (s *leftoverSurvey) authorityHasHistoryPrefix(ctx context.Context, end authority.Cursor, history authority.Digest) (bool, error) {
	if !s.flow.InStore(s.observed) {
		return false, nil
	}
	digest, _, err := s.flow.Goal().DigestThrough(ctx, s.authorityRef(), end)
	return err == nil && digest == history, err
}

// reasonToKeepOnlyCopy returns a reason to keep a file that may hold data which the authority
// lacks, or "".
func (s *leftoverSurvey) reasonToKeepOnlyCopy(ctx context.Context, l *Leftover, path string) (string, error) {
	g := s.flow.Goal()
	ref := driver.Ref{Goal: s.flow.Place.GoalID(), Path: path, Access: driver.AccessReadOnly}
	switch {
	case strings.HasSuffix(path, ".sqlite"):
		ref.Kind = authority.KindSQLite
	case l.migration != nil && strings.HasSuffix(path, filepath.Base(s.flow.Place.Selector())): // of a preselected store
		return "", nil
	case strings.HasSuffix(path, ".json"):
		if ref.Kind, ref.IdentityFile = authority.KindFile, s.stagedIdentityPath(l); !pathname.Exists(ref.IdentityFile) {
			ref.IdentityFile = s.flow.Place.StoreIdentity()
		}
	case isLockOrTempFile(path), strings.HasSuffix(path, ".sqlite-shm"):
		return "", nil
	case strings.HasSuffix(path, ".sqlite-wal"), strings.HasSuffix(path, ".sqlite-journal"):
		return reasonToKeepSQLiteLog(path)
	default:
		return filepath.Base(path) + " is not a store", nil
	}
	verified, err := g.Verify(ctx, ref, nil, authority.Bookmark{})
	if class, _ := authority.ReasonOf(err); class == authority.ClassFailed || class == authority.ClassUnavailable {
		return "it cannot be read, and may have commits that the authority lacks", nil
	}
	switch {
	case err != nil:
		return "", err
	case verified.End.Cursor == 0, s.isAbortedImport(ctx, l.migration, verified):
		return "", nil
	case l.id == adopt.JoinQuarantine && verified.End.Cursor == 1 && adopt.HasNoTodosOrLeases(verified.Head): // as loopx bootstrap made it
		return "", nil
	case !s.flow.InStore(s.observed):
		return "the Goal is in Markdown files, which keep no history", nil
	}
	if contained, err := s.authorityHasHistoryPrefix(ctx, verified.End.Cursor, verified.Logical); !contained {
		return "it has commits that the authority lacks", err
	}
	return "", nil
}

// isLockOrTempFile reports whether a file is a lock or an unfinished write. Neither can hold an
// acknowledged commit.
func isLockOrTempFile(path string) bool {
	return parts.Transient(filepath.Base(path), func() []byte {
		text, err := system.ReadFile(path)
		if err != nil {
			return []byte("unreadable")
		}
		return text
	})
}

// reasonToKeepSQLiteLog returns a reason to keep a non-empty SQLite log whose database is missing.
// Any other log is verified together with its database.
func reasonToKeepSQLiteLog(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil || info.Size() == 0 || pathname.Exists(path[:strings.LastIndexByte(path, '-')]) {
		return "", err
	}
	return filepath.Base(path) + " cannot be read without its database, and may have commits that the authority lacks", nil
}

// isAbortedImport reports whether a store holds only an aborted import of Markdown files. Commits
// before the import are allowed if the archive of an earlier rollback also has them. Such a store can
// be removed although the authority lacks the import, because no agent has a receipt for it.
func (s *leftoverSurvey) isAbortedImport(ctx context.Context, m *manifest.Manifest, store storeops.Verification) bool {
	if m == nil || m.Kept == nil || m.Phase != manifest.PhaseAborted || m.Promotion != nil {
		return false
	}
	var retained reconcile.History
	if m.Retained != nil {
		archive, err := reconcile.ReadArchive(ctx, s.flow.Goal(), *m.Retained)
		if err != nil || !archive.Has(m.Retained.Cursor, m.Retained.Logical) {
			return false // the store may have the only copy of those receipts
		}
		retained = archive.History
	}
	return store.Logical == m.Source.LogicalDigest || retained.Has(store.End.Cursor, store.Logical)
}
