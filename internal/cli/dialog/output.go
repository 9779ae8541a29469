package dialog

import (
	"bytes"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// printNewRows prints tables without the rows that an earlier preview has shown, or that the result will repeat.
func (d *Dialog) printNewRows(tables ...screen.Table) {
	d.warnings = screen.AppendWarnings(d.warnings, tables...)
	earlier := maps.Clone(d.shownRows)
	var fresh []screen.Table
	for i, t := range tables {
		isBareTitle := i == 0 && t.Title != "" && len(t.Rows) == 0 && !earlier[t.Title]
		d.shownRows[t.Title] = true
		t.Rows = slices.DeleteFunc(slices.Clone(t.Rows), func(row screen.Row) bool {
			if d.isCoveredByPlan(row) {
				return true
			}
			d.shownRows[rowKey(anyTitle, row.Cells)] = true
			key := rowKey(t.Title, row.Cells)
			if row.Cells[0] == human.DowntimeLabel { // each preview estimates it anew
				key = rowKey(t.Title, row.Cells[:1])
			}
			d.shownRows[key] = true
			return earlier[key]
		})
		if d.prompt == nil && render.Moves(d.Typed.Name()) { // the result follows on the same screen
			t.Rows = withoutMissingLoopX(t.Rows)
		}
		if len(t.Rows) > 0 || isBareTitle {
			fresh = append(fresh, t)
		}
	}
	var text bytes.Buffer
	terminal := system.Terminal(d.Out)
	if err := screen.Tables(&text, fresh, d.Out, screen.WantColor(d.Color, terminal)); err != nil {
		d.printLine(err.Error())
	} else if text.Len() > 0 {
		d.write(text.String() + "\n")
	}
}

// anyTitle is the title under which a row is remembered whatever its table.
const anyTitle = "*"

func rowKey(title string, cells []string) string { return title + "\n" + strings.Join(cells, "\n") }

// withoutShownRows returns the tables of a result without the rows that its preview has shown.
func (d *Dialog) withoutShownRows(tables []screen.Table) (kept []screen.Table) {
	wasShown := func(row screen.Row) bool { return d.shownRows[rowKey(anyTitle, row.Cells)] }
	for _, t := range tables {
		if t.Title == "" && t.Head == nil {
			t.Rows = slices.DeleteFunc(slices.Clone(t.Rows), wasShown)
		}
		if len(t.Rows) > 0 {
			kept = append(kept, t)
		}
	}
	return kept
}

// withoutMissingLoopX removes from a preview's rows that no LoopX was found. It keeps what else that row says, such as
// the release that the Goal will need.
func withoutMissingLoopX(rows []screen.Row) (kept []screen.Row) {
	for _, row := range rows {
		if len(row.Cells) != 2 {
			kept = append(kept, row)
			continue
		}
		if rest, isMissing := notchecked.CutCause(row.Cells[1], loopx.NotOnPath); !isMissing {
			kept = append(kept, row)
		} else if rest != "" {
			kept = append(kept, screen.Row{Cells: []string{row.Cells[0], rest}})
		}
	}
	return kept
}

func (d *Dialog) printLine(text string) { d.write(human.Wrap(text, human.Width) + "\n") }

func (d *Dialog) printParagraph(text string) {
	d.printLine(text)
	d.printLine("")
}

// write ignores errors: a closed terminal fails the next question, and a closed pipe must not stop a move.
func (d *Dialog) write(text string) {
	if d.isReporting && text != "\n" {
		text = "\n" + text
	}
	d.isReporting = false
	_, _ = io.WriteString(d.Out, text)
}

// reportStep prints the outcome of a step directly below that of the previous one.
func (d *Dialog) reportStep(sentence string) {
	d.isReporting = false
	d.printLine(sentence)
	d.isReporting = true
}

// reportChange reports a step, and remembers it for a dialog that ends before its command.
func (d *Dialog) reportChange(sentence string) {
	d.reportStep(sentence)
	d.recordChangeMade(sentence)
}

// endReports separates the steps' outcomes from what the program prints after the dialog.
func (d *Dialog) endReports() { d.write("") }
