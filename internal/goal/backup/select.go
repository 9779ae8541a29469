package backup

import (
	"archive/tar"
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// selection is the members that a Goal needs, and where they go.
type selection struct {
	f       *File
	goal    Goal
	stage   Stage
	files   []stagedMember
	omitted omissions
	// stateFiles are the state file's original path, as given by the registry entry and by the manifest.
	stateFiles []string
	Contents
}

// stagedMember is a member and its path in the stage.
type stagedMember struct {
	name string
	// The file is written to dir/rest. Only rest, which is slash-separated, can come from the backup.
	dir, rest string
	// exact marks a file that LoopX would not find under another name.
	exact bool
}

// selectMembers selects the members that a Goal needs. It fails on a defect in one of them, and ignores defects in
// other members.
func (f *File) selectMembers(g Goal, stage Stage) (*selection, error) {
	s := &selection{f: f, goal: g, stage: stage, omitted: slices.Clone(omissions(f.manifest.own.Omitted))}
	s.stateFiles = []string{cleanSlashes(g.StateFile), cleanSlashes(f.findIncludedPath(stateKey + g.ID).Source)}
	if count := string(g.Entry.Get("authority_source_count")); count != "" && count != "0" {
		s.omitted.add("the backup lacks the project's registry, and the machine's has only a summary of the Goal's authority sources")
	}
	for _, choose := range []func() error{s.selectHistory, s.selectRetainedArchive, s.selectStateFile, s.selectFolders, s.selectPreferences, s.selectOfferedValidations, s.noteOmittedHostFiles, s.noteUnknownFiles, s.checkUnpackedSize} {
		if err := choose(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// checkUnpackedSize refuses a selection whose total size exceeds the limit for unpacking. A hard link takes no room in
// the backup, but is extracted as a full copy.
func (s *selection) checkUnpackedSize() error {
	left := s.f.unpackedSizeLimit()
	for _, file := range s.files {
		if left -= s.f.members[file.name].size; left < 0 && s.f.folder == "" {
			return invalidBackupError("%s", errExpands)
		}
	}
	return nil
}

// selectOfferedValidations selects the validation commands that joined hosts had offered.
func (s *selection) selectOfferedValidations() error {
	name, _, err := s.f.firstIntactFile(s.f.memberNamesForPath(s.originalPath(parts.Offers))...)
	if name != "" {
		s.add(name, s.stage.Path(parts.Offers))
	}
	return err
}

func (s *selection) add(name, to string) {
	s.files = append(s.files, stagedMember{name, filepath.Dir(to), filepath.Base(to), true})
}

// originalPath returns the path that a part had on the machine that wrote the backup.
func (s *selection) originalPath(part parts.File) string {
	base := s.goal.Root
	if part.Base == parts.Project {
		base = s.projectPath()
	}
	return path.Join(cleanSlashes(base), part.Path(s.goal.ID))
}

// projectPath returns the project's folder as it appears in LoopX's manifest, that is, with links resolved.
func (s *selection) projectPath() string {
	if project, is := strings.CutSuffix(s.stateFiles[1], "/"+cleanSlashes(s.goal.Entry.Text("state_file"))); is && s.f.manifest.OwnText == nil {
		return project
	}
	return s.goal.Project
}

// memberNamesForStagedFile returns the member names under which a file of the staged runtime root would be stored.
func (s *selection) memberNamesForStagedFile(staged string) []string {
	return s.f.memberNamesForPath(path.Join(cleanSlashes(s.goal.Root), s.stage.Place.Rel(staged)))
}

// selectHistory selects the members that hold the Goal's commits, by LoopX's rules for finding the authority.
func (s *selection) selectHistory() error {
	place, capture := s.stage.Place, captureFolder(s.goal.ID)
	archive, errArchive := s.f.requireIntactFile(capture + "/authority.jsonl")
	captured, errFence := s.f.requireIntactFile(capture + "/writer-fence.json")
	if err := errors.Join(errArchive, errFence); err != nil {
		return err
	}
	// Without a writer fence the Markdown files are the authority, even if there is a store, unless the export
	// states that it read a store.
	if archive != "" && (captured != "" || s.f.manifest.own.Store != "") {
		s.Archive = filepath.Join(s.stage.Dir, "authority.jsonl")
		s.add(archive, s.Archive)
		if captured != "" {
			s.add(captured, place.WriterFence())
		}
		return nil
	}
	selected, frozen, err := s.readSelector()
	if err != nil {
		return err
	}
	fenced, err := s.f.requireIntactFile(s.memberNamesForStagedFile(place.WriterFence())...)
	switch {
	case err != nil:
		return err
	case fenced == "", frozen.From == authority.KindLegacy:
		s.Kind = authority.KindLegacy
		return nil
	case selected == authority.KindPostgreSQL:
		return failure.Refuse(failure.KindRefused, "backup_lacks_history", "Goal %s was in PostgreSQL, which LoopX does not back up", s.goal.ID).
			WithRemedy("restore a file from export --to backup:FILE, or continue in the server with adopt")
	}
	s.add(fenced, place.WriterFence())
	return s.selectStoreFiles(selected, frozen.MigrationID)
}

// readSmallFile returns the backup's content for a small file of the runtime root, or nil.
func (s *selection) readSmallFile(staged string) ([]byte, error) {
	name, err := s.f.requireIntactFile(s.memberNamesForStagedFile(staged)...)
	if name == "" {
		return nil, err
	}
	return s.f.members[name].text, nil
}

// readSelector returns the kind of store that the backup's selector names, or named before it was frozen. The kind
// is "" if there is no valid selector.
func (s *selection) readSelector() (kind authority.Kind, frozen fence.Frozen, err error) {
	text, err := s.readSmallFile(s.stage.Place.Selector())
	if json.Unmarshal(text, &frozen) == nil && frozen.SchemaVersion == fence.FrozenSchema {
		text = []byte(frozen.Original.Text)
	}
	var selected fence.Selection
	_ = json.Unmarshal(text, &selected) // without a valid selector, the store that exists is used
	return selected.Provider, frozen, err
}

// selectStoreFiles selects the store's own files. A migration that froze the Goal may have moved them already.
func (s *selection) selectStoreFiles(selected authority.Kind, migration string) error {
	place := s.stage.Place
	if selected == "" {
		selected = authority.KindFile
		if migration == "" && slices.ContainsFunc(s.memberNamesForStagedFile(place.Database()), func(name string) bool { return s.f.members[name] != nil }) {
			selected = authority.KindSQLite
		}
	}
	store, beside := place.Database(), place.Database()+"-wal"
	s.Kind = authority.KindSQLite
	if selected == authority.KindFile {
		s.Kind, store, beside = selected, place.Journal(), place.StoreIdentity()
	}
	name, err := s.f.requireIntactFile(s.memberNamesForStagedFile(store)...)
	for _, folder := range []string{manifest.Open(place).Retired(migration), manifest.Open(place).Quarantine(migration)} {
		if name == "" && err == nil && migration != "" {
			name, err = s.f.requireIntactFile(s.memberNamesForStagedFile(filepath.Join(folder, filepath.Base(store)))...)
		}
	}
	if name == "" {
		return cmp.Or(err, error(failure.Refuse(failure.KindRefused, "backup_lacks_history", "the backup has no store of Goal %s", s.goal.ID).
			WithRemedy("use an earlier backup")))
	}
	s.add(name, store)
	if name, err = s.f.requireIntactFile(s.memberNamesForStagedFile(beside)...); name != "" {
		s.add(name, beside)
	}
	return err
}

// selectRetainedArchive selects the commits that a rollback could not write into the Markdown files. In LoopX's
// backups, the manifest of the last migration names their archive.
func (s *selection) selectRetainedArchive() error {
	if s.Kind != authority.KindLegacy {
		return nil
	}
	archive := s.f.manifest.own.Retained
	if archive == nil {
		var sealed struct{ Body *manifest.Manifest }
		text, err := s.readSmallFile(filepath.Join(s.stage.Place.Migration(), manifestName))
		if err != nil || text != nil && json.Unmarshal(text, &sealed) != nil {
			s.omitted.add("the record of the Goal's last migration cannot be read, so any retained receipts are left out")
			return nil //nolint:nilerr // the Markdown files are complete without it
		}
		archive = sealed.Body.RetainedArchive()
	}
	if archive == nil {
		return nil
	}
	if !fs.ValidPath(archive.Where) || strings.ContainsAny(archive.Where, `\:`) || !parts.Retained.Contains(s.goal.ID, archive.Where) {
		return invalidBackupError("it names %q as the archive of a rollback", truncateName(archive.Where))
	}
	to := filepath.Join(s.stage.Place.Root(), filepath.FromSlash(archive.Where))
	name, _, err := s.f.firstIntactFile(s.memberNamesForStagedFile(to)...)
	if name == "" {
		s.omitted.add("the backup lacks %s, so the receipts from before the Goal's rollback are left out", quotePath(archive.Where))
		return err
	}
	s.add(name, to)
	s.Retained = archive
	return nil
}

// findStateFile is firstIntactFile for the copies of a Goal's state file.
func (f *File) findStateFile(g Goal) (name, link string, err error) {
	copies := f.memberNamesForPath(g.StateFile)
	if t := f.findIncludedPath(stateKey + g.ID); t.Member != "" {
		copies = append([]string{t.Member}, copies...)
	}
	return f.firstIntactFile(copies...)
}

func (s *selection) selectStateFile() error {
	name, link, err := s.f.findStateFile(s.goal)
	switch {
	case err != nil:
		return err
	case name == "" && s.Kind == authority.KindLegacy:
		return failure.Refuse(failure.KindRefused, "backup_lacks_history", "the backup has neither a store nor the state file of Goal %s; LoopX follows no link when it makes one", s.goal.ID).
			WithRemedy("use another backup, such as one from export --to backup:FILE")
	case link != "":
		s.omitted.add("the state file was a link, and the backup has only the link; the Goal's prose is missing from it")
	case name != "" && s.f.members[name].size > system.MaxState:
		return invalidBackupError("the Goal's state file exceeds %s", system.MiB(system.MaxState))
	case name != "":
		s.add(name, s.stage.StateFile())
	}
	if s.Kind != authority.KindLegacy {
		return nil
	}
	// An event log overrides the Markdown, and cutover has a hold for it.
	log, err := s.f.requireIntactFile(s.f.memberNamesForPath(path.Join(path.Dir(cleanSlashes(s.goal.StateFile)), eventLog))...)
	if log != "" {
		s.add(log, filepath.Join(filepath.Dir(s.stage.StateFile()), eventLog))
	}
	return err
}

// selectFolders selects the Goal's folders that are copied unchanged.
func (s *selection) selectFolders() error {
	seen := map[string]bool{} // if the project is the home folder, its notes folder is also goals/ID
	for _, part := range parts.Copied() {
		if source := s.originalPath(part); !seen[source] {
			seen[source] = true
			if err := s.selectFolder(part, source, s.stage.Path(part)); err != nil {
				return err
			}
		}
	}
	return nil
}

// selectFolder selects the files that were in a folder of the original machine.
func (s *selection) selectFolder(part parts.File, source, to string) error {
	tree, err := s.f.folderMembers(source)
	if err != nil {
		return err
	}
	if _, link, _ := s.f.firstIntactFile(s.f.memberNamesForPath(source)...); link != "" && len(tree) == 0 {
		tree["."] = link
	}
	for _, rest := range slices.Sorted(maps.Keys(tree)) {
		name := tree[rest]
		m, inRoot := s.f.members[name], path.Join(part.Path(s.goal.ID), rest)
		inner, _ := parts.Classify(s.goal.ID, part.Base, inRoot)
		switch {
		case slices.Contains(s.stateFiles, source+"/"+rest), m.transient && (m.defect == "" || m.defect == unlisted), m.kind == tar.TypeDir && m.defect == "":
		case m.defect != "":
			return m.refusal(name)
		case m.isLink() && s.Kind == authority.KindLegacy && (inner == parts.Leases || inner == parts.GoalFolder && rest == "."):
			return linkRefusal(name)
		case m.isLink():
			s.omitted.add("%s (%s) was a link or a pipe, and the backup has nothing of what it led to", quotePath(path.Join(source, rest)), inner.Name)
		case s.f.members[path.Dir(name)].isFile():
			return invalidBackupError("its member %q lies below a file", truncateName(name))
		default:
			s.files = append(s.files, stagedMember{name, to, rest, inner != part || part == parts.Scheduler || part == parts.Preferences})
		}
	}
	return nil
}

// selectPreferences selects the remembered instructions that were in force for the Goal.
func (s *selection) selectPreferences() error {
	source := s.originalPath(parts.Preferences)
	tree, err := s.f.folderMembers(source)
	if err != nil {
		return err
	}
	if _, link, _ := s.f.firstIntactFile(s.f.memberNamesForPath(source)...); link != "" {
		s.omitted.add("%s (%s) was a link, and the backup has nothing of what it led to", quotePath(source), parts.Preferences.Name)
	}
	for _, rest := range slices.Sorted(maps.Keys(tree)) {
		folder, file, _ := strings.Cut(rest, "/")
		m := s.f.members[tree[rest]]
		switch {
		case file != preferenceJournal:
		case m.scope != nil && s.scopeWasInUse(*m.scope) && isHash(folder):
			if err := s.selectFolder(parts.Preferences, source+"/"+folder, filepath.Join(s.stage.Path(parts.Preferences), folder)); err != nil {
				return err
			}
		case m.scope == nil, m.defect != "":
			if s.f.manifest.OwnText != nil && m.defect != "" { // an export contains only this Goal's instructions
				return m.refusal(tree[rest])
			}
			s.omitted.add("the remembered instructions in %s cannot be read, and may be this Goal's", quotePath(source+"/"+folder))
		case m.scope.GoalID == s.goal.ID:
			s.omitted.add("%s", describeOutdatedPreferences(*m.scope))
		}
	}
	return nil
}

// scopeWasInUse reports whether LoopX on the original machine used the instructions of a scope. An export contains no
// unused ones.
func (s *selection) scopeWasInUse(scope Scope) bool {
	return scope.GoalID == s.goal.ID && (s.f.manifest.OwnText != nil ||
		scope.GoalInstanceID == s.goal.Entry.Text("goal_instance_id") && slices.Contains(s.stateFiles, cleanSlashes(scope.StateRef)))
}

func describeOutdatedPreferences(scope Scope) string {
	return "the instructions that " + quotePath(scope.AgentID) + " remembered for an earlier Goal of this id, at " + quotePath(scope.StateRef) + ", are left out; LoopX no longer used them"
}

func isHash(name string) bool {
	return len(name) == 64 && strings.Trim(name, "0123456789abcdef") == ""
}
