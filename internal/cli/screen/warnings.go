package screen

import (
	"slices"
	"strings"
)

// AppendWarnings appends the text of each row that is labelled as a warning, unless warnings has it already.
func AppendWarnings(warnings []string, tables ...Table) []string {
	for _, t := range tables {
		for _, row := range t.Rows {
			if len(row.Cells) < 2 || row.Cells[0] != WarningLabel {
				continue
			}
			if text := strings.Join(row.Cells[1:], " "); !slices.Contains(warnings, text) {
				warnings = append(warnings, text)
			}
		}
	}
	return warnings
}
