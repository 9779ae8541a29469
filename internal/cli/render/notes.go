package render

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// GroupNotes merges the notes of one kind on single Todos into one note, with a count and the first examples.
func GroupNotes(notes []cutover.Note) (grouped []cutover.Note) {
	const examples = 2
	subjects := map[string][]string{}
	for _, note := range notes {
		if slices.Contains(human.TodoLabels, note.Label) {
			subject, _, _ := strings.Cut(note.Text, ": ")
			subjects[note.Label] = append(subjects[note.Label], subject)
		}
		if len(subjects[note.Label]) <= 1 {
			grouped = append(grouped, note)
		}
	}
	for i, first := range grouped {
		all := subjects[first.Label]
		if len(all) <= 1 {
			continue
		}
		list := strings.Join(all[:examples], ", ")
		if len(all) > examples {
			list += ", …"
		}
		_, finding, _ := strings.Cut(first.Text, ": ")
		grouped[i].Text = human.Count(len(all), "note") + " (" + list + "; --details shows each). The first: " + finding
	}
	return grouped
}
