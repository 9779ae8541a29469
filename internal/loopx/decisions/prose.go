package decisions

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

const (
	maxProse       = 1 << 20
	reasonRendered = "each host renders its Todos from the store"
)

type pieceKind int

const (
	ownersText   pieceKind = iota
	localKey               // a line of the front matter
	localSection           // such as Next Action
	todoSection
)

// piece is a line of the front matter or a block of a state file. Every kind except ownersText has a name.
type piece struct {
	kind       pieceKind
	name, text string
}

func (p piece) hasSameKindAndName(other piece) bool {
	return p.kind == other.kind && p.name == other.name
}

func splitStateFile(state string) (pieces []piece, err error) {
	blocks, err := markdown.Parse([]byte(state)).Blocks()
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
		case b.Todos != markdown.RoleUnknown:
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
	key = strings.TrimSpace(key)
	return parts.IsCommandKey(key) || !parts.IsSentenceKey(key) && parts.IsHostPath(strings.Trim(value, " \t\r\n\"'"))
}

var (
	regionMarker = regexp.MustCompile(`^<!-- loopx:todo-region-v0 role=\w+ (begin|end) -->\n?$`)
	// renderedLine matches a line that LoopX wrote into a Todo section; its input is that line and the next. Any
	// other line there was typed by a person.
	renderedLine = regexp.MustCompile(`^[ \t]*(\n|$|<!-- loopx:|[-*] \[.\].*\n\s*<!-- loopx:todo )`)
	// todoMetadata matches a Todo's metadata comment. That can hold a validation command, which LoopX would run.
	todoMetadata = regexp.MustCompile(`(?i)<!--.*validation[_-]command|<!--\s*loopx:todo(\s|-section)`)
)

// InitialProse returns Set.Prose plus the text of the local sections, which a host copies only once, when it joins.
// It is empty if the file cannot be sent.
func InitialProse(stateFile string) string {
	state, _ := system.ReadFile(stateFile) // Read reports the error
	return new(Set).extractSharedProse(string(state), true)
}

func (s *Set) filterProse(state string) { s.Prose = s.extractSharedProse(state, false) }

// extractSharedProse returns the part of a state file that is sent to joined hosts, and records the rest as withheld.
func (s *Set) extractSharedProse(state string, withLocalSections bool) string {
	kept, dropped, err := separateSharedLines(numberLines(state), withLocalSections)
	if errors.Is(err, errProseTooLarge) {
		s.recordWithheld(partProse, reasonTooLarge)
	} else if err != nil {
		s.recordWithheld(partProse, "the state file is malformed, or has a merge conflict")
	}
	for _, line := range dropped {
		if line.name != "" {
			s.recordWithheld(line.name, line.reason)
		}
	}
	return joinLines(kept)
}

// proseLine is one line, which ends in LF unless it is the last. Its number is the one that an editor shows in the
// owner's file.
type proseLine struct {
	number int
	text   string
}

// droppedLine is a line that is not sent to joined hosts. name, if set, is reported to them as withheld.
type droppedLine struct {
	number       int
	name, reason string
}

func numberLines(state string) (lines []proseLine) {
	number := 1
	for state != "" {
		start, end := findLineBreak(state)
		if start < 0 {
			return append(lines, proseLine{number, state})
		}
		text := state[:end]
		if state[start] != '\n' {
			text = state[:start] + "\n"
		}
		lines = append(lines, proseLine{number, text})
		if state[start] == '\n' || state[start] == '\r' {
			number++
		}
		state = state[end:]
	}
	return lines
}

// lineBreaks are Python's line endings, so that no line is hidden from the filters. CR LF has to precede CR.
var lineBreaks = []string{"\n", "\r\n", "\r", "\v", "\f", "\x1c", "\x1d", "\x1e", "\u0085", "\u2028", "\u2029"}

var mayStartLineBreak = func() (table [256]bool) {
	for _, ending := range lineBreaks {
		table[ending[0]] = true
	}
	return table
}()

// findLineBreak returns the bounds of the first line ending, or -1 twice. Each poll passes the whole state file
// through it, for which a regular expression is too slow.
func findLineBreak(text string) (start, end int) {
	for i := range len(text) {
		if !mayStartLineBreak[text[i]] {
			continue
		}
		for _, ending := range lineBreaks {
			if strings.HasPrefix(text[i:], ending) {
				return i, i + len(ending)
			}
		}
	}
	return -1, -1
}

func joinLines(lines []proseLine) string {
	size := 0
	for _, line := range lines {
		size += len(line.text)
	}
	var text strings.Builder
	text.Grow(size)
	for _, line := range lines {
		text.WriteString(line.text)
	}
	return text.String()
}

// templateLines are what LoopX's bootstrap writes into the local sections. No owner needs to hear that they stay here.
var templateLines = []string{"- Initial routing is owned by the connected domain adapter.", "- Created the initial goal state and registry connection."}

var errProseTooLarge = errors.New("it is larger than 1 MiB")

// separateSharedLines separates the lines that are sent to joined hosts from those that are not. Todo sections and local
// pieces remain as empty slots, which mark their positions.
func separateSharedLines(lines []proseLine, withLocalSections bool) (kept []proseLine, dropped []droppedLine, err error) {
	if i := slices.IndexFunc(lines, func(l proseLine) bool { return strings.HasPrefix(l.text, "<<<<<<< ") }); i >= 0 {
		return nil, nil, fmt.Errorf("the state file has a merge conflict in line %d", lines[i].number)
	}
	pieces, err := splitStateFile(joinLines(lines))
	if err != nil {
		return nil, nil, fmt.Errorf("the state file is malformed: %w", err)
	}
	for _, p := range pieces {
		count := strings.Count(strings.TrimSuffix(p.text, "\n"), "\n") + 1
		first, body := lines[0], lines[1:count]
		first.text, lines = p.text[:len(p.text)-len(joinLines(body))], lines[count:] // without a byte order mark
		switch {
		case p.kind == ownersText, p.kind == localSection && withLocalSections:
			kept = append(append(kept, first), body...)
		case p.kind == localSection:
			kept = append(kept, proseLine{first.number, strings.TrimSuffix(first.text, "\n") + "\n"}, proseLine{first.number, "\n"})
			for _, line := range body {
				if text := strings.TrimSpace(line.text); text != "" && !slices.Contains(templateLines, text) {
					dropped = append(dropped, droppedLine{line.number, "", ReasonLocalSection})
				}
			}
		case p.kind == todoSection:
			kept = append(kept, proseLine{first.number, strings.TrimSuffix(first.text, "\n") + "\n"})
			for i, line := range body {
				if regionMarker.MatchString(line.text) {
					kept = append(kept, line)
				} else if !renderedLine.MatchString(joinLines(body[i:min(i+2, len(body))])) {
					dropped = append(dropped, droppedLine{line.number, "", reasonRendered})
				}
			}
		case parts.FrontMatterReach(p.name) != parts.Follows:
			kept = append(kept, proseLine{first.number, p.name + ":\n"})
		default:
			dropped = append(dropped, droppedLine{first.number, p.name + " in the state file", reasonPrivate})
		}
	}
	if len(joinLines(kept)) > maxProse {
		return nil, nil, errProseTooLarge
	}
	kept, rows := withoutTodos(kept)
	return kept, append(dropped, rows...), nil
}

// withoutTodos removes Todo rows and their metadata. It drops the metadata first, since an unclosed comment would
// hide rows.
func withoutTodos(lines []proseLine) (kept []proseLine, dropped []droppedLine) {
	drop := func(line proseLine) {
		dropped = append(dropped, droppedLine{line.number, "Todo rows outside the Todo sections", reasonRendered})
	}
	for _, line := range lines {
		if todoMetadata.MatchString(line.text) {
			drop(line)
		} else {
			kept = append(kept, line)
		}
	}
	for _, row := range todoRows(joinLines(kept), markdown.Release051, markdown.Later) {
		if line := &kept[row.Line-1]; line.text != "" {
			drop(*line)
			line.text = ""
		}
	}
	return slices.DeleteFunc(kept, func(l proseLine) bool { return l.text == "" }), dropped
}

// todoRows returns the Todos that the grammars find in a text.
func todoRows(state string, readings ...markdown.Reading) (rows []*markdown.Row) {
	document := markdown.Parse([]byte(state))
	for _, reading := range readings {
		if listing, err := document.Read(reading); err == nil {
			rows = append(rows, listing.Rows...)
		}
	}
	return rows
}

// textDigest returns a digest of the pieces of the given kinds. It ignores line endings and the blank lines between
// pieces.
func textDigest(pieces []piece, kinds ...pieceKind) string {
	var texts []string
	for _, p := range pieces {
		if !slices.Contains(kinds, p.kind) {
			continue
		}
		if text := strings.TrimSpace(joinLines(numberLines(p.text))); text != "" {
			texts = append(texts, text)
		}
	}
	return digestOf(strings.Join(texts, "\n"))
}

// mergePieces puts the local pieces into the slots of the owner's text. For the kinds in replaced, it takes the
// owner's pieces instead.
func mergePieces(owners, local []piece, replaced []pieceKind) (merged []piece) {
	local = slices.DeleteFunc(slices.Clone(local), func(p piece) bool {
		return p.kind == ownersText || slices.Contains(replaced, p.kind) && slices.ContainsFunc(owners, p.hasSameKindAndName)
	})
	afterTodos := 0
	for _, slot := range owners {
		i := slices.IndexFunc(local, slot.hasSameKindAndName)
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
	var keys, todos, sections []piece // local pieces without a slot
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

func joinPieces(pieces []piece) string {
	var state strings.Builder
	for i, p := range pieces {
		state.WriteString(p.text)
		if i < len(pieces)-1 && !strings.HasSuffix(p.text, "\n") {
			state.WriteString("\n")
		}
	}
	return state.String()
}

// withProse returns a state file with the owner's prose. It reads the result back, and refuses
// prose that would add, change or hide a Todo, as an open code fence does. LoopX 0.5 cannot join, so its grammar does not count.
func withProse(state string, owners, local []piece, replaced []pieceKind) (string, error) {
	owners = slices.Clone(owners)
	for i, p := range owners {
		owners[i].text = string(markdown.WithLineEndsOf([]byte(state), []byte(p.text)))
	}
	merged := joinPieces(mergePieces(owners, local, replaced))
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
	for _, row := range todoRows(state, markdown.Later) {
		known[row.Text] = true
	}
	reread, err := splitStateFile(merged)
	if err != nil || textDigest(reread, ownersText) != textDigest(owners, ownersText) || !slices.Equal(todoSections(reread), todoSections(local)) ||
		slices.ContainsFunc(todoRows(merged, markdown.Later), func(row *markdown.Row) bool { return !known[row.Text] }) {
		return "", errors.New("it would change how the state file's Todo sections are read, as an open code fence does. " +
			"`status` on the serving host names the line; if it names none, run `project` for this Goal here")
	}
	return merged, nil
}

func (r *syncRound) syncProse(ctx context.Context) (differs bool, err error) {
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
	if initial := new(Set).extractSharedProse(r.initialProse, true); initial != "" {
		prose, replaced = initial, append(replaced, localSection)
	}
	owners, errOwners := splitStateFile(prose)
	local, err := splitStateFile(string(state))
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

func (r *syncRound) writeProse(ctx context.Context, state []byte, merged string, local []piece) (err error) {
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
	if err := r.backUpIfChanged(partProse, textDigest(local, ownersText), "this host's prose", ".md", []byte(joinPieces(prose))); err != nil {
		return err
	}
	return storeops.PutFile(path, []byte(merged))
}
