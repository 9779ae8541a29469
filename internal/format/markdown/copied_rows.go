package markdown

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// An import reads a Todo section up to the next heading. LoopX's rendering replaces it only up to its first line of
// prose, and only under an exact heading. The rows in between stay behind as copies that nothing updates.

// Copy is a row of a stored Todo in a part of a Todo section that LoopX does not render.
type Copy struct {
	*Row
	// Differences has a phrase for each value of the row that is not the store's. They quote the Todo's text.
	Differences []string
}

// RemoveCopies returns a state file without the copies of a head's Todos, and those copies. Prose, indented lines
// that the stored text lacks, and rows whose id the head lacks are unchanged. So is a file with broken markers.
func RemoveCopies(state []byte, head authority.Canonical) (rest []byte, copies []Copy) {
	d := Parse(state)
	rows := d.findUnrenderedRows()
	if len(rows) == 0 {
		return state, nil
	}
	stored := indexTodos(todosOf(head))
	var removed []*Row
	for _, row := range rows {
		if todo := stored.findDespiteTypedLines(d, row); todo != nil {
			row = d.withoutTypedLines(row, todo.Text("text"), nil)
			row.TodoID = todo.Text("todo_id")
			copies = append(copies, Copy{row, d.describeDifferences(row, todo)})
			removed = append(removed, row)
		}
	}
	return d.textWithoutRows(section{end: len(d.lines)}, removed), copies
}

// findUnrenderedRows returns the rows that are under a Todo heading, but in no region.
func (d *Document) findUnrenderedRows() (rows []*Row) {
	regions, err := d.findRegionsByMarkers()
	if err != nil {
		return nil
	}
	for _, s := range d.findHeadedSections(Later) {
		at := slices.IndexFunc(regions, func(r section) bool { return r.start <= s.start && s.start < r.end })
		if at >= 0 {
			s.start, s.marked = regions[at].end-1, regions[at].marked
		}
		for _, row := range d.rowsIn([]section{s}) {
			// An archived row without an id is never imported. But LoopX may have put its archive above active rows.
			if row.TodoID != "" || s.role != RoleArchive || s.marked {
				rows = append(rows, row)
			}
		}
	}
	return rows
}

// textWithoutRows returns the text of a section without some rows. An indented line that does not directly follow
// its row stays: LoopX appends it to the Todo's text, but its author may have meant it as prose.
func (d *Document) textWithoutRows(s section, rows []*Row) (text []byte) {
	removed := map[int]bool{}
	for _, row := range rows {
		for n, p := range row.parts {
			removed[p.line] = p.kind != kindContinuation || p.line == row.parts[0].line+n
		}
	}
	for i := s.start; i < s.end; i++ {
		if !removed[i] {
			text = append(text, d.src[d.lines[i].start:d.lines[i].next]...)
		}
	}
	return text
}

// restoreCopies puts the rows that RemoveCopies took from d back into state, in each section whose text is otherwise
// still that of d.
func (d *Document) restoreCopies(state []byte) []byte {
	copies := d.findUnrenderedRows()
	if len(copies) == 0 {
		return state
	}
	listing, err := d.Read(Later)
	if err != nil {
		return state
	}
	removed := lineSetOf(listing.rowsOfImportableTodos())
	copies = slices.DeleteFunc(copies, func(row *Row) bool { return !removed[row.Line-1] })
	originals := map[string][]byte{}
	for _, s := range listing.sections {
		originals[string(d.textWithoutRows(s, copies))] = d.textWithoutRows(s, nil)
	}
	now := Parse(state)
	var out []byte
	at := 0
	for _, s := range now.byteRangesOf(now.findHeadedSections(Later)) {
		text := string(state[s.start:s.end])
		if original, found := originals[text]; found {
			out, at = slices.Concat(out, state[at:s.start], original), s.end
			delete(originals, text)
		}
	}
	return append(out, state[at:]...)
}

// todoIndex finds the stored Todo that a row stands for.
type todoIndex struct {
	all         []canonical.Map
	byID        map[string]canonical.Map
	byText      map[string][]canonical.Map
	longestText int
}

func indexTodos(todos []canonical.Map) todoIndex {
	x := todoIndex{all: todos, byID: map[string]canonical.Map{}, byText: map[string][]canonical.Map{}}
	for _, todo := range todos {
		text := todo.Text("text")
		x.byID[todo.Text("todo_id")] = todo
		x.longestText = max(x.longestText, len(text))
		x.byText[text] = append(x.byText[text], todo)
	}
	return x
}

// find returns the Todo with the row's id, or nil. A row without a written id has the one that was derived from its
// text and its place at the import. That place is taken from the store, since rendering moves rows.
func (x todoIndex) find(row *Row) canonical.Map {
	if id := row.Fields.Text("todo_id"); id != "" {
		return x.byID[id]
	}
	text := truncateText(row.Text)
	for _, candidates := range [][]canonical.Map{x.byText[row.Text], x.all} {
		for _, todo := range candidates {
			index, imported := canonical.Integer(todo["index"])
			if imported && todo.Text("todo_id") == deriveTodoID(Role(todo.Text("role")), todo.Text("source_section"), int(index), text) {
				return todo
			}
		}
	}
	return nil
}

// findDespiteTypedLines is find, and also finds a row without an id whose text has grown by indented lines.
func (x todoIndex) findDespiteTypedLines(d *Document, row *Row) canonical.Map {
	if todo := x.find(row); todo != nil || row.Fields["todo_id"] != nil {
		return todo
	}
	shorter := *row
	for _, p := range slices.Backward(row.parts) {
		if p.kind != kindContinuation {
			continue
		}
		shorter.Text = strings.TrimSuffix(shorter.Text, " "+collapseSpaces(d.lineText(p.line)))
		// A lookup hashes the whole text, which would take quadratic time for a row of many lines.
		if len(shorter.Text) <= x.longestText && x.byText[shorter.Text] != nil {
			return x.find(&shorter)
		}
	}
	return nil
}
