package cutover

import (
	"cmp"
	"errors"
	"io/fs"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/stores/prose"
	"github.com/loopx-project/loopx-migrate/legacy"
)

// previewNotesOnProse says what a rollback or export does with prose that only a saved copy of the state file has.
func (pl planner) previewNotesOnProse(p Plan) []Note {
	if p.Command != CommandRollback && p.export == nil {
		return nil
	}
	state, err := legacy.ReadState(pl.f.Registration.StateFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if p.verifiedStore != nil {
		state = legacy.UndoFormatting(state, p.verifiedStore.Head)
	}
	return notesOnProse(pl.f.Goal().CompareProse(cmp.Or(p.export, pl.seen.Snapshot.Manifest), state))
}

func notesOnProse(found prose.Comparison) (notes []Note) {
	for _, text := range found.Notes {
		notes = append(notes, Note{screen.ProseLabel, text})
	}
	return notes
}
