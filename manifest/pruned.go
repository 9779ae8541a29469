package manifest

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/format/fact"
)

// A prune of the current migration's files is recorded as an ordinary step, so the manifest needs no extra
// key for it.
const commandPrune = "prune"

// Pruned returns the last step that removed this migration's files from a folder such as "quarantine", or
// nil.
func (m *Manifest) Pruned(folder string) *Step {
	for i, s := range slices.Backward(m.Steps) {
		if s.Command == commandPrune && slices.Contains(fact.Pruned(s.Facts), folder+"/"+m.MigrationID) {
			return &m.Steps[i]
		}
	}
	return nil
}

// Final reports whether prune has removed the files that a rollback of this migration needs. m may be nil.
func (m *Manifest) Final() bool {
	isPromoted := m != nil && m.Phase == PhasePromoted
	return isPromoted && (m.Pruned("retired") != nil || m.Pruned("frozen") != nil)
}

// LastMove returns the last step other than a prune, or the zero value.
func (m *Manifest) LastMove() Step {
	for _, s := range slices.Backward(m.Steps) {
		if s.Command != commandPrune {
			return s
		}
	}
	return Step{}
}
