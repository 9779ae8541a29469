package screen

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// isWarning reports whether a note says that something is wrong, or is not carried over as it was.
func isWarning(label string) bool {
	return slices.Contains([]string{human.WarningLabel, human.NotMigratedLabel, human.LeftOutLabel, human.NotListedLabel}, label) || slices.Contains(human.TodoLabels, label)
}

// AppendWarnings appends the text of each row that is a warning, unless warnings has it already.
func AppendWarnings(warnings []string, tables ...Table) []string {
	for _, t := range tables {
		for _, row := range t.Rows {
			if len(row.Cells) < 2 || !isWarning(row.Cells[0]) {
				continue
			}
			text := strings.Join(row.Cells[1:], " ")
			if row.Cells[0] != human.WarningLabel {
				text = row.Cells[0] + ": " + text
			}
			if !slices.Contains(warnings, text) {
				warnings = append(warnings, text)
			}
		}
	}
	return warnings
}
