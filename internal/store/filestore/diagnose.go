package filestore

import (
	"context"
	"errors"
	"io"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// diagnose rereads a document after the fast verification failed. It runs LoopX's checks sequentially and in
// LoopX's order, and returns the error that LoopX would give, or nil if it finds no defect.
func (d *document) diagnose(ctx context.Context) error {
	o, err := d.scanTopLevel(ctx)
	if err != nil {
		return classifyReadError(err)
	}
	if err := d.checkSyntax(ctx, o); err != nil {
		return classifyReadError(err)
	}
	if d.layout, err = d.checkHeader(o); err != nil {
		return classifyReadError(err)
	}
	return classifyReadError(d.diagnoseRows(ctx))
}

// classifyReadError converts a syntax or I/O error to a store error.
func classifyReadError(err error) error {
	var r *refusal
	var syntax *canonical.SyntaxError
	switch {
	case err == nil, errors.As(err, &r), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case errors.As(err, &syntax):
		return jsonError(err)
	}
	return unreadableError(err)
}

// largestScalar limits how much is read of a document that is not a JSON object. Such a document is not a journal,
// whatever its syntax.
const largestScalar = 64 << 20

// checkSyntax checks that the whole document is JSON. It leaves out-of-range numbers and excessive nesting to the
// later checks.
func (d *document) checkSyntax(ctx context.Context, o topLevel) error {
	if o.notObject {
		if o.whole.end-o.whole.start > largestScalar {
			return nil
		}
		return d.checkSpanSyntax(o.whole)
	}
	for key, at := range o.members {
		if key == "committed" && d.hasTextAt(at.start, []byte("[")) {
			continue
		}
		if err := d.checkSpanSyntax(at); err != nil {
			return err
		}
	}
	rows, listed := o.members["committed"]
	if !listed || !d.hasTextAt(rows.start, []byte("[")) {
		return nil
	}
	d.layout = layout{nonCanonical: true, rows: span{rows.start + 1, rows.end - 1}}
	return d.eachRawRow(ctx, func(_ authority.Cursor, raw []byte, _ span) error { return findSyntaxError(raw) })
}

func (d *document) checkSpanSyntax(at span) error {
	if at.end-at.start > largestValue {
		return errValueTooLarge
	}
	text := make([]byte, at.end-at.start)
	if _, err := d.file.ReadAt(text, at.start); err != nil {
		return err
	}
	return findSyntaxError(text)
}

func findSyntaxError(text []byte) error {
	_, err := canonical.Inspect(text)
	if _, is := errors.AsType[*canonical.SyntaxError](err); is {
		return err
	}
	return nil
}

// eachRawRow calls see with the raw text of each element of `committed`.
func (d *document) eachRawRow(ctx context.Context, see func(authority.Cursor, []byte, span) error) error {
	e := d.newElementReader(d.rows.start)
	for place := authority.Cursor(1); ; place++ {
		raw, at, err := e.next()
		if errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := see(place, raw, at); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// diagnoseRows checks the rows. It reads a v0 journal twice, because LoopX decodes every entry before it checks
// the chain; in v1, LoopX checks each row completely before the next.
func (d *document) diagnoseRows(ctx context.Context) error {
	var replayer *rowReader
	if d.header.format == authority.FormatFileV1 {
		replayer = &rowReader{format: authority.FormatFileV1}
	}
	rows := authority.Cursor(0)
	err := d.eachRawRow(ctx, func(place authority.Cursor, raw []byte, at span) (err error) {
		rows = place
		if replayer == nil {
			_, err = decodeRow(place, raw, at, nil)
		}
		return err
	})
	if err == nil {
		err = checkRowCount(d.header, rows)
	}
	if err != nil {
		return err
	}
	chain := &chainChecker{hasher: newRevisionHasher(d.goal, d.identity), operations: map[operationKey]bool{}}
	err = d.eachRawRow(ctx, func(place authority.Cursor, raw []byte, at span) error {
		r, err := decodeRow(place, raw, at, replayer)
		if err != nil {
			return err
		}
		return chain.add(r)
	})
	if err != nil {
		return err
	}
	return checkHead(d.header, chain.previous, chain.projection)
}

// decodeRow parses and validates one entry on its own. For format v1, replayer rebuilds the projection; for v0 it
// is nil.
func decodeRow(place authority.Cursor, raw []byte, at span, replayer *rowReader) (*row, error) {
	r := &row{number: place, span: at}
	text, err := canonical.Append(nil, raw)
	if err != nil {
		return nil, r.addLocationToError(jsonError(err), "")
	}
	r.entry = parseEntry(text)
	if replayer == nil {
		r.malformed = r.malformed || r.entry.state != nil
		return r, r.validate()
	}
	r.malformed = r.malformed || r.entry.projection != nil
	if canonical.Kind(text) == canonical.Object {
		var arena []byte
		if err := replayer.replayState(r, &arena); err != nil {
			return nil, err
		}
	}
	return r, r.validate()
}

// chainChecker checks consecutive rows against each other: cursor order, unique operation ids and the revision
// chain.
type chainChecker struct {
	hasher     *revisionHasher
	operations map[operationKey]bool
	previous   string
	projection []byte
}

func (c *chainChecker) add(r *row) error {
	if err := r.checkCursor(); err != nil {
		return err
	}
	key := operationKeyOf(r.operationID)
	if c.operations[key] {
		return r.addLocationToError(violation("file authority store operation identity is duplicated"), "operation_id")
	}
	c.operations[key] = true
	r.previous = c.previous
	if err := r.checkRevision(c.hasher, digestcache.Uncached(r.projection)); err != nil {
		return err
	}
	c.previous, c.projection = r.storedRevision, r.projection
	return nil
}
