// Package ending says what a command that failed or was stopped has changed. It goes by the
// manifest's record of that operation, and never by how the Goal looks afterwards.
package ending

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
)

// Effect is that as a clause. It is empty if the manifest has no trace of the operation.
func Effect(r position.Request, m *manifest.Manifest, p position.Position) string {
	if !r.Execute || m == nil {
		return ""
	}
	if i := m.Intent; i != nil && (i.OperationID == r.OperationID || r.Command == position.CommandResume) {
		if p.Reached >= position.ReachedOpened && p.Leading().Kind != "" {
			return "the Goal has moved to " + p.Leading().Kind.Called() + ", and both stores are still to be verified"
		}
		return "the " + position.Noun(i.Command) + " is unfinished, and what it did so far is kept"
	}
	if slices.ContainsFunc(m.Steps, func(s manifest.Step) bool { return s.OperationID == r.OperationID }) {
		return "the " + position.Noun(r.Command) + " is done"
	}
	i := slices.IndexFunc(m.Undone, func(u manifest.Undone) bool { return u.OperationID == r.OperationID })
	if i < 0 {
		return ""
	}
	effect := "the " + position.Noun(m.Undone[i].Command) + " was undone"
	if m.Copied != nil && m.Phase == manifest.PhasePlanned {
		effect += ", and its copy in " + m.Target.Kind.Called() + " is kept"
	}
	return effect
}
