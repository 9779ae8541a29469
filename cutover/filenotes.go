package cutover

import (
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/side"
)

// fileNotes are what a preview says of legacy files beside their holds.
func fileNotes(g *side.Goal, goal *legacy.Goal) (notes []Note) {
	for _, f := range goal.Findings {
		if f.Code == legacy.CodeRowsUnlisted {
			notes = append(notes, Note{"Not migrated", f.Detail})
		}
	}
	for _, h := range side.Irreplaceable(g) {
		notes = append(notes, Note{"Warning", h.Detail + ", so LoopX will not update it and a rollback may be refused. " + reason.Of(h.Code).Remedy})
	}
	return notes
}
