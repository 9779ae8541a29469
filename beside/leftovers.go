package beside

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
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/parts"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Leftover is what one migration, restore or adoption has left in one folder of this tool.
type Leftover struct {
	Name  string    `json:"name"`  // quarantine/mig-...
	Bytes int64     `json:"bytes"` // that removing it frees
	Since time.Time `json:"since"`
	What  string    `json:"what"`
	// Needed says why it has to stay, and is empty when it can be removed.
	Needed string `json:"needed,omitempty"`
	// Hold is set if only a rollback needs it: the code to accept in order to remove it.
	Hold string `json:"hold,omitempty"`

	folder, id string
	dir        string
	files      []string
	dirs       []string // the deepest first
	// migration is the migration that left it, or nil.
	migration *manifest.Manifest
}

const (
	quarantineDir = "quarantine"
	retiredDir    = "retired"
	frozenDir     = "frozen"
	stagingDir    = "staging"

	restorePrefix = "restore-"
)

// survey is what decides about all leftovers of a Goal.
type survey struct {
	flow      *cutover.Flow
	observed  cutover.Seen
	status    cutover.Status
	current   *manifest.Manifest
	manifests map[string]*manifest.Manifest
}

// Leftovers lists what migrations of the Goal have left in files. It changes nothing.
func Leftovers(ctx context.Context, f *cutover.Flow) ([]Leftover, error) {
	s, err := newSurvey(ctx, f)
	if err != nil {
		return nil, err
	}
	return s.listLeftovers(ctx, func(string) bool { return true })
}

func newSurvey(ctx context.Context, f *cutover.Flow) (s *survey, err error) {
	s = &survey{flow: f, manifests: map[string]*manifest.Manifest{}}
	if s.observed, err = f.Look(ctx); err != nil {
		return nil, err
	}
	if s.status, err = f.Status(ctx); err != nil {
		return nil, err
	}
	closed, err := f.Folder.Closed()
	for _, id := range closed {
		snap, failed := f.Folder.LoadClosed(id)
		if err = errors.Join(err, failed); snap.Manifest != nil {
			s.manifests[id] = snap.Manifest
		}
	}
	if s.current = s.observed.Snapshot.Manifest; s.current != nil {
		s.manifests[s.current.MigrationID] = s.current
	}
	return s, err
}

// listLeftovers measures and judges the wanted leftovers.
func (s *survey) listLeftovers(ctx context.Context, wanted func(name string) bool) (all []Leftover, err error) {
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
			if err := s.collectFiles(&l); err != nil {
				return nil, err
			}
			if l.Bytes == 0 && l.Name != s.rollbackSourceName() {
				continue
			}
			if l.Needed, err = s.reasonToKeep(ctx, &l); err != nil {
				return nil, err
			}
			if l.What = l.description(); l.Needed == "" && s.servesRollback(&l) {
				l.Needed, l.Hold = "a rollback needs it", holdRollbackGivenUp
			}
			all = append(all, l)
		}
	}
	return all, nil
}

// leftoverIDs include the source of the current migration even if it was deleted by hand, so that the migration can still be finished.
func (s *survey) leftoverIDs(folder string) (ids []string, err error) {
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

func (s *survey) canRollBack() bool {
	return s.current != nil && s.current.Phase == manifest.PhasePromoted && !s.current.Final()
}

func (s *survey) servesRollback(l *Leftover) bool {
	return s.canRollBack() && l.migration == s.current && (l.folder == retiredDir || l.folder == frozenDir)
}

// hasHealthProblem reports a problem for which a rollback may be the remedy.
func (s *survey) hasHealthProblem() bool {
	h := s.status.Health
	return h.Answer == "no" || slices.ContainsFunc(h.Warnings, func(w cutover.Warning) bool { return w.Reason == side.WorkOutside })
}

// rollbackSourceName names the leftover that a rollback would start from, if that is a file.
func (s *survey) rollbackSourceName() string {
	switch {
	case !s.canRollBack() || s.current.Source.Tenant != "":
		return ""
	case s.current.Kept != nil:
		return frozenDir + "/" + s.current.MigrationID
	}
	return retiredDir + "/" + s.current.MigrationID
}

// collectFiles finds the files that removing a leftover deletes. Those in frozen are never among them: they have
// prose and rows that no store has. Such a leftover stands only for the rollback, which can be given up.
func (s *survey) collectFiles(l *Leftover) error {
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
		case path != l.dir && !s.mayRemove(l, path):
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

// mayRemove is false for the user's own files that a restore replaced or a rollback wrote. No store has their prose.
// The identity file of a staged journal stays too: the journal is read with it wherever it is moved.
func (s *survey) mayRemove(l *Leftover, path string) bool {
	name, place := path[len(l.dir)+1:], s.flow.Place
	switch {
	case path == s.stagedIdentityFile(l), name == filepath.Join("return", "files.json"):
		return false
	case strings.HasPrefix(l.id, restorePrefix):
		return strings.HasPrefix(name, filepath.Base(place.Database())) || name == filepath.Base(place.Journal())
	}
	return true
}

func (s *survey) stagedIdentityFile(l *Leftover) string {
	return filepath.Join(s.flow.Folder.Staging(l.id), filepath.Base(s.flow.Place.StoreIdentity()))
}

func (l *Leftover) description() string {
	switch {
	case l.folder == frozenDir:
		return "original Markdown files"
	case l.folder == retiredDir:
		return "original store"
	case l.folder == stagingDir:
		return "unused copy"
	case strings.HasPrefix(l.id, restorePrefix):
		return "store that a restore replaced"
	}
	return "store taken out of use"
}

// reasonToKeep says why a leftover has to stay, apart from a rollback. What is not proved to be superfluous is needed.
func (s *survey) reasonToKeep(ctx context.Context, l *Leftover) (string, error) {
	needsNoManifest := strings.HasPrefix(l.id, restorePrefix) || strings.HasPrefix(l.id, "adopt-") || l.id == joinQuarantine
	switch m := s.current; {
	case s.status.State == "handed_over":
		return "the Goal was handed over", nil
	case l.migration == nil && (l.folder != quarantineDir || !needsNoManifest):
		return "no manifest says what it is", nil
	case s.status.State == "unfinished":
		return "a command is unfinished", nil
	case m != nil && l.migration == m && !m.Phase.Closed() && m.Phase != manifest.PhasePromoted:
		return "its migration is open", nil
	case l.migration != nil && l.migration != m && s.mayBecomeCurrent(l.migration):
		return "it may be needed for a rollback: no later migration is known to be promoted", nil
	case !s.status.Position.Live():
		return "the Goal is not live; run status", nil
	case s.servesRollback(l) && s.hasHealthProblem():
		return "status reports a problem that a rollback may solve", nil
	}
	if why, err := s.keepIfLinked(l); why != "" || err != nil {
		return why, err
	}
	if l.Name == s.rollbackSourceName() {
		if has, err := s.authorityHasHistory(ctx, l.migration.Source.Cursor, l.migration.Source.LogicalDigest); !has {
			return "the authority does not have all commits of that migration", err
		}
	}
	for _, path := range l.files {
		if why, err := s.keepIfOnlyCopy(ctx, l, path); why != "" || err != nil {
			return why, err
		}
	}
	return "", nil
}

// mayBecomeCurrent reports whether a closed migration may become current again, and with it its rollback. An abort that
// was killed has not reinstated it yet, and a manifest that was restored may be older than it.
func (s *survey) mayBecomeCurrent(closed *manifest.Manifest) bool {
	if closed.Final() {
		return false
	}
	for _, later := range s.manifests {
		if later.Previous == closed.MigrationID && later.Promotion != nil && later.Promotion.FullReread {
			return false
		}
	}
	namesAuthority := func(m *manifest.Manifest) bool {
		return m != nil && m.Phase == manifest.PhasePromoted && m.Target.Identity == s.observed.Authority().Identity
	}
	return s.current != nil && s.current.Previous == closed.MigrationID || namesAuthority(closed) && !namesAuthority(s.current)
}

func (s *survey) authorityRef() side.Ref { return side.Beside(s.flow.Goal(), s.observed.Authority()) }

// keepIfLinked finds links out of the folder. They come along when a runtime root is copied, and the original may need what is there.
func (s *survey) keepIfLinked(l *Leftover) (string, error) {
	authorityFile, _ := os.Stat(s.authorityRef().Path) // a server has no file
	for _, path := range append([]string{filepath.Dir(l.dir)}, l.files...) {
		switch info, err := os.Lstat(path); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return "", err
		case !info.IsDir() && !info.Mode().IsRegular():
			return filepath.Base(path) + " is a link: what is there may be needed elsewhere", nil
		case os.SameFile(authorityFile, info):
			return "the authority is a link to it", nil
		}
	}
	return "", nil
}

// authorityHasHistory verifies the authority from its first commit, and reports whether it begins with a history.
func (s *survey) authorityHasHistory(ctx context.Context, end authority.Cursor, history authority.Digest) (bool, error) {
	if !s.flow.InStore(s.observed) {
		return false, nil
	}
	digest, _, err := s.flow.Goal().Through(ctx, s.authorityRef(), end)
	return err == nil && digest == history, err
}

// keepIfOnlyCopy says why a file may hold something that the Goal has nowhere else.
func (s *survey) keepIfOnlyCopy(ctx context.Context, l *Leftover, path string) (string, error) {
	g := s.flow.Goal()
	ref := side.Ref{Goal: s.flow.Place.GoalID(), Path: path, Access: side.AccessUntouched}
	switch {
	case strings.HasSuffix(path, ".sqlite"):
		ref.Kind = authority.KindSQLite
	case strings.HasSuffix(path, ".json"):
		if ref.Kind, ref.IdentityFile = authority.KindFile, s.stagedIdentityFile(l); !pathname.Exists(ref.IdentityFile) {
			ref.IdentityFile = s.flow.Place.StoreIdentity()
		}
	case isTransient(path), strings.HasSuffix(path, ".sqlite-shm"):
		return "", nil
	case strings.HasSuffix(path, ".sqlite-wal"), strings.HasSuffix(path, ".sqlite-journal"):
		return keepIfOrphanedLog(path)
	default:
		return filepath.Base(path) + " is not a store", nil
	}
	verified, err := g.Prove(ctx, ref, nil, authority.Bookmark{})
	if class, _ := authority.ReasonOf(err); class == authority.ClassFailed || class == authority.ClassUnavailable {
		return "it cannot be read, and may have commits that the authority lacks", nil
	}
	switch {
	case err != nil:
		return "", err
	case verified.End.Cursor == 0, s.isAbortedImport(ctx, l.migration, verified):
		return "", nil
	case l.id == joinQuarantine && verified.End.Cursor == 1 && isEmptyState(verified.Head): // as loopx bootstrap made it
		return "", nil
	case !s.flow.InStore(s.observed):
		return "the Goal is in Markdown files, which keep no history", nil
	}
	if contained, err := s.authorityHasHistory(ctx, verified.End.Cursor, verified.Logical); !contained {
		return "it has commits that the authority lacks", err
	}
	return "", nil
}

// isTransient reports a lock, or a write that never finished. Nobody was told of a commit in one.
func isTransient(path string) bool {
	return parts.Transient(filepath.Base(path), func() []byte {
		text, err := system.ReadFile(path)
		if err != nil {
			return []byte("unreadable")
		}
		return text
	})
}

// keepIfOrphanedLog keeps a SQLite log whose database is gone. Any other is verified together with its database.
func keepIfOrphanedLog(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil || info.Size() == 0 || pathname.Exists(path[:strings.LastIndexByte(path, '-')]) {
		return "", err
	}
	return filepath.Base(path) + " cannot be read without its database, and may have commits that the authority lacks", nil
}

// isAbortedImport reports whether a store has only the import of Markdown files that stayed the authority, after
// the commits of the retained history. No later history contains that import, and no agent has a receipt of it.
func (s *survey) isAbortedImport(ctx context.Context, m *manifest.Manifest, store side.Proof) bool {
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
