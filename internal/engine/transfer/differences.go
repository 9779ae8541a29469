package transfer

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// differenceNotes returns a note for every part that differs, beginning with the parts that only this host has.
func (x *restore) differenceNotes(withDiffs bool) (notes []cutover.Note) {
	says := map[outcome]struct{ label, text string }{
		removed:    {"Only here", "goes to the quarantine"},
		replaced:   {"Differs", "this host's goes to the quarantine"},
		kept:       {"Differs", "this host's stays"},
		extended:   {"Differs", "this host's stays"},
		obstructed: {"Not restored", "the backup's goes to the quarantine"},
	}
	for _, d := range slices.SortedStableFunc(slices.Values(x.differences), func(a, b difference) int { return cmp.Compare(a.outcome, b.outcome) }) {
		notes = append(notes, newNote(says[d.outcome].label, fmt.Sprintf("%s: %s, since %s", d.name, says[d.outcome].text, d.reason)))
		for _, line := range d.diff {
			if withDiffs {
				notes = append(notes, newNote("", line))
			}
		}
	}
	return notes
}

// invisibleSpace matches the white space that would be lost when a diff is printed in a table.
var invisibleSpace = regexp.MustCompile(`^ +| +$|  +|\t`)

// formatDiff returns a unified diff from this host's version to the other.
func formatDiff(v partVersions) (lines []string) {
	const most, width = 30, 300
	const header = 3 // lines that name the two files
	unified := strings.Split(strings.TrimSuffix(string(diff.Diff("", v.here, "", v.other)), "\n"), "\n")
	unified = unified[min(header, len(unified)):]
	for i, line := range unified[:min(len(unified), most)] {
		if utf8.RuneCountInString(line) > width {
			line = string([]rune(line)[:width]) + "..."
		}
		switch mark := line[:1]; {
		case i == 0:
			line += " (- this host, + the other)"
		case mark == "+", mark == "-", mark == " ":
			line = strings.Replace(mark, " ", "|", 1) + " " + invisibleSpace.ReplaceAllStringFunc(line[1:], strings.NewReplacer(" ", "·", "\t", "→").Replace)
		}
		lines = append(lines, line)
	}
	if len(unified) > most {
		lines = append(lines, "and "+human.Count(len(unified)-most, "more line"))
	}
	if v.remark != "" {
		lines = append(lines, v.remark)
	}
	return lines
}
