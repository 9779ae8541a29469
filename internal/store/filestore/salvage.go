package filestore

import (
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// Salvage passes to visit the rows of a damaged journal that follow a known history, and stops when no further row
// verifies. The text before them need not be valid JSON: each row is found by searching for its cursor in
// canonical form. Its revision must chain from the known history, which shows that it was committed on top of
// exactly that history.
func (s *Store) Salvage(ctx context.Context, known authority.Auditor, visit func(authority.Row) error) error {
	d, err := s.open()
	if err != nil {
		return s.wrapError("salvage", err)
	}
	defer d.close()
	c := &salvageScanner{window: newWindow(d.file, span{0, d.size}), hasher: newRevisionHasher(d.goal, d.identity)}
	lineage, err := known.Audit(ctx, nil, func(t authority.Row) error {
		r := &row{number: t.Cursor, previous: c.revision, entry: entry{events: t.Events, projection: t.Projection, receipts: t.Receipts,
			operation: canonical.AppendString(nil, t.OperationID)}}
		c.revision, c.state = c.hasher.revision(r, digestcache.Uncached(r.projection)), append(c.state[:0], t.Projection...)
		return nil
	})
	for place := lineage.End.Cursor + 1; err == nil; place++ {
		r, failed := c.findRow(ctx, place)
		if errors.Is(failed, io.EOF) {
			return nil
		}
		if failed != nil {
			return s.wrapError("salvage", classifyReadError(failed))
		}
		r.digest = authority.DigestOf(r.projection)
		c.revision, c.state = r.storedRevision, append(c.state[:0], r.projection...)
		err = visit(r.authorityRow())
	}
	return err
}

// salvageScanner searches a damaged journal for rows. It keeps the revision and state of the last row that
// verified.
type salvageScanner struct {
	*window
	hasher   *revisionHasher
	revision string
	state    []byte
}

// findRow returns the row with the given cursor, or io.EOF. A Todo or a receipt can look like the start of a row,
// so every match is tried.
func (c *salvageScanner) findRow(ctx context.Context, place authority.Cursor) (*row, error) {
	mark := []byte(`{"cursor":"` + place.String() + `","events":`)
	for ctx.Err() == nil {
		at := bytes.Index(c.rest(), mark)
		if at < 0 {
			c.pos += max(0, len(c.rest())-len(mark))
			if err := c.fill(); err != nil {
				return nil, err
			}
			continue
		}
		c.pos += at
		start := c.offset()
		if raw, err := c.readValue(); err == nil {
			if r := c.decodeIfValid(place, raw); r != nil {
				return r, nil
			}
		}
		c.pos = int(start-c.base) + 1
	}
	return nil, ctx.Err()
}

// decodeIfValid decodes raw as a row of either format, because the header that names the format may be damaged. It
// returns nil unless the row continues the revision chain.
func (c *salvageScanner) decodeIfValid(place authority.Cursor, raw []byte) *row {
	r, err := decodeRow(place, raw, span{}, nil)
	if err != nil {
		replayer := &rowReader{format: authority.FormatFileV1}
		replayer.state, _ = canonical.NewState(bytes.Clone(c.state)) // fails only before row 1, which needs no state
		r, err = decodeRow(place, raw, span{}, replayer)
	}
	if err != nil {
		return nil
	}
	r.previous = c.revision
	if r.checkRevision(c.hasher, digestcache.Uncached(r.projection)) != nil {
		return nil
	}
	return r
}

// ReadUnverified returns the operation id, events and receipts that are stored at a cursor, without checking any
// digest. They serve to explain damage, and must not be trusted.
func (s *Store) ReadUnverified(ctx context.Context, cursor authority.Cursor) (t authority.Transaction, err error) {
	d, err := s.open()
	if err != nil {
		return t, s.wrapError("scan", err)
	}
	defer d.close()
	e, err := d.findEntry(ctx, cursor)
	if err != nil {
		return t, s.wrapError("scan", classifyReadError(err))
	}
	return authority.Transaction{Cursor: cursor, OperationID: canonical.Text(e.operation), Events: e.events, Receipts: e.receipts}, nil
}

// findEntry returns the element of `committed` at a position, however an editor has formatted the journal.
func (d *document) findEntry(ctx context.Context, cursor authority.Cursor) (entry, error) {
	top, err := d.scanTopLevel(ctx)
	if err != nil {
		return entry{}, err
	}
	if d.layout, err = d.checkHeader(top); err != nil {
		return entry{}, err
	}
	var text []byte
	err = d.eachRawRow(ctx, func(place authority.Cursor, raw []byte, _ span) (err error) {
		if place == cursor {
			text, err = canonical.Append(nil, raw)
		}
		return err
	})
	if err != nil {
		return entry{}, err
	}
	if text == nil {
		return entry{}, authority.Missing()
	}
	return parseEntry(text), nil
}
