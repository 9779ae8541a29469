package progress_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
)

func TestLargeStatesAreReportedMoreOften(t *testing.T) {
	for stateBytes, want := range map[int][]authority.Cursor{100: {256}, 160 << 10: {103, 206, 256}} {
		var reported []authority.Cursor
		ctx := progress.With(t.Context(), func(at authority.Cursor) { reported = append(reported, at) })
		visit := progress.Visitor(ctx, nil)
		row := authority.Row{Transaction: authority.Transaction{Projection: make([]byte, stateBytes)}}

		for row.Cursor = 1; row.Cursor <= 300; row.Cursor++ {
			require.NoError(t, visit(row))
		}

		assert.Equal(t, want, reported, "wrong reports for states of %d bytes", stateBytes)
	}
}
