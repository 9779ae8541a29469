package cutover

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// What a failed or interrupted command has changed is taken from the manifest's record of that operation, because the
// Goal's later state does not show which command caused it.

// describeEnding returns a clause that says what the request changed, such as "the cutover was undone". It is empty if the
// manifest has no record of the operation.
func describeEnding(r request.Request, m *manifest.Manifest, p states.Position) string {
	if !r.Execute || m == nil {
		return ""
	}
	if i := m.Intent; i != nil && (i.OperationID == r.OperationID || r.Command == request.CommandResume) {
		if p.Reached >= states.StagePublished && p.AuthorityBinding().Kind != "" {
			return "the Goal has moved to " + p.AuthorityBinding().Kind.Called() + ", and both stores are still to be verified"
		}
		return "the " + request.Noun(i.Command) + " is unfinished, and what it did so far is kept"
	}
	if slices.ContainsFunc(m.Steps, func(s manifest.Step) bool { return s.OperationID == r.OperationID }) {
		return "the " + request.Noun(r.Command) + " is done"
	}
	i := slices.IndexFunc(m.Undone, func(u manifest.Undone) bool { return u.OperationID == r.OperationID })
	if i < 0 {
		return ""
	}
	effect := "the " + request.Noun(m.Undone[i].Command) + " was undone"
	if m.Copied != nil && m.Phase == manifest.PhasePlanned {
		effect += ", and its copy in " + m.Target.Kind.Called() + " is kept"
	}
	return effect
}
