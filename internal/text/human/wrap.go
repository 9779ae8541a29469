package human

import (
	"strings"

	"github.com/olekukonko/tablewriter/pkg/twwidth"
)

// ReleaseLabel is the label of a note whose text is LoopX's command that releases a lease.
const ReleaseLabel = "Release"

// RepairLabel is the label of a note whose text is LoopX's command that clears another hold.
const RepairLabel = "Repair"

// TimeLayout is the format of a time in tables. It names the zone, because some times are local and others in UTC.
const TimeLayout = "2006-01-02 15:04:05 MST"

// Width is the number of columns to which terminal output is wrapped.
const Width = 80

// Wrap breaks text at spaces. A word that is too long gets a line of its own, so that it can be copied.
func Wrap(text string, limit int) string {
	var lines []string
	for _, word := range splitWords(text) {
		word, last := Clean(word), len(lines)-1
		if last >= 0 && twwidth.Width(lines[last])+1+twwidth.Width(word) <= limit {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, "\n")
}
