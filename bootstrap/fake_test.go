package bootstrap_test

import (
	"cmp"
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
)

func digestOf(state string) authority.Digest { return authority.DigestOf([]byte(state)) }

// fakeSource is a history with one row for each state.
type fakeSource []string

// bookmark returns the bookmark of an audit that ended at cursor.
func (s fakeSource) bookmark(cursor authority.Cursor) *authority.Bookmark {
	return &authority.Bookmark{Cursor: cursor, StateDigest: digestOf(s[cursor-1])}
}

func (s fakeSource) Audit(
	_ context.Context, from *authority.Bookmark, visit func(authority.Row) error,
) (authority.Lineage, error) {
	var lineage authority.Lineage
	if from != nil {
		lineage.End = *from
	}
	for _, state := range s[lineage.End.Cursor:] {
		cursor := lineage.End.Cursor + 1
		err := visit(authority.Row{
			Transaction: authority.Transaction{Cursor: cursor, Projection: []byte(state)},
			StateDigest: digestOf(state),
		})
		if err != nil {
			return lineage, err
		}
		lineage.End = *s.bookmark(cursor)
	}
	return lineage, nil
}

// fakeCandidate keeps the state of each row. Unlike a real store it accepts any
// row, so that every refusal comes from Copy.
type fakeCandidate struct {
	states          []string
	flushed, sealed bool

	headErr, appendErr, flushErr, sealErr error
}

func newCandidate(states ...string) *fakeCandidate { return &fakeCandidate{states: states} }

func (c *fakeCandidate) Head(context.Context) (authority.Cursor, authority.Digest, error) {
	if c.headErr != nil || len(c.states) == 0 {
		return 0, authority.Digest{}, c.headErr
	}
	return authority.Cursor(len(c.states)), digestOf(c.states[len(c.states)-1]), nil
}

func (c *fakeCandidate) Append(ctx context.Context, row authority.Row) error {
	if err := cmp.Or(ctx.Err(), c.appendErr); err != nil {
		return err
	}
	c.states = append(c.states, string(row.Projection))
	return nil
}

func (c *fakeCandidate) Flush(ctx context.Context) error {
	if err := cmp.Or(ctx.Err(), c.flushErr); err != nil {
		return err
	}
	c.flushed = true
	return nil
}

func (c *fakeCandidate) Seal(context.Context) error {
	c.sealed = c.sealErr == nil
	return c.sealErr
}

func (c *fakeCandidate) Close() error { return nil }
