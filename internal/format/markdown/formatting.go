package markdown

import (
	"bytes"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// UndoFormatting reverses what Markdown formatters such as Prettier and mdformat do to the Todo sections of a Goal
// that is in a store: white space around the markers, unindented metadata, and texts that are wrapped, escaped or
// emphasized differently. It changes only rows whose id one of the heads has. Rows and prose keep their line numbers.
func UndoFormatting(state []byte, heads ...authority.Canonical) []byte {
	d := Parse(Parse(state).restoreMarkers())
	regions, err := d.findRegionsByMarkers()
	if err != nil {
		return bytes.Clone(d.src) // the document is shared
	}
	texts := map[string][]string{}
	for _, head := range heads {
		for _, todo := range todosOf(head) {
			id := todo.Text("todo_id")
			texts[id] = append(texts[id], todo.Text("text"))
		}
	}
	changes := map[int]string{}
	for _, r := range regions {
		for i := r.start + 1; i < r.bodyEnd; i++ {
			if d.isVisible(Later, i) && isTask(d.lineText(i)) {
				d.restoreRow(changes, r, i, texts)
			}
		}
	}
	return d.withLines(changes)
}

// restoreMarkers trims LoopX's comments, and moves each begin marker above the blank lines that follow its heading.
func (d *Document) restoreMarkers() []byte {
	changes, previous, inRegion := map[int]string{}, 0, false
	for i := range d.lines {
		text := strip(d.lineText(i))
		if text == "" {
			continue
		}
		switch {
		case !d.isVisible(Later, i):
		case hasPrefix(text, regionPrefix):
			inRegion = strings.HasSuffix(text, " begin -->")
			target := i
			if inRegion && hasPrefix(d.lineText(previous), "## ") {
				target = previous + 1
			}
			changes[i] = ""
			changes[target] = text
		case inRegion && namedCommentPattern().MatchString(text):
			changes[i] = text
		}
		previous = i
	}
	return d.withLines(changes)
}

// restoreRow records the changes to the row that begins in line first. storedTexts has each stored Todo's texts by id.
func (d *Document) restoreRow(changes map[int]string, r section, first int, storedTexts map[string][]string) {
	metadata, id := d.findMetadataBelow(first, r.bodyEnd)
	if storedTexts[id] == nil {
		return
	}
	if !isIndented(d.lineText(metadata)) {
		changes[metadata] = "  " + d.lineText(metadata)
	}
	row, _ := parseTask(string(d.src[d.lines[first].start:d.lines[metadata].start]))
	mustUnwrap := r.marked && metadata > first+1 // LoopX accepts a wrapped text only without markers
	for _, stored := range storedTexts[id] {
		if (row.text != stored || mustUnwrap) && isFormattingOf(row.text, stored) {
			changes[first] = "- [" + string(row.marker) + "] " + collapseSpaces(stored)
			for i := first + 1; i < metadata; i++ {
				changes[i] = ""
			}
			return
		}
	}
}

// findMetadataBelow returns the first metadata line of the row that begins in line first, indented or not, and the id
// in it. The id is empty if there is none.
func (d *Document) findMetadataBelow(first, end int) (line int, id string) {
	for i := first + 1; i < end && d.isVisible(Later, i) && !isTask(d.lineText(i)); i++ {
		if fields, _, ok := d.metadata[i].parse(Later); ok {
			return i, fields.Text("todo_id")
		}
	}
	return 0, ""
}

// restoreRowsLeftBehind undoes a formatter's changes, in state, to the rows of d that were not imported. No head has
// those rows, so UndoFormatting cannot.
func (d *Document) restoreRowsLeftBehind(state []byte) []byte {
	listing, err := d.Read(Later)
	if err != nil {
		return state
	}
	originals := map[string][]string{}
	for _, row := range listing.rowsLeftBehind() {
		for _, p := range row.parts {
			if p.kind != kindContinuation { // it could be mistaken for a line of prose
				key := formattingKey(d.lineText(p.line))
				originals[key] = append(originals[key], d.lineText(p.line))
			}
		}
	}
	if len(originals) == 0 {
		return state
	}
	now, unchanged, changes := Parse(state), d.linesOutside(nil), map[int]string{}
	for _, s := range now.findHeadedSections(Later) {
		for i := s.start; i < s.end; i++ {
			text := now.lineText(i)
			if s.role != RoleArchive || !now.isVisible(Later, i) || unchanged[text] {
				continue
			}
			for _, original := range originals[formattingKey(text)] {
				if isFormattingOf(text, original) {
					changes[i] = original
					break
				}
			}
		}
	}
	return now.withLines(changes)
}
