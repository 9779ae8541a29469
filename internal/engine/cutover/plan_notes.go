package cutover

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// findingNotes are the preview's notes for harmless findings in Markdown files. They name no Todo,
// so that a preview of many Goals can show each note once; inspect lists the details.
var findingNotes = map[string]Note{
	markdown.CodeTextOver500:   {"Texts", "long texts move in full; LoopX shows 500 characters"},
	markdown.CodeTodoIDMissing: {"Todo ids", "rows without an id keep the one that LoopX derives"},
	markdown.CodeLeaseExpired:  {"Leases", "some expired without release; stop their agents too"},
}

var codesOfRowsLeftBehind = []string{markdown.CodeArchivedRole, markdown.CodeArchivedDecision, markdown.CodeTodoIDTwice}

// clonesNote is shown if git tracks the state file. If several clones of the repository each migrated the
// Goal, each would get a separate Goal.
var clonesNote = Note{"git", "if other clones use this Goal, migrate only this one and invite them"}

// previewNotesOnMarkdown returns a preview's notes about Markdown files: findings that do not block
// the migration.
func previewNotesOnMarkdown(g *storeops.Goal, goal *markdown.Goal) (notes []Note) {
	for _, f := range goal.Findings {
		if f.Code == markdown.CodeRowsUnlisted {
			notes = append(notes, Note{human.NotMigratedLabel, f.Detail})
		}
		if f.Code == "box_contradicts_status" {
			text := f.TodoID + " in line " + strconv.Itoa(f.Line) + ": " + f.Detail
			notes = append(notes, Note{human.BoxLabel, text})
		}
		// A screen shows only one hold of each kind.
		if slices.Contains(codesOfRowsLeftBehind, f.Code) && f.Value != "" {
			text := f.TodoID + " in line " + strconv.Itoa(f.Line) + ": this row does not move, and is awaited by " + f.Value
			notes = append(notes, Note{human.AwaitedLabel, text})
		}
		if note, worth := findingNotes[f.Code]; worth && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	if bound := goal.BoundTodo(); bound != "" {
		text := "it is bound to " + bound + ". A store ignores that, so agents may be offered another Todo first"
		notes = append(notes, Note{"Next Action", text})
	}
	for _, h := range storeops.StateFileHolds(g) {
		text := h.Detail + ", so LoopX will not update it and a rollback may be refused. " +
			reason.Of(h.Code).Remedy
		notes = append(notes, Note{human.WarningLabel, text})
	}
	return slices.Concat(notes, previewNotesOnClasses(goal), previewNotesOnOldLeases(goal), previewNotesOnCopies(goal))
}

// previewNotesOnClasses names the unfinished Todos whose task class the move changes.
func previewNotesOnClasses(goal *markdown.Goal) (notes []Note) {
	const text = "%s in line %d: a store infers %s from its whole text, and Markdown %s from the first 500 characters. " +
		"A monitor is never offered as work. To keep the class, write task_class=%[4]s into its loopx:todo comment"
	for _, r := range goal.Reclassifications() {
		if !r.Row.Archived && r.Row.Status != "done" {
			note := fmt.Sprintf(text, r.Row.TodoID, r.Row.Line, r.InStore, r.InMarkdown)
			notes = append(notes, Note{human.TaskClassLabel, note})
		}
	}
	return notes
}

// previewNotesOnOldLeases names the unfinished Todos that have had a lease, if the store will be in the mode
// soft_claim.
// LoopX demands a lease for most changes to such a Todo, and grants none in that mode.
func previewNotesOnOldLeases(goal *markdown.Goal) (notes []Note) {
	current, _ := goal.Document.HandoffMode(markdown.Later)
	if cmp.Or(goal.Files.Mode, current) != "soft_claim" || goal.Listing == nil {
		return nil
	}
	hadLease := map[string]bool{}
	for _, lease := range goal.Leases {
		hadLease[lease.TodoID] = true
	}
	for _, row := range goal.Listing.Rows {
		if hadLease[row.TodoID] && !row.Archived && row.Status != "done" {
			text := row.TodoID + ": it has had a lease, so in soft_claim LoopX refuses to set it to blocked or to reassign it. " +
				"It can still be completed; hard_lease lets its agent block it"
			notes = append(notes, Note{human.OldLeaseLabel, text})
		}
	}
	return notes
}
