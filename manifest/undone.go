package manifest

import "time"

// Undone records a command that did not finish and was undone, so that the previous store is the authority
// again. A refused command also has an outcome; one that was interrupted or killed is recorded only here.
type Undone struct {
	Command     string    `json:"command"`
	OperationID string    `json:"operation_id"`
	Why         string    `json:"why"`                // a reason code
	FrozenAt    time.Time `json:"frozen_at,omitzero"` // zero if there was no downtime
	At          time.Time `json:"at"`                 // when agents could write again
}

// GivenUp is the value of Undone.Why for an interrupted command that a later command aborted or replaced.
const GivenUp = "given_up"

// Begin records the intent of a new command. If an interrupted command has left an intent, that command is
// recorded as undone.
func (m *Manifest) Begin(next Intent) {
	if died := m.Intent; died != nil {
		m.Undone = append(m.Undone, Undone{
			Command:     died.Command,
			OperationID: died.OperationID,
			Why:         GivenUp,
			At:          next.At,
		})
	}
	m.Intent = &next
}

// RecordUndo resets the manifest after an undo: to the phase before the freeze or, with back, to the phase
// before the rollback. It records the command in Undone, with the start of its downtime.
func (m *Manifest) RecordUndo(back bool, undone Undone) {
	switch {
	case back:
		if m.Rollback != nil {
			undone.FrozenAt = m.Rollback.FrozenAt
		}
		m.Rollback = nil
		m.Phase = PhasePromoted
	default:
		if m.Fence != nil {
			undone.FrozenAt = m.Fence.FrozenAt
		}
		m.Phase = PhasePlanned
		m.Fence = nil
		m.Selector = Selector{}
	}
	// If Begin has already recorded the interrupted command that is being given up, update that entry.
	if last := len(m.Undone) - 1; last >= 0 && m.Intent != nil && m.Undone[last].At.Equal(m.Intent.At) {
		m.Undone[last].FrozenAt = undone.FrozenAt
		m.Undone[last].At = undone.At
		return
	}
	m.Undone = append(m.Undone, undone)
}
