package bootstrap_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
)

func requireDivergedAt(t *testing.T, err error, cursor authority.Cursor) {
	t.Helper()
	var diverged *bootstrap.DivergedError
	require.ErrorAs(t, err, &diverged, "the divergence was not found")
	assert.Equal(t, cursor, diverged.Cursor, "the wrong cursor is named")
}

func TestCopyAddsNothingToACandidateWithAnotherHistory(t *testing.T) {
	forked := fakeSource{"a", "other", "c"}
	for name, test := range map[string]struct {
		source fakeSource
		from   *authority.Bookmark
	}{
		"another state":                 {forked, nil},
		"another state at the bookmark": {forked, forked.bookmark(2)},
		"shorter source":                {fakeSource{"a"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			candidate := newCandidate("a", "b")

			_, err := bootstrap.Copy(t.Context(), test.source, test.from, candidate, nil)

			requireDivergedAt(t, err, 2)
			assert.Equal(t, []string{"a", "b"}, candidate.states, "the candidate was changed")
			assert.False(t, candidate.sealed, "a diverged candidate was sealed")
		})
	}
}

// interruptAt returns a context, and a Watch that cancels it at a cursor.
func interruptAt(t *testing.T, cursor authority.Cursor) (context.Context, bootstrap.Watch) {
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	return ctx, func(row authority.Row) {
		if row.Cursor == cursor {
			cancel()
		}
	}
}

func TestInterruptedCopyKeepsItsRowsAndIsNotSealed(t *testing.T) {
	ctx, watch := interruptAt(t, 3)
	candidate := newCandidate("a")

	_, err := bootstrap.Copy(ctx, fakeSource{"a", "b", "c"}, nil, candidate, watch)

	assert.ErrorIs(t, err, context.Canceled)
	assert.Equal(t, []string{"a", "b"}, candidate.states, "the candidate has the wrong rows")
	assert.True(t, candidate.flushed, "the copied rows were not made durable")
	assert.False(t, candidate.sealed, "an incomplete candidate was sealed")
}
