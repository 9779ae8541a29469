package decisions

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/parts"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/side"
)

const maxProse = 1 << 20

type pieceKind int

const (
	ownersText   pieceKind = iota
	localKey               // a line of the front matter
	localSection           // such as Next Action
	todoSection
)

// piece is a line of the front matter or a block of a state file. One that is not the owner's has a name.
type piece struct {
	kind       pieceKind
	name, text string
}

func (p piece) sameSlot(other piece) bool { return p.kind == other.kind && p.name == other.name }

func split(state string) (pieces []piece, err error) {
	blocks, err := legacy.Parse([]byte(state)).Blocks()
	for _, b := range blocks {
		switch {
		case b.FrontMatter:
			for line := range strings.Lines(b.Text) {
				if key, value, found := strings.Cut(line, ":"); found && (parts.FrontMatterReach(key) != parts.Follows || isPrivate(key, value)) {
					pieces = append(pieces, piece{localKey, strings.TrimSpace(key), line})
				} else {
					pieces = append(pieces, piece{text: line})
				}
			}
		case b.Todos != legacy.RoleUnknown:
			pieces = append(pieces, piece{todoSection, string(b.Todos), b.Text})
		case parts.SectionReach(b.Heading) != parts.Follows:
			pieces = append(pieces, piece{localSection, strings.ToLower(b.Heading), b.Text})
		default:
			pieces = append(pieces, piece{text: b.Text})
		}
	}
	return pieces, err
}

func isPrivate(key, value string) bool {
	return parts.IsCommandKey(strings.TrimSpace(key)) || parts.IsHostPath(strings.Trim(value, " \t\r\n\"'"))
}

var (
	// lineBreak has all that Python ends a line at, so that no line is hidden from the filters.
	lineBreak    = regexp.MustCompile(`\r\n|[\v\f\r\x1c-\x1e\x{85}\x{2028}\x{2029}]`)
	regionMarker = regexp.MustCompile(`^<!-- loopx:todo-region-v0 role=\w+ (begin|end) -->\n?$`)
	// todoMetadata can hold a validation command, which LoopX would take from the file and run.
	todoMetadata  = regexp.MustCompile(`(?i)<!--.*validation[_-]command|<!--\s*loopx:todo(\s|-section)`)
	mergeConflict = regexp.MustCompile(`(?m)^<{7} `)
)

// InitialProse is Set.Prose with the text of the local sections, which a host takes once, when it joins.
// It is empty if the file cannot be sent.
func InitialProse(stateFile string) string {
	state, _ := system.ReadFile(stateFile) // Read says why
	return new(Set).proseOf(string(state), true)
}

func (s *Set) filterProse(state string) { s.Prose = s.proseOf(state, false) }

// proseOf reduces a state file to what follows. Todo sections and local pieces stay as empty slots, which say where they belong.
func (s *Set) proseOf(state string, withLocalSections bool) string {
	state = lineBreak.ReplaceAllString(state, "\n")
	pieces, err := split(state)
	if err != nil || mergeConflict.MatchString(state) {
		s.withhold(partProse, "the state file is malformed, or has a merge conflict")
		return ""
	}
	var prose strings.Builder
	for _, p := range pieces {
		heading, body, _ := strings.Cut(p.text, "\n")
		switch {
		case p.kind == ownersText, p.kind == localSection && withLocalSections:
			prose.WriteString(p.text)
		case p.kind == localSection:
			prose.WriteString(heading + "\n\n")
		case p.kind == todoSection:
			markers := slices.DeleteFunc(slices.Collect(strings.Lines(body)), func(line string) bool { return !regionMarker.MatchString(line) })
			prose.WriteString(heading + "\n" + strings.Join(markers, ""))
		case parts.FrontMatterReach(p.name) != parts.Follows:
			prose.WriteString(p.name + ":\n")
		default:
			s.withhold(p.name+" in the state file", reasonPrivate)
		}
	}
	if prose.Len() > maxProse {
		s.withhold(partProse, reasonTooLarge)
		return ""
	}
	filtered := withoutTodos(prose.String())
	if len(filtered) < prose.Len() {
		s.withhold("Todo rows outside the Todo sections", "each host renders its Todos from the store")
	}
	return filtered
}

// withoutTodos takes a text with LF line ends. The metadata goes first, since an open comment would hide rows.
func withoutTodos(text string) string {
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(text)), todoMetadata.MatchString)
	for _, row := range todoRows(strings.Join(lines, "")) {
		lines[row.Line-1] = ""
	}
	return strings.Join(lines, "")
}

// todoRows are the Todos that any release of LoopX finds in a text.
func todoRows(state string) (rows []*legacy.Row) {
	document := legacy.Parse([]byte(state))
	for _, reading := range []legacy.Reading{legacy.Release051, legacy.Later} {
		if listing, err := document.Read(reading); err == nil {
			rows = append(rows, listing.Rows...)
		}
	}
	return rows
}

// textDigest covers the pieces of some kinds. It ignores line ends and the blank lines between pieces.
func textDigest(pieces []piece, kinds ...pieceKind) string {
	var texts []string
	for _, p := range pieces {
		if text := strings.TrimSpace(lineBreak.ReplaceAllString(p.text, "\n")); text != "" && slices.Contains(kinds, p.kind) {
			texts = append(texts, text)
		}
	}
	return digestOf(strings.Join(texts, "\n"))
}

// merge puts the local pieces into the slots of the owner's text. The owner's pieces of the replaced kinds are taken.
func merge(owners, local []piece, replaced []pieceKind) (merged []piece) {
	local = slices.DeleteFunc(slices.Clone(local), func(p piece) bool {
		return p.kind == ownersText || slices.Contains(replaced, p.kind) && slices.ContainsFunc(owners, p.sameSlot)
	})
	afterTodos := 0
	for _, slot := range owners {
		i := slices.IndexFunc(local, slot.sameSlot)
		switch {
		case i >= 0:
			merged, local = append(merged, local[i]), slices.Delete(local, i, i+1)
		case slices.Contains(replaced, slot.kind):
			merged = append(merged, slot)
		}
		if slot.kind == todoSection {
			afterTodos = len(merged)
		}
	}
	var keys, todos, sections []piece // that have no slot
	for _, p := range local {
		switch p.kind {
		case localKey:
			keys = append(keys, p)
		case todoSection:
			todos = append(todos, p)
		default:
			sections = append(sections, p)
		}
	}
	if afterTodos == 0 {
		afterTodos = len(merged)
	}
	merged = append(slices.Insert(merged, afterTodos, todos...), sections...)
	if len(merged) > 0 && strings.TrimSpace(merged[0].text) == "---" {
		merged = slices.Insert(merged, 1, keys...)
	}
	return merged
}

func join(pieces []piece) string {
	var state strings.Builder
	for i, p := range pieces {
		if state.WriteString(p.text); i < len(pieces)-1 && !strings.HasSuffix(p.text, "\n") {
			state.WriteString("\n")
		}
	}
	return state.String()
}

// withProse returns a state file with the owner's prose. It reads the result back, and refuses
// prose that would add, change or hide a Todo, as an open code fence does.
func withProse(state string, owners, local []piece, replaced []pieceKind) (string, error) {
	owners = slices.Clone(owners)
	for i, p := range owners {
		owners[i].text = string(legacy.WithLineEndsOf([]byte(state), []byte(p.text)))
	}
	merged := join(merge(owners, local, replaced))
	todoSections := func(pieces []piece) []string {
		var texts []string
		for _, p := range pieces {
			if p.kind == todoSection {
				texts = append(texts, strings.TrimSpace(p.text))
			}
		}
		return slices.Sorted(slices.Values(texts))
	}
	known := map[string]bool{}
	for _, row := range todoRows(state) {
		known[row.Text] = true
	}
	reread, err := split(merged)
	if err != nil || textDigest(reread, ownersText) != textDigest(owners, ownersText) || !slices.Equal(todoSections(reread), todoSections(local)) ||
		slices.ContainsFunc(todoRows(merged), func(row *legacy.Row) bool { return !known[row.Text] }) {
		return "", errors.New("it would change how the state file's Todo sections are read; look for an open code fence or comment on the serving host")
	}
	return merged, nil
}

func (r *round) followProse(ctx context.Context) (differs bool, err error) {
	path := r.registration.StateFile
	if r.Set.Prose == "" || path == "" {
		return false, nil
	}
	if r.registration.Outside() {
		return false, errors.New("the state file is outside the project's folder")
	}
	state, err := system.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, errors.New("the state file is missing")
	} else if err != nil {
		return false, err
	}
	prose, replaced := r.Set.Prose, []pieceKind{ownersText}
	if initial := new(Set).proseOf(r.initialProse, true); initial != "" {
		prose, replaced = initial, append(replaced, localSection)
	}
	owners, errOwners := split(prose)
	local, err := split(string(state))
	if err := errors.Join(err, errOwners); err != nil {
		return false, err
	}
	if differs = textDigest(local, replaced...) != textDigest(owners, replaced...); differs {
		merged, err := withProse(string(state), owners, local, replaced)
		if err == nil && r.write {
			err = r.writeProse(ctx, state, merged, local)
		}
		if err != nil {
			return true, err
		}
	}
	r.Installed[partProse] = textDigest(owners, ownersText)
	return differs, nil
}

func (r *round) writeProse(ctx context.Context, state []byte, merged string, local []piece) (err error) {
	path := r.registration.StateFile
	held, err := fence.Lock(ctx, r.Place, fence.LockRequest{StateFile: path, Wait: lockWait, Operation: "loopx-migrate follow"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, held.Release()) }()
	if now, err := system.ReadFile(path); err != nil || !bytes.Equal(now, state) {
		return errors.Join(err, errors.New("the state file was being written"))
	}
	prose := slices.DeleteFunc(slices.Clone(local), func(p piece) bool { return p.kind == todoSection })
	if err := r.keepIfChanged(partProse, textDigest(local, ownersText), "this host's prose", ".md", []byte(join(prose))); err != nil {
		return err
	}
	return side.PutFile(path, []byte(merged))
}
