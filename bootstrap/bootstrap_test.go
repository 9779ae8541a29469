package bootstrap_test

import (
	"context"
	"errors"
	"slices"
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

func TestCopyAppendsExactlyTheMissingRows(t *testing.T) {
	source := fakeSource{"a", "b", "c"}
	for name, test := range map[string]struct {
		copied   int // rows that the candidate already has
		from     *authority.Bookmark
		wantRead string
	}{
		"empty candidate":              {0, nil, "abc"},
		"partial candidate":            {2, nil, "abc"},
		"complete candidate":           {3, nil, "abc"},
		"bookmark before its head":     {2, source.bookmark(1), "bc"},
		"bookmark at its head":         {2, source.bookmark(2), "c"},
		"bookmark at the end":          {3, source.bookmark(3), ""},
		"bookmark beyond its head":     {1, source.bookmark(2), "abc"},
		"bookmark of a lost candidate": {0, source.bookmark(2), "abc"},
	} {
		t.Run(name, func(t *testing.T) {
			candidate := newCandidate(slices.Clone(source[:test.copied])...)
			read := ""
			watch := func(row authority.Row) { read += string(row.Projection) }

			lineage, err := bootstrap.Copy(t.Context(), source, test.from, candidate, watch)

			require.NoError(t, err)
			assert.Equal(t, []string{"a", "b", "c"}, candidate.states, "the copy has the wrong rows")
			assert.True(t, candidate.sealed, "the candidate was not sealed")
			assert.Equal(t, test.wantRead, read, "the wrong rows of the source were read")
			assert.Equal(t, *source.bookmark(3), lineage.End, "wrong bookmark for the next copy")
		})
	}
}

var errDisk = errors.New("disk error")

func TestCopyReturnsErrorsOfTheCandidate(t *testing.T) {
	for method, candidate := range map[string]*fakeCandidate{
		"Head":   {headErr: errDisk},
		"Append": {appendErr: errDisk},
		"Seal":   {sealErr: errDisk},
	} {
		t.Run(method, func(t *testing.T) {
			_, err := bootstrap.Copy(t.Context(), fakeSource{"a"}, nil, candidate, nil)

			assert.ErrorIs(t, err, errDisk)
			assert.False(t, candidate.sealed, "the candidate was sealed after an error")
		})
	}
}

func TestInterruptedCopyAlsoReportsAFailedFlush(t *testing.T) {
	ctx, watch := interruptAt(t, 2)
	candidate := &fakeCandidate{flushErr: errDisk}

	_, err := bootstrap.Copy(ctx, fakeSource{"a", "b"}, nil, candidate, watch)

	assert.ErrorIs(t, err, context.Canceled)
	assert.ErrorIs(t, err, errDisk)
}

// lineageOf returns the lineage of a history that has one row for each letter.
func lineageOf(rows string) authority.Lineage {
	return authority.Lineage{
		End:     authority.Bookmark{Cursor: authority.Cursor(len(rows))},
		Logical: digestOf(rows),
	}
}

func TestDoneAcceptsTheSameHistory(t *testing.T) {
	assert.NoError(t, bootstrap.CheckEqual(lineageOf("abc"), lineageOf("abc")))
}

func TestDoneRefusesAnotherHistory(t *testing.T) {
	for name, test := range map[string]struct{ rows, message string }{
		"shorter": {"ab", "at cursor 2: it ends there, the source at 3"},
		"longer":  {"abcd", "at cursor 4: it ends there, the source at 3"},
		"edited":  {"aXc", "at cursor 3: the logical digests differ"},
	} {
		t.Run(name, func(t *testing.T) {
			candidate := lineageOf(test.rows)

			err := bootstrap.CheckEqual(lineageOf("abc"), candidate)

			requireDivergedAt(t, err, candidate.End.Cursor)
			assert.ErrorContains(t, err, test.message)
		})
	}
}

func TestCopyNamesAnOmittedStore(t *testing.T) {
	_, err := bootstrap.Copy(t.Context(), nil, nil, newCandidate(), nil)
	assert.ErrorContains(t, err, "needs a source")

	_, err = bootstrap.Copy(t.Context(), fakeSource{}, nil, nil, nil)
	assert.ErrorContains(t, err, "a candidate")
}
