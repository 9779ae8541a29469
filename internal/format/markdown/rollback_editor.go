package markdown

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// planEdits records the edits that add, move or rewrite each changed Todo of the head.
func (e *editor) planEdits() error {
	// A derived id depends on the row's position, so it must be written out once any row leaves its section.
	shifts := slices.ContainsFunc(e.records, func(m canonical.Map) bool {
		row := e.rows[m.Text("todo_id")]
		return row != nil && e.leavesItsPlace(row, m)
	})
	oldIDs := sync.OnceValue(e.doc.idsOfRelease051ByLine)
	for _, m := range e.records {
		id := m.Text("todo_id")
		row := e.rows[id]
		// LoopX 0.5.1 reads past comments, so prose that was typed since the move can make it derive another id.
		needsWrittenID := row != nil && row.Derived && (shifts || cmp.Or(oldIDs()[row.Line], id) != id)
		mayStay := row != nil && !needsWrittenID && !e.misplaced[id] && !e.unsound[id]
		if mayStay && differingField(markdownFields(row.record()), markdownFields(m)) == "" {
			continue
		}
		private, err := findDeclaration(m, e.known)
		if err != nil {
			return err
		}
		rendered, err := renderTodoLines(m, private, e.ignoredTokens(row))
		if err != nil {
			return err
		}
		target := sectionRole(m)
		switch {
		case row == nil:
			e.newLines[target] = append(e.newLines[target], rendered...)
			e.out.Added = append(e.out.Added, id)
		case e.leavesItsPlace(row, m):
			e.deleteRow(row)
			e.newLines[target] = append(e.newLines[target], rendered...)
			e.out.Moved = append(e.out.Moved, id)
		default:
			e.rewriteRow(row, rendered, m.Text("text"))
			e.out.Rewritten = append(e.out.Rewritten, id)
		}
	}
	e.deleteArchivedDuplicates()
	for _, role := range []Role{RoleUser, RoleAgent, RoleArchive} {
		if len(e.newLines[role]) > 0 {
			e.appendToSection(role, e.newLines[role])
		}
	}
	return nil
}

func (e *editor) leavesItsPlace(row *Row, record canonical.Map) bool {
	return e.listing.sections[row.section].role != sectionRole(record) || e.misplaced[row.TodoID]
}

func (d *Document) idsOfRelease051ByLine() map[int]string {
	ids := map[int]string{}
	if listing, err := d.Read(Release051); err == nil { // it reads every file that later releases do
		for _, row := range listing.Rows {
			ids[row.Line] = row.TodoID
		}
	}
	return ids
}

// deleteArchivedDuplicates leaves a recurring Todo only its newest archived row, because LoopX lists no Todos while
// two archived rows have one id. The saved original keeps the others.
func (e *editor) deleteArchivedDuplicates() {
	inArchive := map[string]bool{}
	for _, m := range e.records {
		inArchive[m.Text("todo_id")] = sectionRole(m) == RoleArchive
	}
	for _, row := range slices.Backward(e.listing.Rows) {
		if !row.idReused {
			continue
		}
		if inArchive[row.TodoID] {
			e.deleteRow(row)
		}
		inArchive[row.TodoID] = true
	}
}

// sectionRole returns the role of the section that a record belongs in.
func sectionRole(m canonical.Map) Role {
	if m.Text("archive_state") == "archive" {
		return RoleArchive
	}
	return Role(m.Text("role"))
}

// ignoredTokens returns a row's unknown and invalid tokens, which LoopX would drop when it rewrites the line.
func (e *editor) ignoredTokens(row *Row) []Token {
	if row == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(row.Tokens), func(t Token) bool {
		return !t.isUnread() || e.unsound[row.TodoID] && failsHealthCheck(t.Key+"="+t.Raw)
	})
}

// replaceLine replaces the content of line i, and keeps its line ending.
func (e *editor) replaceLine(i int, text string) {
	l := e.doc.lines[i]
	e.edits = append(e.edits, edit{l.start, l.end, text})
}

func (e *editor) deleteLine(i int) {
	l := e.doc.lines[i]
	e.edits = append(e.edits, edit{l.start, l.next, ""})
}

func (e *editor) deleteRow(row *Row) {
	for _, p := range row.parts {
		e.deleteLine(p.line)
	}
}

// rewriteRow replaces a row's lines in place. If its text is unchanged, the Todo line keeps its bullet,
// spacing and line wrapping, and only the check box changes.
func (e *editor) rewriteRow(row *Row, rendered []string, text string) {
	first := row.parts[0].line
	same := row.Text == text
	if same {
		e.setCheckBox(first, rendered[0][3])
	} else {
		e.replaceLine(first, rendered[0])
	}
	written := false
	for _, p := range row.parts[1:] {
		switch {
		case p.kind == kindMetadata && !written:
			e.replaceLine(p.line, rendered[1])
			written = true
		case p.kind == kindMetadata || !same:
			e.deleteLine(p.line)
		}
	}
	if !written {
		e.insertAfter(first, []string{rendered[1]})
	}
}

// setCheckBox sets the character in the check box of a Todo line.
func (e *editor) setCheckBox(i int, marker byte) {
	l := e.doc.lines[i]
	box := l.start + strings.IndexByte(e.doc.lineText(i), '[') + 1
	if old := e.doc.src[box]; old != marker && !(old == 'X' && marker == 'x') {
		e.edits = append(e.edits, edit{box, box + 1, string(marker)})
	}
}

func (e *editor) insertAfter(i int, texts []string) {
	l, nl := e.doc.lines[i], e.doc.newline()
	if string(e.doc.src[l.end:l.next]) == "\r" && texts[0] == "" {
		texts = texts[1:] // a line feed here would merge with the CR into one line ending
	}
	block := strings.Join(texts, nl)
	if l.end == l.next { // the last line has no line ending
		e.edits = append(e.edits, edit{l.next, l.next, nl + block})
		return
	}
	e.edits = append(e.edits, edit{l.next, l.next, block + nl})
}

// appendToSection adds new Todos to the end of the role's last section, before its trailing blank lines.
// It creates the section if there is none.
func (e *editor) appendToSection(role Role, texts []string) {
	sections := e.listing.sections
	for i := len(sections) - 1; i >= 0; i-- {
		s := sections[i]
		if s.role != role {
			continue
		}
		last := s.bodyEnd - 1
		if open := e.doc.unclosedLine; open > s.start && open <= last {
			last = open - 1 // LoopX would not see anything after the unclosed line
		}
		for strip(e.doc.lineText(last)) == "" {
			last--
		}
		if last == s.start {
			texts = append([]string{""}, texts...)
		}
		e.insertAfter(last, texts)
		return
	}
	e.createSection(role, texts)
}

// createSection adds a section: user before the agent section, agent before "## Next Action", and the
// archive at the end of the file. A section also goes to the end if its neighbour is missing.
func (e *editor) createSection(role Role, texts []string) {
	nl := e.doc.newline()
	block := append([]string{"## " + headingOf(role), ""}, texts...)
	if i := e.newSectionLine(role); i >= 0 {
		at := e.doc.lines[i].start
		e.edits = append(e.edits, edit{at, at, strings.Join(append(block, "", ""), nl)})
		return
	}
	if len(e.doc.lines) == 0 {
		e.edits = append(e.edits, edit{0, 0, strings.Join(append(block, ""), nl)})
		return
	}
	e.insertAfter(len(e.doc.lines)-1, append([]string{""}, block...))
}

// newSectionLine returns the line before which the role's new section goes, or -1 for the end of the file.
func (e *editor) newSectionLine(role Role) int {
	if role == RoleUser {
		for _, s := range e.listing.sections {
			if s.role == RoleAgent {
				return s.start
			}
		}
	}
	if role == RoleAgent {
		for i := range e.doc.lines {
			if e.doc.isVisible(Later, i) && strip(e.doc.lineText(i)) == "## Next Action" {
				return i
			}
		}
	}
	return -1
}

func (e *editor) applyEdits() []byte {
	slices.SortStableFunc(e.edits, func(a, b edit) int {
		// At the same offset, an insertion after one line comes before a change to the next line.
		return cmp.Or(a.start-b.start, min(a.end-a.start, 1)-min(b.end-b.start, 1))
	})
	size := len(e.doc.src)
	for _, c := range e.edits {
		size += len(c.text) - (c.end - c.start)
	}
	out := make([]byte, 0, size)
	at := 0
	for _, c := range e.edits {
		out = append(append(out, e.doc.src[at:c.start]...), c.text...)
		at = c.end
	}
	return append(out, e.doc.src[at:]...)
}
