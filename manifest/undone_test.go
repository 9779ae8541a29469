package manifest

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestEachUndoneCommandIsRecordedOnceWithItsDowntime(t *testing.T) {
	// A rollback is killed after its freeze, and abort undoes it.
	m := &Manifest{Phase: PhasePromoted}
	m.Begin(Intent{Command: "rollback", OperationID: "op-1", At: at(1)})
	m.Rollback = &Rollback{FrozenAt: at(2)}
	m.Begin(Intent{Command: "abort", OperationID: "op-2", At: at(10)})
	m.RecordUndo(true, Undone{Command: "abort", OperationID: "op-2", Why: GivenUp, At: at(11)})

	assert.Nil(t, m.Rollback, "the undone rollback is still recorded as begun")
	assert.Equal(t, PhasePromoted, m.Phase, "wrong phase after the undo")
	assert.Equal(t, "abort", m.Intent.Command, "the intent of the abort was replaced")
	m.Intent = nil

	// A second rollback is interrupted before its freeze, and undoes itself.
	m.Begin(Intent{Command: "rollback", OperationID: "op-3", At: at(20)})
	m.RecordUndo(true, Undone{Command: "rollback", OperationID: "op-3", Why: "interrupted", At: at(21)})

	want := []Undone{
		{Command: "rollback", OperationID: "op-1", Why: GivenUp, FrozenAt: at(2), At: at(11)},
		{Command: "rollback", OperationID: "op-3", Why: "interrupted", At: at(21)},
	}
	assert.Equal(t, want, m.Undone, "wrong record of undone commands")
}

func TestUndoneCutoverReturnsToThePlannedPhase(t *testing.T) {
	m := &Manifest{
		Phase:    PhaseVerified,
		Fence:    &Fence{FrozenAt: at(1)},
		Selector: Selector{Present: true},
	}

	m.RecordUndo(false, Undone{Command: "cutover", At: at(2)})

	want := &Manifest{
		Phase:  PhasePlanned,
		Undone: []Undone{{Command: "cutover", FrozenAt: at(1), At: at(2)}},
	}
	assert.Equal(t, want, m, "wrong manifest after the undo")
}
