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
	// of is the migration that left it, or nil.
	of *manifest.Manifest
}

const (
	quarantine = "quarantine"
	retired    = "retired"
	frozen     = "frozen"
	staging    = "staging"

	restorePrefix = "restore-"
)

// survey is what decides about all leftovers of a Goal.
type survey struct {
	f         *cutover.Flow
	now       cutover.Seen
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
	return s.list(ctx, func(string) bool { return true })
}

func newSurvey(ctx context.Context, f *cutover.Flow) (s *survey, err error) {
	s = &survey{f: f, manifests: map[string]*manifest.Manifest{}}
	if s.now, err = f.Look(ctx); err != nil {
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
	if s.current = s.now.Snapshot.Manifest; s.current != nil {
		s.manifests[s.current.MigrationID] = s.current
	}
	return s, err
}

// list measures and judges the wanted leftovers.
func (s *survey) list(ctx context.Context, wanted func(name string) bool) (all []Leftover, err error) {
	for _, folder := range []string{frozen, quarantine, retired, staging} {
		ids, err := s.ids(folder)
		if err != nil {
			return nil, err
		}
		for _, id := range ids {
			l := Leftover{Name: folder + "/" + id, folder: folder, id: id, dir: filepath.Join(s.f.Folder.Dir(), folder, id), of: s.manifests[id]}
			if !wanted(l.Name) {
				continue
			}
			if err := s.measure(&l); err != nil {
				return nil, err
			}
			if l.Bytes == 0 && l.Name != s.rollbackNeeds() {
				continue
			}
			if l.Needed, err = s.needed(ctx, &l); err != nil {
				return nil, err
			}
			if l.What = l.what(); l.Needed == "" && s.forRollback(&l) {
				l.Needed, l.Hold = "a rollback needs it", holdRollbackGivenUp
			}
			all = append(all, l)
		}
	}
	return all, nil
}

// ids include the source of the current migration even if it was deleted by hand, so that the migration can still be finished.
func (s *survey) ids(folder string) (ids []string, err error) {
	entries, err := os.ReadDir(filepath.Join(s.f.Folder.Dir(), folder))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, entry := range entries {
		ids = append(ids, entry.Name())
	}
	if id, here := strings.CutPrefix(s.rollbackNeeds(), folder+"/"); here && !slices.Contains(ids, id) {
		ids = append(ids, id)
	}
	return ids, nil
}

func (s *survey) canRollBack() bool {
	return s.current != nil && s.current.Phase == manifest.PhasePromoted && !s.current.Final()
}

func (s *survey) forRollback(l *Leftover) bool {
	return s.canRollBack() && l.of == s.current && (l.folder == retired || l.folder == frozen)
}

// troubled reports a problem for which a rollback may be the remedy.
func (s *survey) troubled() bool {
	h := s.status.Health
	return h.Answer == "no" || slices.ContainsFunc(h.Warnings, func(w cutover.Warning) bool { return w.Reason == side.WorkOutside })
}

// rollbackNeeds names the leftover that a rollback would start from, if that is a file.
func (s *survey) rollbackNeeds() string {
	switch {
	case !s.canRollBack() || s.current.Source.Tenant != "":
		return ""
	case s.current.Kept != nil:
		return frozen + "/" + s.current.MigrationID
	}
	return retired + "/" + s.current.MigrationID
}

// measure finds the files that removing a leftover deletes. Those in frozen are never among them: they have
// prose and rows that no store has. Such a leftover stands only for the rollback, which can be given up.
func (s *survey) measure(l *Leftover) error {
	if _, err := os.Lstat(l.dir); errors.Is(err, fs.ErrNotExist) || l.folder == frozen {
		return nil
	}
	err := filepath.WalkDir(l.dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			l.dirs = append(l.dirs, path)
			return nil
		case path != l.dir && !s.covers(l, path):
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

// covers is false for the user's own files that a restore replaced or a rollback wrote. No store has their prose.
// The identity file of a staged journal stays too: the journal is read with it wherever it is moved.
func (s *survey) covers(l *Leftover, path string) bool {
	name, place := path[len(l.dir)+1:], s.f.Place
	switch {
	case path == s.stagedIdentity(l), name == filepath.Join("return", "files.json"):
		return false
	case strings.HasPrefix(l.id, restorePrefix):
		return strings.HasPrefix(name, filepath.Base(place.Database())) || name == filepath.Base(place.Journal())
	}
	return true
}

func (s *survey) stagedIdentity(l *Leftover) string {
	return filepath.Join(s.f.Folder.Staging(l.id), filepath.Base(s.f.Place.StoreIdentity()))
}

func (l *Leftover) what() string {
	switch {
	case l.folder == frozen:
		return "original Markdown files"
	case l.folder == retired:
		return "original store"
	case l.folder == staging:
		return "unused copy"
	case strings.HasPrefix(l.id, restorePrefix):
		return "store that a restore replaced"
	}
	return "store taken out of use"
}

// needed says why a leftover has to stay, apart from a rollback. What is not proved to be superfluous is needed.
func (s *survey) needed(ctx context.Context, l *Leftover) (string, error) {
	besideMigrations := strings.HasPrefix(l.id, restorePrefix) || strings.HasPrefix(l.id, "adopt-") || l.id == joinQuarantine
	switch m := s.current; {
	case s.status.State == "handed_over":
		return "the Goal was handed over", nil
	case l.of == nil && (l.folder != quarantine || !besideMigrations):
		return "no manifest says what it is", nil
	case s.status.State == "unfinished":
		return "a command is unfinished", nil
	case m != nil && l.of == m && !m.Phase.Closed() && m.Phase != manifest.PhasePromoted:
		return "its migration is open", nil
	case l.of != nil && l.of != m && s.mayReturn(l.of):
		return "it may be needed for a rollback: no later migration is known to be promoted", nil
	case !s.status.Position.Live():
		return "the Goal is not live; run status", nil
	case s.forRollback(l) && s.troubled():
		return "status reports a problem that a rollback may solve", nil
	}
	if why, err := s.linked(l); why != "" || err != nil {
		return why, err
	}
	if l.Name == s.rollbackNeeds() {
		if has, err := s.contains(ctx, l.of.Source.Cursor, l.of.Source.LogicalDigest); !has {
			return "the authority does not have all commits of that migration", err
		}
	}
	for _, path := range l.files {
		if why, err := s.onlyCopy(ctx, l, path); why != "" || err != nil {
			return why, err
		}
	}
	return "", nil
}

// mayReturn reports whether a closed migration may become current again, and with it its rollback. An abort that
// was killed has not reinstated it yet, and a manifest that was restored may be older than it.
func (s *survey) mayReturn(closed *manifest.Manifest) bool {
	if closed.Final() {
		return false
	}
	for _, later := range s.manifests {
		if later.Previous == closed.MigrationID && later.Promotion != nil && later.Promotion.FullReread {
			return false
		}
	}
	leads := func(m *manifest.Manifest) bool {
		return m != nil && m.Phase == manifest.PhasePromoted && m.Target.Identity == s.now.Authority().Identity
	}
	return s.current != nil && s.current.Previous == closed.MigrationID || leads(closed) && !leads(s.current)
}

func (s *survey) live() side.Ref { return side.Beside(s.f.Goal(), s.now.Authority()) }

// linked finds links out of the folder. They come along when a runtime root is copied, and the original may need what is there.
func (s *survey) linked(l *Leftover) (string, error) {
	own, _ := os.Stat(s.live().Path) // a server has no file
	for _, path := range append([]string{filepath.Dir(l.dir)}, l.files...) {
		switch info, err := os.Lstat(path); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return "", err
		case !info.IsDir() && !info.Mode().IsRegular():
			return filepath.Base(path) + " is a link: what is there may be needed elsewhere", nil
		case os.SameFile(own, info):
			return "the authority is a link to it", nil
		}
	}
	return "", nil
}

// contains verifies the authority from its first commit, and reports whether it begins with a history.
func (s *survey) contains(ctx context.Context, end authority.Cursor, history authority.Digest) (bool, error) {
	if !s.f.InStore(s.now) {
		return false, nil
	}
	digest, _, err := s.f.Goal().Through(ctx, s.live(), end)
	return err == nil && digest == history, err
}

// onlyCopy says why a file may hold something that the Goal has nowhere else.
func (s *survey) onlyCopy(ctx context.Context, l *Leftover, path string) (string, error) {
	g := s.f.Goal()
	ref := side.Ref{Goal: s.f.Place.GoalID(), Path: path, Access: side.AccessUntouched}
	switch {
	case strings.HasSuffix(path, ".sqlite"):
		ref.Kind = authority.KindSQLite
	case strings.HasSuffix(path, ".json"):
		if ref.Kind, ref.IdentityFile = authority.KindFile, s.stagedIdentity(l); !pathname.Exists(ref.IdentityFile) {
			ref.IdentityFile = s.f.Place.StoreIdentity()
		}
	case isTransient(path), strings.HasSuffix(path, ".sqlite-shm"):
		return "", nil
	case strings.HasSuffix(path, ".sqlite-wal"), strings.HasSuffix(path, ".sqlite-journal"):
		return orphanedLog(path)
	default:
		return filepath.Base(path) + " is not a store", nil
	}
	proof, err := g.Prove(ctx, ref, nil, authority.Bookmark{})
	if class, _ := authority.ReasonOf(err); class == authority.ClassFailed || class == authority.ClassUnavailable {
		return "it cannot be read, and may have commits that the authority lacks", nil
	}
	switch {
	case err != nil:
		return "", err
	case proof.End.Cursor == 0, s.isAbortedImport(ctx, l.of, proof):
		return "", nil
	case l.id == joinQuarantine && proof.End.Cursor == 1 && isEmpty(proof.Head): // as loopx bootstrap made it
		return "", nil
	case !s.f.InStore(s.now):
		return "the Goal is in Markdown files, which keep no history", nil
	}
	if contained, err := s.contains(ctx, proof.End.Cursor, proof.Logical); !contained {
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

// orphanedLog keeps a SQLite log whose database is gone. Any other is verified together with its database.
func orphanedLog(path string) (string, error) {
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
		archive, err := reconcile.ReadArchive(ctx, s.f.Goal(), *m.Retained)
		if err != nil || !archive.Has(m.Retained.Cursor, m.Retained.Logical) {
			return false // the store may have the only copy of those receipts
		}
		retained = archive.History
	}
	return store.Logical == m.Source.LogicalDigest || retained.Has(store.End.Cursor, store.Logical)
}
