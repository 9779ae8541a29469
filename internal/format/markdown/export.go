package markdown

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// FromDisplay turns the state file of a Goal in a store into one that [RollBack] can start from, if no copy from
// before the move exists. It removes the markers, the tokens of a later LoopX, the copies of displayed rows, and the
// Todos that the head lacks, which [Strays] reports. It returns a file with broken markers as it is.
func FromDisplay(state []byte, head authority.Canonical) []byte {
	d := Parse(withoutLaterTokens(UndoFormatting(state, head), head))
	regions, err := d.findRegionsByMarkers()
	if err != nil {
		return state
	}
	if slices.ContainsFunc(regions, func(r section) bool { return r.marked }) {
		rest, _ := RemoveCopies(d.src, head)
		d = Parse(rest)
		if regions, err = d.findRegionsByMarkers(); err != nil {
			return state
		}
		// LoopX renders each text on one line, so every indented line is the owner's.
		d = Parse(Parse(nil).separateTypedLines(d.withoutMarkers(regions), d.linesOutside(nil)))
	}
	listing, err := d.Read(Later)
	if err != nil {
		return state
	}
	return d.textWithoutRows(section{end: len(d.lines)}, rowsNotInHead(listing.importableRows(), todosOf(head)))
}

// LostProse returns the lines of the state file shown, counted from 1, whose words are neither in made, the file that
// replaces it, nor in saved, its copy from before the move. Todos, their metadata and generated lines do not count.
func LostProse(shown, made, saved []byte) (lines []int) {
	known := map[string]bool{"": true, "## " + HeadingUser: true, "## " + HeadingAgent: true, "## " + HeadingArchive: true}
	for _, other := range []*Document{Parse(made), Parse(saved)} {
		for i := range other.lines {
			known[strip(other.lineText(i))] = true
		}
	}
	var words string // a line that was wrapped differently is part of this text
	d := Parse(shown)
	for i := range d.lines {
		text := strip(d.lineText(i))
		if known[text] || isTask(d.lineText(i)) || hasPrefix(text, "<!-- loopx:todo") {
			continue
		}
		if words == "" {
			words = " " + collapseSpaces(string(made)) + " "
		}
		if !strings.Contains(words, " "+collapseSpaces(text)+" ") {
			lines = append(lines, i+1)
		}
	}
	return lines
}
