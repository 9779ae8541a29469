package bootstrap_test

import (
	"context"
	"errors"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
)

func state(text string) authority.Digest { return authority.DigestOf([]byte(text)) }

// history is a source with one row for each state.
type history []string

func (h history) Audit(_ context.Context, from *authority.Bookmark, visit func(authority.Row) error) (lineage authority.Lineage, err error) {
	if from != nil {
		lineage.End = *from
	}
	for _, text := range h[lineage.End.Cursor:] {
		row := authority.Row{Transaction: authority.Transaction{Cursor: lineage.End.Cursor + 1}, StateDigest: state(text)}
		if err := visit(row); err != nil {
			return lineage, err
		}
		lineage.End = authority.Bookmark{Cursor: row.Cursor, StateDigest: row.StateDigest}
	}
	return lineage, nil
}

// candidate holds the state of each row.
type candidate struct {
	states          []authority.Digest
	durable, sealed bool
}

func (c *candidate) Head(context.Context) (authority.Cursor, authority.Digest, error) {
	return authority.Cursor(len(c.states)), c.states[len(c.states)-1], nil
}

func (c *candidate) Append(ctx context.Context, row authority.Row) error {
	if ctx.Err() == nil {
		c.states = append(c.states, row.StateDigest)
	}
	return ctx.Err()
}

func (c *candidate) Flush(ctx context.Context) error { c.durable = ctx.Err() == nil; return ctx.Err() }
func (c *candidate) Seal(context.Context) error      { c.sealed = true; return nil }
func (c *candidate) Close() error                    { return nil }

func TestCopyAddsNothingToACandidateWithAnotherHistory(t *testing.T) {
	for name, c := range map[string]struct {
		source history
		from   *authority.Bookmark
	}{
		"another state":                 {history{"a", "other", "c"}, nil},
		"another state at the bookmark": {history{"a", "other", "c"}, &authority.Bookmark{Cursor: 2, StateDigest: state("other")}},
		"shorter source":                {history{"a"}, nil},
	} {
		to := &candidate{states: []authority.Digest{state("a"), state("b")}}
		_, err := bootstrap.Copy(t.Context(), c.source, c.from, to, nil)
		if diverged, is := errors.AsType[*bootstrap.DivergedError](err); !is || diverged.Cursor != 2 {
			t.Errorf("%s: got %v, want a divergence at cursor 2", name, err)
		}
		if len(to.states) != 2 || to.sealed {
			t.Errorf("%s: the candidate has %d rows, sealed: %t", name, len(to.states), to.sealed)
		}
	}
}

func TestInterruptedCopyKeepsItsRowsAndIsNotSealed(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	to := &candidate{states: []authority.Digest{state("a")}}
	_, err := bootstrap.Copy(ctx, history{"a", "b", "c"}, nil, to, func(row authority.Row) {
		if row.Cursor == 3 {
			interrupt()
		}
	})
	if !errors.Is(err, context.Canceled) || len(to.states) != 2 || !to.durable || to.sealed {
		t.Errorf("got %v and %+v", err, to)
	}
}
