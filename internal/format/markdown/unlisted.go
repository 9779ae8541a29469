package markdown

import "slices"

// unlistedRow is a row with a Todo id outside the Todo sections. LoopX does not list it, but the person
// who moved it there may still regard it as a Todo.
type unlistedRow struct {
	line    int // counted from 1
	heading int // the line of the heading above it, 0 for none
}

// findRowsOutsideSections returns the rows with Todo ids outside the sections. It skips examples in code fences and
// comments, and stale copies of listed Todos.
func (d *Document) findRowsOutsideSections(l *Listing) (rows []unlistedRow) {
	known := map[string]bool{"": true}
	for _, row := range l.Rows {
		known[row.TodoID] = true
	}
	heading, task := 0, 0
	for i := range d.lines {
		switch text := d.lineText(i); {
		case !d.isVisible(Later, i):
			task = 0
		case hasPrefix(text, "#"):
			heading, task = i+1, 0
		case isTask(text):
			task = i + 1
		case task > 0 && isIndented(text) && !l.hasLine(i):
			fields, _, _ := d.metadata[i].parse(Later)
			if id := fields.Text("todo_id"); !known[id] {
				rows, known[id], task = append(rows, unlistedRow{task, heading}), true, 0
			}
		}
	}
	return rows
}

// hasLine reports whether line i, counted from 0, is in a Todo section.
func (l *Listing) hasLine(i int) bool {
	_, found := slices.BinarySearchFunc(l.sections, i, func(s section, i int) int {
		if s.end <= i {
			return -1
		}
		return max(s.start-i, 0)
	})
	return found
}

// inspectRowsOutsideSections reports the rows that a migration would otherwise leave behind unnoticed.
func (g *Goal) inspectRowsOutsideSections() {
	if g.unlisted = g.Document.findRowsOutsideSections(g.Listing); len(g.unlisted) > 0 {
		f := g.describeRowsOutsideSections()
		f.Code, f.Line = CodeRowsUnlisted, g.unlisted[0].line
		f.Detail += ". To migrate such rows, move them under `## " + HeadingAgent + "` or `## User Todo`"
		g.addFinding(f)
	}
}

// describeRowsOutsideSections returns a finding that says where the unlisted rows are. Their heading is the user's
// text, so it goes into Value.
func (g *Goal) describeRowsOutsideSections() (f Finding) {
	f.Detail = decimal(len(g.unlisted)) + " rows with Todo ids stand"
	if len(g.unlisted) == 1 {
		f.Detail = "1 row with a Todo id stands"
	}
	first := g.unlisted[0]
	if first.heading == 0 || roleOfHeading(g.Document.lineText(first.heading-1)) != RoleUnknown {
		f.Detail += " where LoopX does not read Todos (line " + decimal(first.line) + ")"
		return f
	}
	f.Value = g.Document.lineText(first.heading - 1)
	f.Detail += " under a heading that LoopX does not read (line " + decimal(first.heading) + ")"
	return f
}

// missingSectionFinding returns the finding for a file without a section of agent Todos.
func (g *Goal) missingSectionFinding(weight Weight, what string) Finding {
	f := Finding{Detail: "the file may be truncated"}
	if len(g.unlisted) > 0 {
		f = g.describeRowsOutsideSections()
	}
	f.Code, f.Weight, f.Detail = CodeSectionMissing, weight, what+": "+f.Detail
	return f
}
