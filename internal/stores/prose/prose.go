// Package prose tells a state file that has lost its prose from one whose prose was edited, and puts lost prose back.
// No store has the prose, so it comes from a saved copy of the file.
package prose

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/legacy"
)

// LoopXStub is what LoopX writes in the place of a lost state file (projection_document.py).
const LoopXStub = stubTitle + "\n\n" + stubNotice

// BlankFile is what a restore writes if neither the backup nor this host has a state file.
const BlankFile = blankFrontMatter + "\n# Active Goal State\n\n" +
	"## " + legacy.HeadingUser + "\n\n## " + legacy.HeadingAgent + "\n\n"

const (
	stubTitle        = "# Recovered Todo projection"
	stubNotice       = "> Regenerated from canonical Todo authority. Non-Todo sections are not in this provider snapshot and were not recovered. This is a Todo projection, not a complete Goal-state restore."
	blankFrontMatter = "---\nstatus: active\nowner_mode: goal\n---\n"
)

// Copy is a saved version of the state file.
type Copy struct {
	Where string
	State []byte
}

// Comparison is what a state file lacks of the newest saved copy that was intact. The zero value means nothing.
type Comparison struct {
	Where string // that copy
	// Restored is the state file with the copy's prose, if it has lost that, and otherwise nil.
	Restored []byte
	// Redundant has the lines of the state file that Restored leaves out on purpose.
	Redundant []byte
	// IsShortened is set if a section or the end is gone, and nothing shows that this was an accident.
	IsShortened bool
}

// Compare compares a state file with its saved copies, which are given oldest first. A file that cannot be parsed is
// left to the caller, who has to report that.
func Compare(state []byte, copies []Copy) Comparison {
	var h history
	var where string
	for _, c := range copies {
		saved, err := parse(c.State)
		switch {
		case err != nil:
		case h.showsLoss(saved):
			h.lost = h.intact.linesMissingFrom(saved)
		default:
			h, where = history{intact: saved}, c.Where
		}
	}
	live, err := parse(state)
	if err != nil {
		return Comparison{}
	}
	if !h.showsLoss(live) {
		return Comparison{Where: where, IsShortened: live.isShortenedFrom(h.intact)}
	}
	restored, redundant := restore(h.intact, live)
	return Comparison{Where: where, Restored: restored, Redundant: redundant}
}

// history is what the saved copies show.
type history struct {
	intact file
	// lost has the lines that a later copy had lost. project saves a truncated file, and then hides the truncation
	// by adding the Todo sections.
	lost []line
}

// showsLoss reports whether a later version lacks prose for another reason than an edit.
func (h history) showsLoss(later file) bool {
	if len(h.intact.linesMissingFrom(later)) == 0 {
		return false
	}
	isStillLost := len(h.lost) > 0 && !slices.ContainsFunc(h.lost, later.has)
	return isStillLost || later.isRemakeOf(h.intact) || later.isTruncationOf(h.intact)
}

// file is a state file.
type file struct {
	text   string
	blocks []legacy.Block
	lines  []line // the prose in order, with one entry for each section of open Todos
	count  map[line]int
}

// line is a line of prose without its surrounding white space, or stands for a Todo section.
type line struct {
	text  string
	key   string // in front matter
	todos legacy.Role
}

func (l line) isProse() bool   { return l.todos == legacy.RoleUnknown }
func (l line) isHeading() bool { return l.key == "" && strings.HasPrefix(l.text, "#") }

func parse(state []byte) (f file, err error) {
	if f.blocks, err = legacy.Parse(state).Blocks(); err != nil {
		return file{}, err
	}
	f.text, f.count = string(state), map[line]int{}
	for _, b := range f.blocks {
		f.lines = append(f.lines, linesOf(b)...)
	}
	for _, l := range f.lines {
		f.count[l]++
	}
	return f, nil
}

// linesOf leaves out what programs change while the Goal is in a store: rows, the archive and the time stamp.
func linesOf(b legacy.Block) (lines []line) {
	if b.Todos == legacy.RoleArchive {
		return nil
	}
	if b.Todos != legacy.RoleUnknown {
		return []line{{todos: b.Todos}}
	}
	inRow := false
	for raw := range strings.Lines(b.Text) {
		l := line{text: strings.TrimSpace(raw), todos: legacy.RoleUnknown}
		if b.FrontMatter {
			l.key = keyOf(raw)
		}
		inRow = isRow(l.text) || (inRow && strings.HasPrefix(raw, " "))
		isDelimiter := b.FrontMatter && l.text == "---"
		if !inRow && !isDelimiter && !isPadding(l.text) && l.key != timeKey && l.key != goalKey {
			lines = append(lines, l)
		}
	}
	return lines
}

// The keys of the front matter that LoopX writes by itself.
const (
	timeKey = "updated_at"
	goalKey = "goal_id"
)

// keyOf returns the key of a line of front matter, or "".
func keyOf(text string) string {
	if key, _, found := strings.Cut(text, ":"); found && !strings.ContainsAny(key, " \t#") {
		return key
	}
	return ""
}

func isRow(text string) bool {
	return len(text) > 4 && strings.ContainsRune("-*", rune(text[0])) && text[1:3] == " [" && text[4] == ']'
}

// padding is white space, and the zeros that a power loss can leave.
const padding = " \t\r\n\x00"

func isPadding(text string) bool { return strings.Trim(text, padding) == "" }

func (f file) has(l line) bool { return f.count[l] > 0 }

func (f file) linesMissingFrom(other file) []line {
	return slices.DeleteFunc(slices.Clone(f.lines), func(l line) bool { return !l.isProse() || other.has(l) })
}

func (f file) keys() (keys []string) {
	for _, l := range f.lines {
		if l.key != "" {
			keys = append(keys, l.key)
		}
	}
	return keys
}

// lacksFrontMatterOf also looks for the keys in the body, since a byte order mark or a line above the front matter
// makes it part of that.
func (f file) lacksFrontMatterOf(earlier file) bool {
	keys := earlier.keys()
	hasKey := func(l line) bool { return slices.Contains(keys, keyOf(l.text)) }
	return len(keys) > 0 && !slices.ContainsFunc(f.lines, hasKey)
}

// keepsMostSentencesOf ignores headings, which a new file may well have too.
func (f file) keepsMostSentencesOf(earlier file) bool {
	var all, kept int
	for _, l := range earlier.lines {
		if !l.isProse() || l.isHeading() || l.key != "" {
			continue
		}
		all++
		if f.has(l) {
			kept++
		}
	}
	return kept > all/2
}

// isRemakeOf reports whether f was begun anew, by a program or a person. An edit keeps most sentences, or some of the
// front matter, or, in a file without any, at least a heading.
func (f file) isRemakeOf(earlier file) bool {
	stub := line{text: stubTitle, todos: legacy.RoleUnknown}
	isBlank := func(f file) bool { return strings.HasPrefix(f.text, blankFrontMatter) }
	switch {
	case f.has(stub) && !earlier.has(stub):
		return true
	case f.keepsMostSentencesOf(earlier):
		return false
	case isBlank(f) && !isBlank(earlier):
		return true
	case len(earlier.keys()) > 0:
		return f.lacksFrontMatterOf(earlier)
	case slices.ContainsFunc(f.lines, func(l line) bool { return l.isProse() && earlier.has(l) }):
		return false
	}
	return slices.ContainsFunc(earlier.lines, line.isHeading) || !slices.ContainsFunc(f.lines, line.isProse)
}

// isTruncationOf reports whether f ends where no edit of the earlier version would: before or inside a Todo section,
// or inside a line.
func (f file) isTruncationOf(earlier file) bool {
	if rest, isPrefix := strings.CutPrefix(earlier.text, f.text); isPrefix && len(f.blocks) > 0 {
		next := strings.TrimLeft(rest, " \r\n")
		isInRow := isRow(next) || strings.HasPrefix(next, "<!-- loopx:")
		isInLine := !strings.HasSuffix(f.text, "\n") && strings.TrimLeft(rest, "\r\n") == rest
		isInTodos := f.blocks[len(f.blocks)-1].Todos != legacy.RoleUnknown
		if (isInLine && strings.HasSuffix(rest, "\n")) || (isInRow && isInTodos) {
			return true
		}
	}
	tail := earlier.linesAfterEndOf(f)
	isLostSection := func(l line) bool { return !l.isProse() }
	if slices.ContainsFunc(tail, isLostSection) && slices.ContainsFunc(tail, line.isProse) {
		return true
	}
	unended := strings.Trim(f.text[strings.LastIndexByte(f.text, '\n')+1:], padding)
	isCut := func(l line) bool { return l.text != unended && strings.HasPrefix(l.text, unended) }
	return unended != "" && strings.HasSuffix(earlier.text, "\n") && slices.ContainsFunc(tail, isCut)
}

// linesAfterEndOf returns the lines of f after the last one that a later version has too. A line that f repeats does
// not show how far that version goes.
func (f file) linesAfterEndOf(later file) []line {
	end := len(f.lines)
	for end > 0 && later.count[f.lines[end-1]] < f.count[f.lines[end-1]] {
		end--
	}
	return f.lines[end:]
}

// isShortenedFrom reports whether f lacks a heading or the front matter of the earlier version, or differs from it only
// by ending early.
func (f file) isShortenedFrom(earlier file) bool {
	endsEarly := slices.ContainsFunc(earlier.linesAfterEndOf(f), line.isProse) && len(f.linesMissingFrom(earlier)) == 0
	return endsEarly || f.lacksFrontMatterOf(earlier) ||
		slices.ContainsFunc(earlier.linesMissingFrom(f), line.isHeading)
}
