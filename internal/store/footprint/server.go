package footprint

import "time"

// The sizes are fitted to measurements with PostgreSQL 15. The speed of a copy is a cautious assumption.
const (
	storedPerCommit = 1800 // a commit's row headers, index entries and seal
	sentPerCommit   = 1000
	copyPerCommit   = 300 * time.Microsecond
	copyPerByte     = 20 * time.Nanosecond
)

// Cost is what a history costs in PostgreSQL, in bytes.
type Cost struct {
	Room     int64
	Growth   int64 // of the room, with each further commit
	Transfer int64 // the traffic of a move into the server, or out of it
}

// InV0 returns the cost in the format that stores every state whole.
func (h *History) InV0() Cost { return h.costOf(h.states, h.head.stored) }

// InV1 returns the cost in the format that stores deltas and checkpoints.
func (h *History) InV1() Cost {
	const usualDelta = 1000
	delta := int64(usualDelta)
	if h.commits > 1 {
		delta = h.deltas.stored / (h.commits - 1)
	}
	return h.costOf(h.checkpoints.plus(h.deltas), delta+h.head.stored/CheckpointInterval)
}

func (h *History) costOf(states size, nextState int64) Cost {
	rows := states.plus(h.lists)
	pass := rows.text + sentPerCommit*h.commits
	return Cost{
		Room:   rows.stored + h.head.stored + storedPerCommit*h.commits,
		Growth: nextState + h.lists.stored/max(1, h.commits) + storedPerCommit,
		// A move copies the history, verifies it and compares it. Its checks read the head several times.
		Transfer: 4*pass + 16*h.head.text,
	}
}

// QuarantineTime returns about how long a server needs to move rows of that room into its quarantine.
func (h *History) QuarantineTime(room int64) time.Duration {
	return time.Duration(h.commits)*copyPerCommit + time.Duration(room)*copyPerByte
}
