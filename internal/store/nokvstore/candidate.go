package nokvstore

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
)

// placeholderSchema is the schema of the placeholder documents that an import publishes. LoopX refuses to read them.
const placeholderSchema = "loopx_migrate_nokv_import_v0"

// publishAttempts is how many times an import tries a publish that has no visible effect.
const publishAttempts = 3

// Candidate imports a whole history. The document's generation must equal its number of transactions, so
// every publish but the last writes a small placeholder. LoopX refuses to read a placeholder, and a later
// Candidate continues from it. No part of the history is durable before Seal.
//
// What is published depends only on the history. A publish whose answer was lost can therefore be
// repeated, and its outcome is found by reading the document back.
type Candidate struct {
	store      *Store
	base       *history // the complete history that was already stored; may be empty
	generation int64
	rows       []authority.Row
	sizer      authority.NoKVDocument
	watch      func(done, total uint64)
}

// OpenCandidate reads the Goal's document to start or continue an import. A document that is neither this
// Goal's history nor an interrupted import is left unchanged; the error is then
// authority.ReasonForeignStore, or the one that a read would return.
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
	if bytes.Equal(found.text, o.placeholderDocument(found.generation)) {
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

func (o documentKey) placeholderDocument(generation int64) []byte {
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

// Append adds the next row. It fails if the document would exceed LoopX's size limit.
func (c *Candidate) Append(_ context.Context, row authority.Row) error {
	t := row.Transaction
	t.Events, t.Projection, t.Receipts = slices.Clone(t.Events), slices.Clone(t.Projection), slices.Clone(t.Receipts)
	var before authority.Revision
	if n := len(c.rows); n > 0 {
		before = c.rows[n-1].Revision
	}
	t.Revision = c.base.revision(before, t)
	c.sizer.Add(t)
	if c.sizer.Length() > authority.NoKVLimit {
		return c.store.wrapError("bulk_load", capacityError(t, c.sizer.Length()))
	}
	c.rows = append(c.rows, authority.Row{Transaction: t, StateDigest: row.StateDigest})
	return nil
}

// Flush does nothing, because storing a partial history would mean publishing it again and again.
func (c *Candidate) Flush(context.Context) error { return nil }

// WatchPublishes sets a function that Seal calls before each publish and after the last one.
func (c *Candidate) WatchPublishes(watch func(done, total uint64)) { c.watch = watch }

// Seal publishes the history. If a valid history was already stored, Seal extends it one transaction at a
// time, so that it is valid at every moment.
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
		text := c.base.placeholderDocument(c.generation + 1)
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

// publishNextGeneration publishes text and reads it back, and retries if the document did not change.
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

// Close stops the child process.
func (c *Candidate) Close() error { return c.store.Close() }
