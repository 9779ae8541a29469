package backup

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// omissions are sentences about what belongs to a Goal and is left out.
type omissions []string

func (o *omissions) add(format string, args ...any) { *o = append(*o, fmt.Sprintf(format, args...)) }

// addHostOnlyFile adds a sentence about a part that stays on its host.
func (o *omissions) addHostOnlyFile(part parts.File, where string) {
	if part == parts.Automations {
		o.add("the automation %s names this Goal, and stays on its machine, where it still fires", quotePath(where))
	} else {
		o.add("%s (%s) stays on its machine", quotePath(where), part.Name)
	}
}

// forDisplay limits the number and length of the sentences, and removes control characters for a terminal.
func (o omissions) forDisplay() (sentences []string) {
	const most, longest = 40, 500
	for _, sentence := range o[:min(len(o), most)] {
		sentence = strings.ToValidUTF8(sentence[:min(len(sentence), longest)], "?")
		sentences = append(sentences, strings.Join(strings.FieldsFunc(sentence, isControl), " "))
	}
	if len(o) > most {
		sentences[most-1] = "and " + strconv.Itoa(len(o)-most+1) + " more"
	}
	return sentences
}

// quotePath formats a path for a message, and quotes it only if it has unusual characters.
func quotePath(path string) string {
	if quoted := strconv.Quote(truncateName(path)); strings.ContainsFunc(path, isControl) || strings.Contains(quoted, `\x`) {
		return quoted
	}
	return truncateName(path)
}

// goalPattern returns a pattern that matches a Goal's id as a whole word, or the hash of the id.
func goalPattern(id string) *regexp.Regexp {
	return regexp.MustCompile(`(^|[^\w-]|\\[nt])` + regexp.QuoteMeta(strings.ToValidUTF8(id, "\ufffd")) + `($|[^\w-])|` + authority.GoalHash16(id))
}

// automationFile describes an automation of the Codex app, in a folder of its own.
const automationFile = "automation.toml"

var idleAutomation = regexp.MustCompile(`(?m)^status\s*=\s*"(PAUSED|DELETED)"`)

// belongsToGoal reports whether a file in a part that stays on its host belongs to the Goal, judging by its
// relative path and its text.
func belongsToGoal(part parts.File, goal *regexp.Regexp, rest string, text func() []byte) bool {
	switch {
	case part == parts.Automations:
		return path.Base(rest) == automationFile && goal.Match(text()) && !idleAutomation.Match(text())
	case part.Shared:
		return goal.MatchString(rest) || goal.Match(text())
	}
	return true
}

// noteOmittedHostFiles adds an omission for each part on this host that no backup includes and that the user may miss.
// Unreadable files are skipped.
func (inv *Inventory) noteOmittedHostFiles() {
	s, id := inv.source, inv.source.Place.GoalID()
	for _, part := range parts.Files() {
		where := part.In(s.Place.Root(), s.Project, id)
		switch {
		case !part.Named, part == parts.Automations && s.CodexHome == "", part.Base == parts.Project && s.Project == "":
		case part == parts.Automations:
			for _, file := range filesOfGoal(part, id, filepath.Join(s.CodexHome, filepath.Base(where))) {
				inv.omitted.addHostOnlyFile(part, filepath.Dir(file))
			}
		default:
			base := map[parts.Base]string{parts.Root: s.Place.Root(), parts.Project: s.Project}[part.Base]
			for _, found := range pathname.Glob(base, part.Path(id)) {
				if len(filesOfGoal(part, id, found)) > 0 {
					inv.omitted.addHostOnlyFile(part, found)
				}
			}
		}
	}
}

// projectFolder is LoopX's folder in a project.
const projectFolder = ".loopx"

func (o *omissions) addUnknownFile(where string) {
	o.add("%s stays on its machine, since it is no part of a Goal that this release knows; copy it if you need it", quotePath(where))
}

// noteUnknownFiles adds an omission for each file or folder that package parts does not know. In the project's
// .loopx it reports all of them; in the runtime root, which all Goals share, only those that mention this Goal.
func (inv *Inventory) noteUnknownFiles() {
	s, id := inv.source, inv.source.Place.GoalID()
	goal, budget := goalPattern(id), 2000 // files whose text is searched; after that, only names are matched
	inv.noteUnknownFilesIn(parts.Root, s.Place.Root(), ".", func(file, name string) bool {
		budget--
		return goal.MatchString(name) || budget > 0 && goal.Match(system.ReadBeginning(file, system.MaxMarker))
	})
	if s.Project != "" {
		inv.noteUnknownFilesIn(parts.Project, s.Project, projectFolder, func(string, string) bool { return true })
	}
}

// noteUnknownFilesIn adds an omission for each unknown entry in a folder of base that contains a file for which counts
// returns true. Unreadable files are skipped.
func (inv *Inventory) noteUnknownFilesIn(kind parts.Base, base, folder string, counts func(file, name string) bool) {
	id, root, named := inv.source.Place.GoalID(), inv.source.Place.Root(), ""
	_ = fs.WalkDir(os.DirFS(base), folder, func(name string, entry fs.DirEntry, err error) error {
		file := filepath.Join(base, filepath.FromSlash(name))
		switch {
		case err != nil, name == ".":
		case entry.IsDir():
			_, known := parts.Classify(id, kind, name)
			ofGoal := parts.Unknown(id, kind, name+"/file") == ""
			if known || ofGoal || named != "" && strings.HasPrefix(name, named+"/") || pathname.Same(file, root) {
				return fs.SkipDir
			}
		case isDesktopMetadata(name), Transient(file), pathname.Same(file, inv.stateFile), kind == parts.Root && name == "registry.json":
		case !entry.Type().IsRegular() && parts.Unknown(id, kind, name+"/file") != name: // a link in the place of a known folder
		default:
			if top := parts.Unknown(id, kind, name); top != "" && top != named && counts(file, name) {
				named = top
				inv.omitted.addUnknownFile(filepath.Join(base, filepath.FromSlash(top)))
			}
		}
		return nil
	})
}

// noteUnknownFiles adds an omission for each unknown file or folder of the Goal in one of LoopX's own backups,
// judging by the members' names.
func (s *selection) noteUnknownFiles() error {
	if s.f.manifest.OwnText != nil {
		return nil
	}
	goal, named := goalPattern(s.goal.ID), map[string]bool{}
	for kind, base := range map[parts.Base]string{parts.Root: cleanSlashes(s.goal.Root), parts.Project: cleanSlashes(s.projectPath())} {
		folder := map[parts.Base]string{parts.Project: projectFolder}[kind]
		tree, err := s.f.folderMembers(path.Join(base, folder))
		if err != nil {
			return err
		}
		for rest, member := range tree {
			name := path.Join(folder, rest)
			m, source := s.f.members[member], path.Join(base, name)
			_, inRoot := Below(s.goal.Root, source)
			counts := kind == parts.Root && goal.MatchString(name) || !inRoot
			if top := parts.Unknown(s.goal.ID, kind, name); top != "" && counts && m.isFile() && !m.transient && !isDesktopMetadata(name) && !slices.Contains(s.stateFiles, source) {
				named[path.Join(base, top)] = true
			}
		}
	}
	for _, where := range slices.Sorted(maps.Keys(named)) {
		s.omitted.addUnknownFile(where)
	}
	return nil
}

// filesOfGoal lists the files at or below top that concern a Goal: all automations, or the first file of another part.
func filesOfGoal(part parts.File, id, top string) (found []string) {
	goal := goalPattern(id)
	resolved, _ := filepath.EvalSymlinks(top)
	_ = filepath.WalkDir(resolved, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || Transient(file) {
			return nil //nolint:nilerr // a folder that cannot be read must not stop a backup that leaves it out
		}
		rest := file[len(resolved):]
		text := func() []byte { return system.ReadBeginning(file, system.MaxMarker) }
		if belongsToGoal(part, goal, filepath.ToSlash(rest), text) {
			found = append(found, top+rest)
			if part != parts.Automations {
				return fs.SkipAll
			}
		}
		return nil
	})
	return found
}

// noteOmittedHostFiles adds an omission for each part of the Goal in one of LoopX's own backups that a restore never
// installs.
func (s *selection) noteOmittedHostFiles() error {
	goal := goalPattern(s.goal.ID)
	for _, part := range parts.Files() {
		if !part.Named {
			continue
		}
		where := s.originalPath(part)
		if part == parts.Automations {
			where = cleanSlashes(s.f.findIncludedPath("codex_automations").Source)
		}
		above := path.Dir(where)
		beside, err := s.f.folderMembers(above)
		if err != nil {
			return err
		}
		named := map[string]bool{}
		for rest, name := range beside {
			m := s.f.members[name]
			first, inner, _ := strings.Cut(rest, "/")
			if is, _ := path.Match(path.Base(where), first); !is || !m.isFile() || m.transient || !belongsToGoal(part, goal, inner, func() []byte { return m.text }) {
				continue
			}
			if part == parts.Automations {
				first = path.Dir(rest)
			}
			named[path.Join(above, first)] = true
		}
		for _, where := range slices.Sorted(maps.Keys(named)) {
			s.omitted.addHostOnlyFile(part, where)
		}
	}
	return nil
}
