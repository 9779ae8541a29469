package cutover

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// LoopX's first write would show some imported Todos twice; see [markdown.Copy]. A migration prevents that, status
// reports it, and project repairs it.

const stateFileLabel = "State file"

// previewNotesOnCopies says that a migration will render the state file, if it will.
func previewNotesOnCopies(goal *markdown.Goal) []Note {
	projection, err := goal.Projection()
	if err != nil {
		return nil // a hold says why
	}
	_, copies := markdown.RemoveCopies(goal.Files.State, projection)
	if len(copies) == 0 {
		return nil
	}
	return []Note{{stateFileLabel, "LoopX would not update " + statefile.DescribeCopies(copies) +
		", below prose or an altered heading. The migration moves such rows into LoopX's sections. " +
		"Headings and sentences stay where they are, without those rows. " +
		"Indented lines below a row are part of its text, and lose their layout"}}
}

// renderStateFileAfterImport removes the copies from the state file after a migration from Markdown. It runs when the
// Goal already takes writes, and no step depends on it: after a failure or a crash, status leads to project.
func (f *Flow) renderStateFileAfterImport(ctx context.Context, r request.Request, result Result) []Note {
	if !r.Execute || result.Phase != manifest.PhasePromoted {
		return nil
	}
	saved, err := f.removeImportedCopies(ctx, r, result)
	switch {
	case err != nil:
		text := "the state file may show Todos twice (" + failure.AsRefusal(err).Sentence +
			"); " + cmdline.GoalCommand(ctx, f.Place.GoalID(), "project --confirm") + " updates it"
		return []Note{{human.WarningLabel, text}}
	case saved != "":
		const text = "its rows are now in LoopX's sections; the old file is saved beside the original"
		return []Note{{stateFileLabel, text}}
	}
	return nil
}

// removeImportedCopies returns where it saved the old state file, or "" if it changed nothing.
func (f *Flow) removeImportedCopies(ctx context.Context, r request.Request, result Result) (saved string, err error) {
	now, err := f.Folder.Load()
	m := now.Manifest
	if err != nil || m == nil {
		return "", err
	}
	if m.Kept == nil || m.MigrationID != result.MigrationID || m.Phase != manifest.PhasePromoted {
		return "", nil
	}
	state, _ := markdown.ReadState(f.Registration.StateFile) // the result's health reports an unreadable file
	if result.Status == "replayed" && authority.DigestOf(state) != m.Kept.State {
		return "", nil
	}
	head, err := f.env().LoadHead(ctx, storeops.QuickReadRef(f.Goal(), m.Target))
	if err != nil {
		return "", err
	}
	if _, copies := markdown.RemoveCopies(state, head.Projection); len(copies) == 0 {
		return "", nil
	}
	d, err := statefile.Render(ctx, f.env())
	if err != nil {
		return "", err
	}
	if stray := storeops.StrayWork(ctx, f.Goal(), m.Target, d.Head); len(stray) > 0 { // no preview has shown it
		return "", failure.Refuse(failure.KindRefused, storeops.WorkOutside, "%s", stray[0].Detail)
	}
	done, err := executeStateFileUpdate(ctx, f, r, d)
	return fact.StateFileBackup(done.Facts), err
}
