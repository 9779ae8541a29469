package main

import (
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/cli/discovery"
)

// noteOutOfSyncGoals names LoopX's command for each Goal whose entry in the machine's registry is outdated.
func (e *env) noteOutOfSyncGoals(a *answer.Answer, all []discovery.Found) {
	if a == nil {
		return
	}
	var notes []cutover.Note
	for _, found := range all {
		if found.IsOutOfSync {
			text := "the machine's registry has an outdated state file for " + found.ID +
				"; in its project, run `loopx sync-global --replace-state`"
			notes = append(notes, cutover.Note{Label: "Registry", Text: text})
		}
	}
	e.showNotes(a, "", notes)
}
