package filestore

import (
	"bytes"
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Load verifies the whole journal and returns its head.
func (s *Store) Load(ctx context.Context) (authority.Head, error) {
	v, err := s.verifiedView(ctx)
	if err != nil {
		return authority.Head{}, s.wrapError("load", err)
	}
	defer v.document.close()
	head := v.document.head()
	head.Projection = bytes.Clone(head.Projection) // the caller must not be able to change the cached head
	return head, nil
}

// head returns the head of a verified document.
func (d *document) head() authority.Head {
	cursor, err := authority.ParseCursor(d.header.cursor)
	if err != nil {
		panic("filestore: a verified header has no cursor: " + err.Error())
	}
	return authority.Head{Cursor: cursor, Revision: authority.Revision(d.header.revision), Projection: d.header.head}
}

// Receipt verifies the whole journal and returns the operation's receipt.
func (s *Store) Receipt(ctx context.Context, operationID string) (authority.Receipt, error) {
	if err := checkOperationID(operationID); err != nil {
		return authority.Receipt{}, s.wrapError("receipt", err)
	}
	v, err := s.verifiedView(ctx)
	if err != nil {
		return authority.Receipt{}, s.wrapError("receipt", err)
	}
	defer v.document.close()
	receipt, err := v.receipt(ctx, operationID)
	return receipt, s.wrapError("receipt", err)
}

func checkOperationID(id string) error {
	if canonical.ValidID(id) {
		return nil
	}
	return failedError(authority.ReasonInvalidOperationID, "operation id must be a non-empty trimmed string").
		Field("operation_id")
}

// Scan verifies the whole journal and returns one page of it.
func (s *Store) Scan(ctx context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	if err := authority.CheckLimit(limit); err != nil {
		return authority.Page{}, s.wrapError("scan", err)
	}
	v, err := s.verifiedView(ctx)
	switch {
	case isMissing(err):
		b, err := authority.BoundsOf(after, limit, 0)
		return b.Page(nil), s.wrapError("scan", err)
	case err != nil:
		return authority.Page{}, s.wrapError("scan", err)
	}
	defer v.document.close()
	page, err := v.scan(ctx, after, limit)
	return page, s.wrapError("scan", err)
}

// Glance reads the identity file and the header at the end of the journal, so its cost depends only on the size of
// the head. A non-canonical journal is scanned from its beginning. A journal has no fence, so Open is always true.
func (s *Store) Glance(ctx context.Context) (authority.Glance, error) {
	g, err := s.glance(ctx)
	return g, s.wrapError("glance", err)
}

// Peek returns the format and the head from the journal's header. Like Glance, it verifies no row.
func (s *Store) Peek(ctx context.Context) (authority.Format, authority.Canonical, error) {
	d, err := s.readLayout(ctx)
	if err != nil {
		return "", nil, s.wrapError("glance", err)
	}
	return d.header.format, d.header.head, nil
}

// readLayout returns the document with its layout, after closing the file.
func (s *Store) readLayout(ctx context.Context) (*document, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	d, err := s.open()
	if err != nil {
		return nil, err
	}
	defer d.close()
	found, ok := d.findCanonicalLayout(ctx)
	if !ok {
		o, err := d.scanTopLevel(ctx)
		if err == nil {
			found, err = d.checkHeader(o)
		}
		if err != nil {
			return nil, classifyReadError(err)
		}
	}
	d.layout = found
	return d, nil
}

func (s *Store) glance(ctx context.Context) (g authority.Glance, err error) {
	d, err := s.readLayout(ctx)
	if err != nil {
		return g, err
	}
	cursor, err := authority.ParseCursor(d.header.cursor)
	if err != nil {
		return g, violation(err.Error()).Field("cursor")
	}
	end := authority.Applied{Cursor: cursor, Revision: authority.Revision(d.header.revision)}
	return authority.Glance{Identity: d.identity, End: end, Open: true}, nil
}
