package pgstore

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestBatchEndsBeforeARowWouldOverfillIt(t *testing.T) {
	t.Parallel()
	// A batch has room for 8 MiB, but always takes one row.
	for stateBytes, want := range map[int]int{100 << 10: 81, 3 << 20: 2, 5 << 20: 1, 9 << 20: 1} {
		state := authority.Canonical(`{"note":"` + strings.Repeat("x", stateBytes) + `"}`)
		candidate := &Candidate{format: FormatV0}
		b := newBatch(candidate.format)

		for b.rows == 0 || b.hasRoomForRow() {
			commit := authority.Transaction{
				Cursor: authority.Cursor(b.rows + 1), OperationID: "op", Projection: state,
				Events: authority.Canonical("[]"), Receipts: authority.Canonical("[]"),
			}
			require.NoError(t, b.add(candidate, authority.Row{Transaction: commit}))
		}

		assert.Equal(t, want, b.rows, "rows with states of %d bytes", stateBytes)
	}
}

func TestBatchCountsItsCheckpoints(t *testing.T) {
	t.Parallel()
	for stateBytes, want := range map[int]bool{1 << 20: true, 9 << 20: false} {
		b := newBatch(FormatV1)
		first := authority.Transaction{
			Cursor: 1, OperationID: "op", Events: authority.Canonical("[]"), Receipts: authority.Canonical("[]"),
			Projection: authority.Canonical(`{"note":"` + strings.Repeat("x", stateBytes) + `"}`),
		}

		require.NoError(t, b.add(&Candidate{format: FormatV1}, authority.Row{Transaction: first}))

		assert.Equal(t, want, b.hasRoomForRow(), "room after a checkpoint of %d bytes", stateBytes)
	}
}
