package reconcile

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
)

// IsEpochCommit reports whether an operation is the commit with which this program skips lease epochs. It holds no
// agent's work, and is made again in whichever copy continues, so it never counts as a difference between copies.
func IsEpochCommit(operationID string) bool {
	return strings.HasPrefix(operationID, fenceid.LeaseEpochsPrefix)
}

// WorkAfter returns the operation ids of the commits after a cursor, without those that only skip lease epochs.
func (c Copy) WorkAfter(cursor authority.Cursor) []string {
	later := c.Operations[min(int(cursor), len(c.Operations)):]
	return slices.DeleteFunc(slices.Clone(later), IsEpochCommit)
}

// historyOfWork returns the history without the commits at its end that only skip lease epochs.
func (c Copy) historyOfWork() History {
	end := len(c.History)
	for !c.Unfenced && end > 0 && IsEpochCommit(c.Operations[end-1]) {
		end--
	}
	return c.History[:end]
}

// Choose returns the copy that [Decide] chooses, unless another has all of its work and more.
func Choose(copies []Copy, trusted int) Copy {
	var whole, work []History
	for _, c := range copies {
		whole = append(whole, c.History)
		work = append(work, c.historyOfWork())
	}
	chosen, _ := Decide(whole, trusted)
	if longer, _ := Decide(work, chosen); work[longer].End() > work[chosen].End() {
		return copies[longer]
	}
	return copies[chosen]
}
