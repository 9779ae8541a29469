package cutover

import "github.com/loopx-project/loopx-migrate/internal/goal/request"

// previewNotesOnRehearsedMode says if the given rehearsal worked in another handoff mode than the Goal will.
func (pl planner) previewNotesOnRehearsedMode(p Plan) []Note {
	mode := p.Mode
	if m := pl.seen.Snapshot.Manifest; pl.r.Command == request.CommandPromote && m != nil {
		mode = m.Mode
	}
	rehearsed := pl.r.Demand.Rehearsed
	if rehearsed == nil || rehearsed.HandoffMode == "" || mode == nil || mode.To == rehearsed.HandoffMode {
		return nil
	}
	text := "ran in handoff mode " + rehearsed.HandoffMode + ", so it does not show how agents work in " + mode.To
	return []Note{{"Rehearsal", text}}
}
