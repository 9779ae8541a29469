package cutover

import (
	"cmp"
	"errors"
	"io/fs"

	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// previewNotesOnProse says what a rollback or export does with prose that only a saved copy of the state file has.
func (pl planner) previewNotesOnProse(p Plan) []Note {
	if p.Command != request.CommandRollback && p.export == nil {
		return nil
	}
	state, err := markdown.ReadState(pl.f.Registration.StateFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if p.verifiedStore != nil {
		state = markdown.UndoFormatting(state, p.verifiedStore.Head)
	}
	return notesOnProse(pl.f.Goal().CompareProse(cmp.Or(p.export, pl.seen.Snapshot.Manifest), state))
}

func notesOnProse(found markdown.ProseComparison) (notes []Note) {
	for _, text := range found.Notes {
		notes = append(notes, Note{human.ProseLabel, text})
	}
	return notes
}
