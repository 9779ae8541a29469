package markdown

import (
	"slices"
	"strings"
	"sync"
)

// LoopX reads an indented line as part of the last Todo above it, however far away that is. Once the Goal is in a
// store, such a line outside the regions is the owner's prose, unless the stored text has it.

// withoutTypedLines returns a row without the indented lines that are in no region and not in its stored text.
func (d *Document) withoutTypedLines(row *Row, stored string, regions []section) *Row {
	first, _ := parseTask(d.lineText(row.Line - 1))
	unmatched := " " + strings.TrimPrefix(collapseSpaces(stored), first.text) + " "
	own, texts, rendered := *row, []string{first.text}, Listing{sections: regions}
	own.parts = nil
	for _, p := range row.parts {
		if p.kind == kindContinuation {
			text := collapseSpaces(d.lineText(p.line))
			if at := strings.Index(unmatched, " "+text+" "); at >= 0 {
				unmatched = unmatched[at+1+len(text):]
			} else if !rendered.hasLine(p.line) {
				continue
			}
			texts = append(texts, text)
		}
		own.parts = append(own.parts, p)
	}
	own.Text = collapseSpaces(strings.Join(texts, " "))
	return &own
}

// rowsWithoutTypedLines applies withoutTypedLines to each row that stands for a stored Todo.
func (d *Document) rowsWithoutTypedLines(rows []*Row, stored todoIndex) []*Row {
	findRegions := sync.OnceValues(d.findRegionsByMarkers)
	rows = slices.Clone(rows)
	for i, row := range rows {
		if !slices.ContainsFunc(row.parts, func(p rowLine) bool { return p.kind == kindContinuation }) {
			continue
		}
		if todo := stored.findDespiteTypedLines(d, row); todo != nil {
			regions, _ := findRegions() // with broken markers, LoopX replaces no line
			rows[i] = d.withoutTypedLines(row, todo.Text("text"), regions)
			rows[i].TodoID = todo.Text("todo_id")
		}
	}
	return rows
}

// separateTypedLines ends a Todo of state, which has no markers, above the indented prose that would become its text.
// d is the file at the import, and prose has the lines that were outside the regions since.
func (d *Document) separateTypedLines(state []byte, prose map[string]bool) []byte {
	now := Parse(state)
	imported := map[[2]string]bool{}
	for _, row := range d.rowsIn(d.findHeadedSections(Later)) {
		for _, p := range row.parts {
			imported[[2]string{d.lineText(row.Line - 1), d.lineText(p.line)}] = true
		}
	}
	changes := map[int]string{}
	for _, row := range now.rowsIn(now.findHeadedSections(Later)) {
		typed := slices.IndexFunc(row.parts, func(p rowLine) bool {
			text := now.lineText(p.line)
			return p.kind == kindContinuation && prose[text] && !imported[[2]string{now.lineText(row.Line - 1), text}]
		})
		if typed > 0 {
			last := row.parts[typed-1].line
			// Only a comment of several lines ends a Todo.
			changes[last] = strings.Join([]string{now.lineText(last), "<!-- The Todo ends here. Without this comment,", "LoopX would add the indented lines below to its text. -->"}, now.newline())
		}
	}
	return now.withLines(changes)
}

func (d *Document) linesOutside(regions []section) map[string]bool {
	lines, rendered := map[string]bool{}, Listing{sections: regions}
	for i := range d.lines {
		if !rendered.hasLine(i) {
			lines[d.lineText(i)] = true
		}
	}
	return lines
}
