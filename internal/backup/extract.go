package backup

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Stage is a private folder that holds the files of one Goal.
type Stage struct {
	Dir string
	// Place is a runtime root in it, with the writer fence, goals/ID and any raw store.
	Place authority.Place
}

// NewStage names the places in a folder, which must be absolute.
func NewStage(dir, id string) (Stage, error) {
	place, err := authority.NewPlace(filepath.Join(dir, "root"), id)
	return Stage{dir, place}, err
}

// StateFile is the staged state file.
func (s Stage) StateFile() string { return filepath.Join(s.Dir, "project", "ACTIVE_GOAL_STATE.md") }

// Files is the staged goals/ID.
func (s Stage) Files() string { return GoalFiles(s.Place) }

// GoalFiles is the folder of a Goal's run history, validation declarations and logs.
func GoalFiles(place authority.Place) string {
	return filepath.Join(place.Root(), "goals", place.GoalID())
}

// Contents says where the history of an extracted Goal is.
type Contents struct {
	// Archive is the path of a portable archive. Without one, Kind names the raw store in the stage.
	Archive string
	Kind    authority.Kind
	// Links counts the links in goals/ID that were left out.
	Links int
}

// selection is the members that are needed, and where they go.
type selection struct {
	f     *File
	goal  Goal
	stage Stage
	root  map[string]string // members by their path below the runtime root
	to    map[string]string // paths in the stage by member
	Contents
}

// Extract copies what a Goal needs into an empty stage. It creates only regular files and
// folders, with its own modes, and syncs nothing.
func (f *File) Extract(ctx context.Context, g Goal, stage Stage) (Contents, error) {
	if f.Portable {
		return Contents{Archive: f.Path}, nil
	}
	s := &selection{f: f, goal: g, stage: stage, root: map[string]string{}, to: map[string]string{}}
	for name := range f.members {
		if at := g.inRoot(name); at != "" {
			s.root[at] = name
		}
	}
	for _, choose := range []func() error{s.history, s.files, s.state, s.fits} {
		if err := choose(); err != nil {
			return Contents{}, err
		}
	}
	return s.Contents, s.copy(ctx)
}

// member finds the file that was at a path of the staged runtime root, or returns "".
func (s *selection) member(staged string) (string, error) {
	at := s.stage.Place.Rel(staged)
	for above := at; above != "."; above = path.Dir(above) {
		if err := s.f.notLinked(s.root[above]); err != nil {
			return "", err
		}
	}
	return s.f.regular(s.root[at])
}

// take selects the files that were at these paths, and reports whether the first one is there.
func (s *selection) take(staged ...string) (there bool, err error) {
	for i, to := range staged {
		name, err := s.member(to)
		if err != nil || name == "" && i == 0 {
			return false, err
		}
		if name != "" {
			s.to[name] = to
		}
	}
	return true, nil
}

// history chooses by LoopX's rules where the Goal's commits are.
func (s *selection) history() error {
	place, capture := s.stage.Place, "authority-captures/"+authority.GoalHash(s.goal.ID)
	archive, errArchive := s.f.regular(capture + "/authority.jsonl")
	captured, errFence := s.f.regular(capture + "/writer-fence.json")
	if err := errors.Join(errArchive, errFence); err != nil {
		return err
	}
	if archive != "" && captured != "" { // without a fence the Markdown files count, whatever store there is
		s.Archive = filepath.Join(s.stage.Dir, "authority.jsonl")
		s.to[archive], s.to[captured] = s.Archive, place.WriterFence()
		return nil
	}
	selected, frozen, err := s.selector()
	if err != nil {
		return err
	}
	fenced, err := s.member(place.WriterFence())
	switch {
	case err != nil:
		return err
	case fenced == "", frozen.From == authority.KindLegacy:
		s.Kind = authority.KindLegacy
		return nil
	case selected == authority.KindPostgreSQL:
		return hold.Refuse(hold.KindRefused, "backup_lacks_history", "Goal %s was in PostgreSQL, which LoopX does not back up; "+
			"restore a file from export --to backup:FILE, or continue in the server with adopt", s.goal.ID)
	}
	s.to[fenced] = place.WriterFence()
	return s.rawStore(selected, frozen.MigrationID)
}

// selector reads the kind of store that took writes, also before a freeze. It is empty if no selector says.
func (s *selection) selector() (kind authority.Kind, frozen fence.Frozen, err error) {
	name, err := s.member(s.stage.Place.Selector())
	text := s.f.small[name]
	if json.Unmarshal(text, &frozen) == nil && frozen.SchemaVersion == fence.FrozenSchema {
		text = []byte(frozen.Original.Text)
	}
	var selected fence.Selection
	_ = json.Unmarshal(text, &selected) // the store that is there decides then
	return selected.Provider, frozen, err
}

// rawStore selects the store's own files. A migration that froze the Goal may have moved them already.
func (s *selection) rawStore(selected authority.Kind, migration string) (err error) {
	place := s.stage.Place
	if selected == "" {
		selected = authority.KindFile
		if s.root[place.Rel(place.Database())] != "" && migration == "" {
			selected = authority.KindSQLite
		}
	}
	store, beside := place.Database(), place.Database()+"-wal"
	if s.Kind = authority.KindSQLite; selected == authority.KindFile {
		s.Kind, store, beside = selected, place.Journal(), place.StoreIdentity()
	}
	for _, folder := range []string{"retired", "quarantine"} {
		moved := s.root[path.Join(place.Rel(place.Migration()), folder, migration, filepath.Base(store))]
		if at := place.Rel(store); s.root[at] == "" && migration != "" {
			s.root[at] = moved
		}
	}
	if there, err := s.take(store, beside); there || err != nil {
		return err
	}
	return hold.Refuse(hold.KindRefused, "backup_lacks_history", "the backup has no store of Goal %s; use an earlier backup", s.goal.ID)
}

// Transient reports whether a name in goals/ID is that of a lock or a temporary file.
func Transient(name string) bool {
	return strings.HasSuffix(name, ".lock") || strings.Contains(name, ".lock.") || strings.Contains(name, ".tmp-") || strings.HasSuffix(name, ".tmp")
}

// essential are the folders of goals/ID that must not be restored in part.
var essential = []string{".", "runs", "task-leases", "todo-validation-declarations"}

func (s *selection) files() error {
	if _, err := s.member(s.stage.Files()); err != nil {
		return err
	}
	folder := s.stage.Place.Rel(s.stage.Files())
	for at, name := range s.root {
		rest, inside := Below(folder, at)
		first, _, _ := strings.Cut(rest, "/")
		switch kind := s.f.members[name].kind; {
		case !inside || kind == tar.TypeDir || slices.ContainsFunc(strings.Split(rest, "/"), Transient):
		case !local(rest) || rest == ".":
			return invalid("its member %q cannot be a file on this system", clip(name))
		case kind == tar.TypeReg:
			if s.f.members[path.Dir(name)].kind == tar.TypeReg {
				return invalid("its member %q lies below a file", clip(name))
			}
			s.to[name] = filepath.Join(s.stage.Files(), filepath.FromSlash(rest))
		case slices.Contains(essential, first):
			return s.f.notLinked(name)
		default:
			s.Links++
		}
	}
	return nil
}

func (s *selection) state() error {
	copies := s.f.copiesOf(s.goal.StateFile)
	if t := s.f.target("registry_active_state:" + s.goal.ID); t.Member != "" {
		copies = append([]string{t.Member}, copies...)
	}
	name, err := s.f.regular(copies...)
	switch {
	case err != nil:
		return err
	case name == "" && s.Kind == authority.KindLegacy:
		return hold.Refuse(hold.KindRefused, "backup_lacks_history", "the backup has neither a store nor the state file of Goal %s", s.goal.ID)
	case s.f.members[name].size > system.MaxState:
		return invalid("the Goal's state file exceeds %s", system.MiB(system.MaxState))
	}
	for _, other := range copies { // a project in the home folder has its state file in goals/ID
		delete(s.to, other)
	}
	if name != "" {
		s.to[name] = s.stage.StateFile()
	}
	if s.Kind != authority.KindLegacy {
		return nil
	}
	// An event log overrides the Markdown, and cutover has a hold for it.
	log, err := s.f.regular(s.f.copiesOf(path.Join(path.Dir(slashed(s.goal.StateFile)), "events.jsonl"))...)
	if log != "" {
		s.to[log] = filepath.Join(filepath.Dir(s.stage.StateFile()), "events.jsonl")
	}
	return err
}

// fits refuses members that would fill the disk. The new store needs room beside them.
func (s *selection) fits() error {
	const block = 4096
	var need int64
	folders := map[string]bool{}
	for name, to := range s.to {
		need += s.f.members[name].size + block
		for dir := filepath.Dir(to); len(dir) > len(s.stage.Dir) && !folders[dir]; dir = filepath.Dir(dir) {
			if folders[dir], need = true, need+block; len(folders) > maxFolders {
				return invalid("the Goal has more than %d folders", maxFolders)
			}
		}
	}
	free, err := system.FreeSpace(s.stage.Dir)
	if err == nil && uint64(2*need) > free {
		return hold.Refuse(hold.KindRefused, "no_space", "the Goal needs %s to be unpacked, and %s are free in %s",
			screen.Size(2*need), screen.Size(int64(free)), filepath.Dir(s.stage.Dir))
	}
	return err
}

// copy reads the file a second time. Each member must be the one that Open saw.
func (s *selection) copy(ctx context.Context) error {
	file, err := system.Open(s.f.Path)
	if err != nil {
		return unreadable(err)
	}
	defer file.Close()
	changed, enough := invalid("it changed while it was read"), errors.New("every member was copied")
	err = s.f.each(ctx, file, func(name string, h *tar.Header, content io.Reader) error {
		to, needed := s.to[name]
		if !needed {
			return nil
		}
		if h.Size != s.f.members[name].size {
			return changed
		}
		sum := sha256.New()
		if err := create(to, io.TeeReader(content, sum)); err != nil {
			return err
		}
		if authority.Digest(sum.Sum(nil)) != s.f.members[name].sha256 {
			return changed
		}
		if delete(s.to, name); len(s.to) == 0 {
			return enough
		}
		return nil
	})
	switch {
	case errors.Is(err, enough):
		return nil
	case err == nil:
		return changed
	}
	return err
}

func create(path string, content io.Reader) error {
	if err := faultio.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	file, err := faultio.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL|system.NoFollow, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return errors.Join(err, file.Close())
}
