// Package screen draws tables, messages and progress meters for a terminal or a pipe. It knows nothing about Goals.
package screen

import (
	"bytes"
	"strings"

	"github.com/olekukonko/tablewriter"
	"github.com/olekukonko/tablewriter/pkg/twwidth"
	"github.com/olekukonko/tablewriter/renderer"
	"github.com/olekukonko/tablewriter/tw"

	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Table is a table with column headings or, if Head is nil, a list of names and values.
type Table struct {
	Title string
	Head  []string
	Rows  []Row
	// Commands says that the rows are to be pasted into a shell, and so are never wrapped.
	Commands bool
	// IsAfterword puts an optional command below the recommended ones.
	IsAfterword bool
	// Summarizes has the key of each item that the rows summarize, if a caller has to recognize the table.
	Summarizes []string

	isVerbatim bool
	margin     string // before each line of a verbatim table
}

// Row is one line of a table. Failing rows are printed first, in their order.
type Row struct {
	Cells   []string
	Failing bool
	// IsDetail marks a row that a brief screen omits.
	IsDetail bool
}

// Add adds a row.
func (b *Table) Add(cells ...string) { b.Mark(false, cells...) }

// Mark adds a row. If failing is set, the row is printed before the others.
func (b *Table) Mark(failing bool, cells ...string) {
	b.Rows = append(b.Rows, Row{Cells: cells, Failing: failing})
}

// AddDetails adds rows like those of Pairs, and marks them as details.
func (b *Table) AddDetails(cells ...string) {
	for _, row := range Pairs("", cells...).Rows {
		b.Rows = append(b.Rows, Row{Cells: row.Cells, IsDetail: true})
	}
}

// Pairs builds a table from alternating names and values. It omits pairs whose value is empty.
func Pairs(title string, cells ...string) Table {
	b := Table{Title: title}
	for i := 0; i+1 < len(cells); i += 2 {
		if cells[i+1] != "" {
			b.Add(cells[i], cells[i+1])
		}
	}
	return b
}

// Verbatim builds a table of the lines of a text, which keep their indentation and are never wrapped.
func Verbatim(title, text string) Table {
	b := Script(title, text)
	b.margin = "  "
	return b
}

// Script is like Verbatim without a margin, for a text that must be copied exactly.
func Script(title, text string) Table {
	b := Table{Title: title, isVerbatim: true}
	for line := range strings.Lines(text) {
		b.Add(strings.TrimSuffix(line, "\n"))
	}
	return b
}

// Render prints a table. If fancy is set, as for a terminal, the table has borders and wrapped cells.
// Otherwise each row is one plain line, so that the output can be searched line by line.
func (b Table) Render(out *bytes.Buffer, fancy bool) error { return b.render(out, fancy, human.Width) }

// render lets a table with headings use that many columns. Other tables are prose, which is wrapped at Width.
func (b Table) render(out *bytes.Buffer, fancy bool, columns int) error {
	const indent, gap, rule = 2, 2, 3
	head, rows, ruled, fits := b.Head, b.sortedCleanRows(), false, true
	switch {
	case b.isVerbatim:
		for _, cells := range rows {
			out.WriteString(b.margin + cells[0] + "\n")
		}
		return nil
	case !fancy, b.Commands:
	case b.Head == nil:
		head, rows, _ = wrapCellsToFit(nil, rows, indent, gap, human.Width)
	default: // drop the borders if the longest words do not fit with them
		if head, rows, ruled = wrapCellsToFit(b.Head, rows, 1, rule, columns); !ruled {
			head, rows, fits = wrapCellsToFit(b.Head, b.sortedCleanRows(), -gap, gap, columns)
		}
	}
	if !fits {
		return b.renderExpanded(out)
	}
	rendition := tw.Rendition{Borders: tw.BorderNone, Settings: tw.Settings{Separators: tw.SeparatorsNone, Lines: tw.LinesNone}}
	if ruled {
		rendition = tw.Rendition{Symbols: tw.NewSymbols(tw.StyleLight)}
	}
	options := []tablewriter.Option{
		tablewriter.WithRenderer(renderer.NewBlueprint(rendition)),
		tablewriter.WithHeaderAutoFormat(tw.Off), // todo_id must stay todo_id
		tablewriter.WithHeaderAlignment(tw.AlignLeft), tablewriter.WithRowAlignment(tw.AlignLeft),
		tablewriter.WithHeaderAutoWrap(tw.WrapNone), tablewriter.WithRowAutoWrap(tw.WrapNone),
	}
	if !ruled {
		options = append(options, tablewriter.WithPadding(tw.Padding{Left: "", Right: "  ", Overwrite: true}))
	}
	var text bytes.Buffer
	table := tablewriter.NewTable(&text, options...)
	if head != nil {
		table.Header(head)
	}
	for _, r := range rows {
		if err := table.Append(r); err != nil {
			return err
		}
	}
	if err := table.Render(); err != nil {
		return err
	}
	for line := range strings.Lines(text.String()) {
		if b.Head == nil {
			out.WriteString("  ")
		}
		out.WriteString(strings.TrimRight(line, " \n") + "\n")
	}
	return nil
}

// sortedCleanRows returns the rows with the failing ones first, and with Clean applied to each cell.
func (b Table) sortedCleanRows() [][]string {
	var failing, fine [][]string
	for _, r := range b.Rows {
		cells := make([]string, len(r.Cells))
		for i, cell := range r.Cells {
			cells[i] = human.Clean(cell)
		}
		if r.Failing {
			failing = append(failing, cells)
		} else {
			fine = append(fine, cells)
		}
	}
	return append(failing, fine...)
}

// wrapCellsToFit wraps cells at spaces so that the table is at most limit wide, narrowing the widest column
// first. whole is the extra width of the table, and each that of every column. It reports false if the
// longest words alone are too wide.
func wrapCellsToFit(head []string, rows [][]string, whole, each, limit int) ([]string, [][]string, bool) {
	var widths, least []int
	for _, cells := range append([][]string{head}, rows...) {
		for column, cell := range cells {
			if column == len(widths) {
				widths, least = append(widths, 0), append(least, 0)
			}
			widths[column] = max(widths[column], twwidth.Width(cell))
			for word := range strings.FieldsSeq(cell) {
				least[column] = max(least[column], twwidth.Width(word))
			}
		}
	}
	total := whole
	for _, w := range widths {
		total += w + each
	}
	if last := len(least) - 1; head == nil && last >= 0 { // without a right border, a long path in the last column may overflow
		least[last] = min(least[last], human.Width/3)
	}
	for ; total > limit; total-- {
		widest := -1
		for column, w := range widths {
			if w > least[column] && (widest < 0 || w > widths[widest]) {
				widest = column
			}
		}
		if widest < 0 {
			break
		}
		widths[widest]--
	}
	wrapped := func(cells []string) (narrow []string) {
		for column, cell := range cells {
			narrow = append(narrow, human.Wrap(cell, widths[column]))
		}
		return narrow
	}
	for i := range rows {
		rows[i] = wrapped(rows[i])
	}
	return wrapped(head), rows, total <= limit
}

// renderExpanded prints each row as pairs of heading and cell, as psql does with \x.
func (b Table) renderExpanded(out *bytes.Buffer) error {
	for i, cells := range b.sortedCleanRows() {
		if i > 0 {
			out.WriteByte('\n')
		}
		var pairs []string
		for column, cell := range cells {
			pairs = append(pairs, b.Head[column], cell)
		}
		if err := Pairs("", pairs...).Render(out, true); err != nil {
			return err
		}
	}
	return nil
}
