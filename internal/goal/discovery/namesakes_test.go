package discovery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSearchForANamesakeThatNeverEndsRaisesAHold(t *testing.T) {
	hangs := func() (string, error) { <-t.Context().Done(); return "", nil }

	holds := awaitNamesakeHolds("shop", "state.md", hangs, time.Millisecond)

	require.Len(t, holds, 1)
	assert.Equal(t, "goal_id_unchecked", holds[0].Code)
	assert.True(t, holds[0].Acceptable)
}
