package nokvstore

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
)

// placeholderSchema begins what is published while a history is written. LoopX refuses to read it.
const placeholderSchema = "loopx_migrate_nokv_import_v0"

// publishAttempts is how often a publish of an import is repeated that left no trace.
const publishAttempts = 3

// Candidate writes a whole history. The document must have as many generations as transactions, so
// all but the last publish are a few bytes, which LoopX refuses and a later Candidate goes on from.
// Nothing of the history is durable before Seal.
//
// What is published depends on the history alone. A publish whose answer was lost can therefore be
// repeated, and is settled by reading.
type Candidate struct {
	store      *Store
	base       *history // what stands there whole
	generation int64
	rows       []authority.Row
	sizer      authority.NoKVDocument
	watch      func(done, total uint64)
}

// OpenCandidate looks at the place. One that holds neither this Goal's history nor an import that
// was broken off is authority.ReasonForeignStore or what a reader would say, and stays as it is.
func OpenCandidate(ctx context.Context, options Options) (*Candidate, error) {
	options.Write = true
	store, err := Open(options)
	if err != nil {
		return nil, err
	}
	c := &Candidate{store: store, watch: func(_, _ uint64) {}}
	if err := c.loadExisting(ctx); err != nil {
		store.client.close()
		return nil, store.wrapError("bulk_load", err)
	}
	return c, nil
}

func (c *Candidate) loadExisting(ctx context.Context) error {
	identity, err := c.store.checkIdentity(ctx)
	if err != nil {
		return err
	}
	found, err := c.store.readBlob(ctx)
	if err != nil {
		return err
	}
	o := c.store.documentKey(identity)
	c.generation, c.sizer = found.generation, o.newSizer()
	if bytes.Equal(found.text, o.placeholder(found.generation)) {
		c.base = &history{documentKey: o}
		return nil
	}
	c.base, err = c.store.verifyCached(o, found)
	if err != nil {
		return err
	}
	c.rows = slices.Clip(c.base.rows)
	for _, row := range c.rows {
		c.sizer.Add(row.Transaction)
	}
	return nil
}

func (o documentKey) placeholder(generation int64) []byte {
	return fmt.Appendf(nil, `{"goal_id":%s,"schema_version":"%s","storage_generation":%d,"tenant_id":%s}`,
		quoteJSON(o.goal), placeholderSchema, generation, quoteJSON(o.tenant))
}

// Head returns the newest durable row.
func (c *Candidate) Head(context.Context) (authority.Cursor, authority.Digest, error) {
	if len(c.base.rows) == 0 {
		return 0, authority.Digest{}, nil
	}
	last := c.base.rows[len(c.base.rows)-1]
	return last.Cursor, last.StateDigest, nil
}

// Append takes the next row, or refuses the one that the document has no room for.
func (c *Candidate) Append(_ context.Context, row authority.Row) error {
	t := row.Transaction
	t.Events, t.Projection, t.Receipts = slices.Clone(t.Events), slices.Clone(t.Projection), slices.Clone(t.Receipts)
	var before authority.Revision
	if n := len(c.rows); n > 0 {
		before = c.rows[n-1].Revision
	}
	t.Revision = c.base.revision(before, t)
	if c.sizer.Add(t); c.sizer.Length() > authority.NoKVLimit {
		return c.store.wrapError("bulk_load", capacityError(t, c.sizer.Length()))
	}
	c.rows = append(c.rows, authority.Row{Transaction: t, StateDigest: row.StateDigest})
	return nil
}

// Flush keeps nothing: a part of a history would have to be published over and over again.
func (c *Candidate) Flush(context.Context) error { return nil }

// WatchPublishes has Seal call watch before each publish and after the last one.
func (c *Candidate) WatchPublishes(watch func(done, total uint64)) { c.watch = watch }

// Seal publishes the history. One that stood there whole before grows by one transaction at a time, so
// that it is whole at every moment.
func (c *Candidate) Seal(ctx context.Context) error {
	return c.store.wrapError("bulk_load", c.seal(ctx))
}

func (c *Candidate) seal(ctx context.Context) error {
	end := int64(len(c.rows))
	if end == int64(len(c.base.rows)) {
		return nil
	}
	if c.generation >= end {
		return refuse(authority.ClassFailed, authority.ReasonForeignStore, fmt.Sprintf(
			"an interrupted import has written there %d times, and a history of %d transactions needs fewer: remove %s from the workbench, or take another tenant",
			c.generation, end, c.store.path))
	}
	if _, err := c.base.verifyDocument(c.base.encodeDocument(c.rows), end); err != nil {
		return err
	}
	for c.generation < end {
		text := c.base.placeholder(c.generation + 1)
		if len(c.base.rows) > 0 || c.generation+1 == end {
			text = c.base.encodeDocument(c.rows[:c.generation+1])
		}
		c.watch(uint64(c.generation), uint64(end))
		if err := c.publishNextGeneration(ctx, text); err != nil {
			return err
		}
	}
	c.watch(uint64(end), uint64(end))
	return nil
}

// publishNextGeneration publishes the next generation, until it is read there.
func (c *Candidate) publishNextGeneration(ctx context.Context, text []byte) error {
	var outcome error
	for range publishAttempts {
		if err := ctx.Err(); err != nil {
			return err
		}
		outcome = c.store.publish(ctx, c.base.identity, c.generation, text)
		if class, _ := authority.DraftReason(outcome); class == authority.ClassFailed {
			return outcome
		}
		if _, err := c.store.checkIdentity(ctx); err != nil {
			return err
		}
		found, err := c.store.readBlob(ctx)
		switch {
		case err != nil:
			return err
		case found.isNextGeneration(text, c.generation):
			c.generation++
			return nil
		case found.generation != c.generation:
			return refuse(authority.ClassFailed, authority.ReasonForeignStore, "another process is writing there")
		}
	}
	return ambiguousError(outcome)
}

// Close ends the child.
func (c *Candidate) Close() error { return c.store.Close() }
