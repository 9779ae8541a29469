package backup

import (
	"encoding/json"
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
	"github.com/loopx-project/loopx-migrate/internal/parts"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// omissions are sentences about what belongs to a Goal and is left out.
type omissions []string

func (o *omissions) add(format string, args ...any) { *o = append(*o, fmt.Sprintf(format, args...)) }

// stays names a part that the table leaves on its host.
func (o *omissions) stays(part parts.File, where string) {
	if part == parts.Automations {
		o.add("the automation %s names this Goal, and stays on its machine, where it still fires", quote(where))
	} else {
		o.add("%s (%s) stays on its machine", quote(where), part.Name)
	}
}

// shortened returns as many sentences as a person will read, safe for a terminal.
func (o omissions) shortened() (sentences []string) {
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

// quote shows a path plainly unless it has unusual characters.
func quote(path string) string {
	if quoted := strconv.Quote(clip(path)); strings.ContainsFunc(path, isControl) || strings.Contains(quoted, `\x`) {
		return quoted
	}
	return clip(path)
}

// mention matches the id of a Goal as a whole word, or its hash.
func mention(id string) *regexp.Regexp {
	return regexp.MustCompile(`(^|[^\w-]|\\[nt])` + regexp.QuoteMeta(strings.ToValidUTF8(id, "\ufffd")) + `($|[^\w-])|` + authority.GoalHash16(id))
}

// automationFile describes an automation of the Codex app, in a folder of its own.
const automationFile = "automation.toml"

var idleAutomation = regexp.MustCompile(`(?m)^status\s*=\s*"(PAUSED|DELETED)"`)

// concerns reports whether a file, by its path in a part that stays and by its text, belongs to the Goal.
func concerns(part parts.File, goal *regexp.Regexp, rest string, text func() []byte) bool {
	switch {
	case part == parts.Automations:
		return path.Base(rest) == automationFile && goal.Match(text()) && !idleAutomation.Match(text())
	case part.Shared:
		return goal.MatchString(rest) || goal.Match(text())
	}
	return true
}

// nameWhatStays looks on this host for the parts that stay and may be missed. What cannot be read is passed over.
func (inv *Inventory) nameWhatStays() {
	s, id := inv.source, inv.source.Place.GoalID()
	for _, part := range parts.Files() {
		where := part.In(s.Place.Root(), s.Project, id)
		switch {
		case !part.Named, part == parts.Automations && s.CodexHome == "":
		case part == parts.Requests:
			if open := openRequests(where, id); open > 0 {
				inv.omitted.add("%s between this Goal's agents, in %s, will stay on their machine", screen.Count(open, "open request"), quote(where))
			}
		case part == parts.Automations:
			for _, file := range filesOfGoal(part, id, filepath.Join(s.CodexHome, filepath.Base(where))) {
				inv.omitted.stays(part, filepath.Dir(file))
			}
		default:
			names, _ := fs.Glob(os.DirFS(filepath.Dir(where)), filepath.Base(where)) // the table's patterns are well formed
			for _, name := range names {
				if found := filepath.Join(filepath.Dir(where), name); len(filesOfGoal(part, id, found)) > 0 {
					inv.omitted.stays(part, found)
				}
			}
		}
	}
}

// filesOfGoal lists the files at or below top that concern a Goal: all automations, or the first file of another part.
func filesOfGoal(part parts.File, id, top string) (found []string) {
	goal := mention(id)
	resolved, _ := filepath.EvalSymlinks(top)
	_ = filepath.WalkDir(resolved, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || Transient(file) {
			return nil //nolint:nilerr // a folder that cannot be read must not stop a backup that leaves it out
		}
		rest := file[len(resolved):]
		if concerns(part, goal, filepath.ToSlash(rest), func() []byte { return beginningOf(file, system.MaxMarker) }) {
			if found = append(found, top+rest); part != parts.Automations {
				return fs.SkipAll
			}
		}
		return nil
	})
	return found
}

// openRequests counts the requests to a Goal's agents that have no conclusion (LoopX's collaboration/inbox.py).
func openRequests(dir, id string) (open int) {
	inbox := os.DirFS(dir)
	entries, _ := fs.Glob(inbox, "entries/*/*.json")
	for _, name := range entries {
		var request struct {
			GoalID string `json:"goal_id"`
		}
		if json.Unmarshal(beginningOf(filepath.Join(dir, name), system.MaxMarker), &request) != nil || request.GoalID != id {
			continue
		}
		replies, _ := fs.ReadDir(inbox, "replies/"+strings.TrimSuffix(path.Base(name), ".json"))
		if !slices.ContainsFunc(replies, func(reply fs.DirEntry) bool { return strings.HasPrefix(reply.Name(), "conclusion") }) {
			open++
		}
	}
	return open
}

// nameWhatStays looks in one of LoopX's backups for the parts of the Goal that a restore never installs.
func (s *selection) nameWhatStays() error {
	goal := mention(s.goal.ID)
	for _, part := range parts.Files() {
		if !part.Named {
			continue
		}
		where := s.source(part)
		if part == parts.Automations {
			where = slashed(s.f.target("codex_automations").Source)
		}
		above := path.Dir(where)
		beside, err := s.f.tree(above)
		if err != nil {
			return err
		}
		named := map[string]bool{}
		for rest, name := range beside {
			m := s.f.members[name]
			first, inner, _ := strings.Cut(rest, "/")
			if is, _ := path.Match(path.Base(where), first); !is || !m.isFile() || m.transient || !concerns(part, goal, inner, func() []byte { return m.text }) {
				continue
			}
			if part == parts.Automations {
				first = path.Dir(rest)
			}
			named[path.Join(above, first)] = true
		}
		for _, where := range slices.Sorted(maps.Keys(named)) {
			s.omitted.stays(part, where)
		}
	}
	return nil
}
