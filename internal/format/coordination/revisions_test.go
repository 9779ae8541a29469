package coordination

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
)

// endlessHistory changes one Todo in every transaction, and records the sizes of the pages that are read.
type endlessHistory struct {
	authority.Reader
	limits []int
}

func (h *endlessHistory) Scan(_ context.Context, after authority.Cursor, limit int) (page authority.Page, _ error) {
	h.limits = append(h.limits, limit)
	for i := range authority.Cursor(limit) {
		page.Transactions = append(page.Transactions, authority.Transaction{
			Cursor:     after + 1 + i,
			Events:     []byte(`[{"targets":["todo:todo_knead"]}]`),
			Projection: []byte(`{"todos":[{"todo_id":"todo_knead"}]}`),
		})
	}
	return page, nil
}

func TestLargeStatesAreCountedInShorterPages(t *testing.T) {
	for stateBytes, longestPage := range map[int]int{50_000: 256, 2_700_000: 32} {
		history := &endlessHistory{}
		head := authority.Head{Cursor: 379, Projection: make([]byte, stateBytes)}

		revisionOf, err := new(revisionCounter).CountUpTo(t.Context(), history, head)

		require.NoError(t, err)
		require.EqualValues(t, 378, revisionOf("todo_knead"))
		require.Equal(t, longestPage, slices.Max(history.limits))
	}
}
