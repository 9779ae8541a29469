package markdown

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// DisplayCheck is the result of CheckDisplay.
type DisplayCheck struct {
	// Shortened is set if a LoopX after 2.1.1 has left out Todos or parts of them. What the file lacks then proves nothing.
	Shortened bool
	// Edited is the first line, counted from 1, at which the Todo sections are not what they were made from; 0 for none.
	// For a deleted row it is the next row or the heading.
	Edited int
	// Foreign is the first line between two markers that LoopX 2.1.1 refuses; 0 for none.
	Foreign int
}

// CheckDisplay compares the Todo sections of a state file with the commit from which they were rendered, or as which
// they were imported. It finds no edit if shown is zero, or in a section that was rendered from other Todos. It needs
// only the markers to be intact. The error is a *SyntaxError.
func CheckDisplay(state []byte, shown authority.Head) (c DisplayCheck, err error) {
	d := Parse(state)
	regions, err := d.findRegionsByMarkers()
	if err != nil {
		return c, err
	}
	c.Shortened = d.isShortened()
	c.Foreign = d.firstLineBetweenMarkers(regions, func(i int) bool { return !d.isGeneratedLine(i, false) })
	if shown.Projection == nil {
		return c, nil
	}
	sections := groupBySection(todosOf(shown.Projection))
	if !slices.ContainsFunc(regions, func(r section) bool { return r.marked }) {
		c.Edited, err = d.findEditSinceImport(sections)
		return c, err
	}
	for _, r := range regions {
		switch marks := d.watermarksIn(r); {
		case c.Edited != 0 || len(marks) == 0:
		case c.Shortened && marks[0].Revision == shown.Revision:
			c.Edited = d.findContradiction(d.rowsOfRegion(r), sections[r.role])
		case !c.Shortened:
			if todos, isRendered := d.inRenderedOrder(r, sections[r.role]); isRendered {
				rows := d.rowsOfRegion(r)
				c.Edited = cmp.Or(d.findContradiction(rows, todos), findChangedRow(r, rows, todos))
			}
		}
	}
	return c, nil
}

// findEditSinceImport is for a file that was never rendered. It passes over the metadata and the archived rows that an
// import leaves out, since the preview has named those.
func (d *Document) findEditSinceImport(imported map[Role][]canonical.Map) (line int, err error) {
	listing, err := d.Read(Later)
	if err != nil {
		return 0, err
	}
	for _, s := range listing.sections {
		stored := indexTodos(imported[s.role])
		rows := slices.DeleteFunc(slices.Clone(listing.Rows), func(r *Row) bool {
			return listing.sections[r.section].role != s.role || r.Archived && stored.byID[r.TodoID] == nil || r.idReused
		})
		rows = d.rowsWithoutTypedLines(rows, stored)
		if i := slices.IndexFunc(rows, func(r *Row) bool { return d.isTicked(r) != (r.Status == "done") }); i >= 0 {
			return rows[i].Line, nil
		}
		line = cmp.Or(line, findChangedRow(s, rows, stored.all))
	}
	return line, nil
}

func (d *Document) rowsOfRegion(r section) []*Row {
	rows := d.rowsIn([]section{r})
	for i, row := range rows {
		row.setPosition(r, r.heading, i+1)
	}
	return rows
}

// findChangedRow returns the first line at which a section's rows are not exactly its Todos in order, or 0.
func findChangedRow(s section, rows []*Row, todos []canonical.Map) int {
	for i, row := range rows {
		if i == len(todos) {
			return row.Line
		}
		shown, stored := row.shownFields(todos[i]), markdownFields(todos[i])
		if shown["last_actor_agent_id"] == nil { // LoopX 1.2 and 1.3 store it without showing it
			delete(stored, "last_actor_agent_id")
		}
		if differingField(shown, stored) != "" {
			return row.Line
		}
	}
	if len(rows) < len(todos) {
		return s.start + 1
	}
	return 0
}

// findContradiction returns the line of the first row that says something that the Todos do not, or 0.
func (d *Document) findContradiction(rows []*Row, todos []canonical.Map) int {
	stored := indexTodos(todos)
	for _, row := range rows {
		if todo := stored.byID[row.TodoID]; todo == nil || d.describeDifferences(row, todo) != nil {
			return row.Line
		}
	}
	return 0
}

// describeDifferences has a phrase for each value that a row states and its Todo does not have. A value that the row
// omits or truncates is no difference.
func (d *Document) describeDifferences(row *Row, todo canonical.Map) (phrases []string) {
	stated := map[string]string{"text": row.Text, "status": row.Status}
	for key, value := range row.Fields {
		if !fieldOf(Later, key).private {
			stated[key] = tokenText(value)
		}
	}
	for _, t := range row.Tokens {
		if row.Fields[t.Key] == nil && todo[t.Key] == nil {
			stated[t.Key] = t.Raw
		}
	}
	if digest := row.Validation().Digest(); digest != "" && !row.showsValidationVerbatim(todo) {
		stated["completion_validation_sha256"] = digest
	}
	if ticked := d.isTicked(row); ticked != (stated["status"] == "done") && ticked != (todo.Text("status") == "done") {
		phrases = append(phrases, "its check box contradicts the status")
	}
	for _, key := range slices.Sorted(maps.Keys(stated)) {
		if stored := tokenText(todo[key]); stated[key] != stored && !isTruncationOf(stated[key], stored) {
			phrases = append(phrases, fmt.Sprintf("%s is %q here and %q in the store", key, stated[key], stored))
		}
	}
	return phrases
}

// isTicked reports whether a row's check box says done. LoopX ignores the box if the metadata has a status.
func (d *Document) isTicked(row *Row) bool {
	t, _ := parseTask(d.lineText(row.Line - 1))
	return t.status() == "done"
}

func (d *Document) isShortened() bool {
	for i := range d.lines {
		if d.isLaterComment(i) {
			return true
		}
	}
	return false
}

// showsInShort reports whether a region can be the shortened display of some Todos: it contradicts none, and has each
// unfinished one with its claim and the time of its last change.
func (d *Document) showsInShort(r section, todos []canonical.Map) bool {
	rows := d.rowsOfRegion(r)
	fields := map[string]canonical.Map{}
	for _, row := range rows {
		fields[row.TodoID] = row.Fields
	}
	return d.findContradiction(rows, todos) == 0 && !slices.ContainsFunc(todos, func(todo canonical.Map) bool {
		shown, found := fields[todo.Text("todo_id")]
		if !found {
			return r.role != RoleArchive && string(todo["done"]) != "true"
		}
		return shown.Text("claimed_by") != todo.Text("claimed_by") || shown.Text("updated_at") != todo.Text("updated_at")
	})
}
