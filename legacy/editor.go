package legacy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// planEdits decides what happens to each Todo of the head.
func (e *editor) planEdits() error {
	// A derived id depends on the row's place, so it is written down once any row leaves its section.
	shifts := slices.ContainsFunc(e.records, func(m canonical.Map) bool {
		row := e.rows[m.Text("todo_id")]
		return row != nil && e.listing.sections[row.section].role != sectionRole(m)
	})
	for _, m := range e.records {
		id := m.Text("todo_id")
		row := e.rows[id]
		if row != nil && (!row.Derived || !shifts) && differingField(markdownFields(row.record()), markdownFields(m)) == "" {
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
		case e.listing.sections[row.section].role != target:
			e.deleteRow(row)
			e.newLines[target] = append(e.newLines[target], rendered...)
			e.out.Moved = append(e.out.Moved, id)
		default:
			e.rewriteRow(row, rendered, m.Text("text"))
			e.out.Rewritten = append(e.out.Rewritten, id)
		}
	}
	for _, role := range []Role{RoleUser, RoleAgent, RoleArchive} {
		if len(e.newLines[role]) > 0 {
			e.appendToSection(role, e.newLines[role])
		}
	}
	return nil
}

// sectionRole is the kind of section that a record stands in.
func sectionRole(m canonical.Map) Role {
	if m.Text("archive_state") == "archive" {
		return RoleArchive
	}
	return Role(m.Text("role"))
}

// ignoredTokens are the tokens of a row that LoopX would drop when it rewrites the line.
func (e *editor) ignoredTokens(row *Row) []Token {
	if row == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(row.Tokens), func(t Token) bool { return t.Fate != "unknown" && t.Fate != "invalid" })
}

// replaceLine replaces the content of line i, and with a nil text the line itself.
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

// rewriteRow gives a row new lines where it stands. While its text is the same, the Todo
// line keeps its bullet, its blanks and its folding; only the marker changes.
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

// setCheckBox puts another marker into the box of a Todo line.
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
		texts = texts[1:] // a line feed here would make one line end of two
	}
	block := strings.Join(texts, nl)
	if l.end == l.next { // the last line, without an end
		e.edits = append(e.edits, edit{l.next, l.next, nl + block})
		return
	}
	e.edits = append(e.edits, edit{l.next, l.next, block + nl})
}

// appendToSection puts new Todos at the end of the last section of a role, before the blank
// lines that end it. A role without a section gets one.
func (e *editor) appendToSection(role Role, texts []string) {
	sections := e.listing.sections
	for i := len(sections) - 1; i >= 0; i-- {
		s := sections[i]
		if s.role != role {
			continue
		}
		last := s.bodyEnd - 1
		if open := e.doc.unclosedLine; open > s.start && open <= last {
			last = open - 1 // behind it nothing would be seen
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

// createSection makes a section: user before the agents', agent before "## Next Action", the
// archive at the end of the file, and each at the end when there is no such place.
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

// newSectionLine is the line that a new section of a role stands before, -1 for none.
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
		// What is put behind a line comes before what is done to the next one.
		return cmp.Or(a.start-b.start, min(a.end-a.start, 1)-min(b.end-b.start, 1))
	})
	var out []byte
	at := 0
	for _, c := range e.edits {
		out = append(append(out, e.doc.src[at:c.start]...), c.text...)
		at = c.end
	}
	return append(out, e.doc.src[at:]...)
}
