package filestore

import (
	"bytes"
	"context"
	"errors"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
)

// View audits the journal and keeps the file open. In memory it keeps each row's offset and state digest (44
// bytes) and each operation id's cursor (20 bytes plus map overhead). It reads from the open file, so a commit
// that replaces the journal does not affect it, and it does not verify rows again. If the file is modified in
// place, which LoopX never does, all later reads fail with ClassUnavailable.
//
// The view also implements CheckCommit, against the journal as it was audited.
func (s *Store) View(ctx context.Context) (authority.View, error) {
	v, err := s.auditedView(ctx, nil)
	if err != nil {
		return nil, s.wrapError("audit", err)
	}
	return v, nil
}

type view struct {
	authority.Named
	store    *Store
	document *document // nil if the journal does not exist
	lineage  authority.Lineage
	states   []authority.Digest // state digests; nil, and lineage empty, unless audited
	rowIndex
	ahead readAhead

	mu     sync.Mutex
	reader *rowReader // positioned after the last page, for the next Scan
}

// Lineage returns the result of the view's audit.
func (v *view) Lineage() authority.Lineage { return v.lineage }

// Close releases the descriptor.
func (v *view) Close() error {
	if v.document == nil {
		return nil
	}
	return v.document.file.Close()
}

// Identity returns the store identity of the verified journal.
func (v *view) Identity(ctx context.Context) (authority.Identity, error) {
	if v.document == nil {
		return v.store.Identity(ctx)
	}
	return v.document.identity, nil
}

// Load returns the verified head from memory.
func (v *view) Load(context.Context) (authority.Head, error) {
	if v.document == nil {
		return authority.Head{}, v.store.wrapError("load", authority.Missing())
	}
	return v.document.head(), nil
}

// Receipt reads the operation's row without its projection.
func (v *view) Receipt(ctx context.Context, operationID string) (authority.Receipt, error) {
	receipt, err := v.receipt(ctx, operationID)
	return receipt, v.store.wrapError("receipt", err)
}

func (v *view) receipt(ctx context.Context, operationID string) (authority.Receipt, error) {
	if err := checkOperationID(operationID); err != nil {
		return authority.Receipt{}, err
	}
	cursor, ok := v.operations[operationKeyOf(operationID)]
	if !ok {
		return authority.Receipt{}, authority.Missing().Operation(operationID)
	}
	if err := errors.Join(v.checkUnchanged(), ctx.Err()); err != nil {
		return authority.Receipt{}, err
	}
	return v.receiptAt(cursor, operationID)
}

// Receipts looks up many operations, and checks only once that the file is unchanged. It omits those that it does
// not find.
func (v *view) Receipts(ctx context.Context, operationIDs []string) (map[string]authority.Receipt, error) {
	found := make(map[string]authority.Receipt, len(operationIDs))
	if v.document == nil {
		return found, nil
	}
	for _, id := range operationIDs {
		if cursor, ok := v.operations[operationKeyOf(id)]; ok {
			receipt, err := v.receiptAt(cursor, id)
			if err != nil {
				return nil, v.store.wrapError("receipt", err)
			}
			found[id] = receipt
		}
	}
	return found, v.store.wrapError("receipt", errors.Join(v.checkUnchanged(), ctx.Err()))
}

func (v *view) receiptAt(cursor uint32, operationID string) (authority.Receipt, error) {
	found, err := v.readRowWithoutProjection(int(cursor - 1))
	if err == nil && found.operation != operationID {
		err = modifiedError()
	}
	if err != nil {
		return authority.Receipt{}, err
	}
	return authority.Receipt{Cursor: authority.Cursor(cursor), Revision: authority.Revision(found.revision), Receipts: bytes.Clone(found.receipts)}, nil
}

// Scan reads only the rows of the page. It needs no extra row for HasMore, because the audit has verified all
// rows.
func (v *view) Scan(ctx context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	page, err := v.scan(ctx, after, limit)
	return page, v.store.wrapError("scan", err)
}

func (v *view) scan(ctx context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	b, err := authority.BoundsOf(after, limit, authority.Cursor(len(v.at)))
	if err != nil || b.Length() == 0 {
		return b.Page(nil), err
	}
	rows, err := v.readRows(ctx, b.First, b.Last)
	if err != nil {
		return authority.Page{}, err
	}
	return b.Page(rows), nil
}

// readRows returns the rows from first to last, which must exist.
func (v *view) readRows(ctx context.Context, first, last authority.Cursor) (rows []authority.Transaction, err error) {
	if err := v.checkUnchanged(); err != nil {
		return nil, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	c := v.readerAt(first)
	c.end = v.document.rows.end
	if last < authority.Cursor(len(v.at)) {
		c.end = v.at[last]
	}
	if err := c.skipTo(first); err != nil {
		return nil, modifiedError().Because(err)
	}
	var arena []byte
	for c.next <= last {
		arena = make([]byte, 0, cap(arena)) // the caller will keep this row's text
		r, err := c.readRow(&arena)
		if err != nil {
			return nil, modifiedError().Because(err)
		}
		if err := errors.Join(r.validate(), r.checkCursor(), ctx.Err()); err != nil {
			return nil, err
		}
		rows = append(rows, r.transaction())
	}
	v.reader = c
	return rows, nil
}

// readerAt returns a reader positioned at a row or, in format v1, at that row's checkpoint. It clears v.reader, so
// that a reader that fails is never reused.
func (v *view) readerAt(first authority.Cursor) *rowReader {
	c := v.reader
	v.reader = nil
	if c != nil && c.next == first {
		return c
	}
	from := first
	if v.document.header.format == authority.FormatFileV1 {
		from = (first-1)/checkpointEvery*checkpointEvery + 1
	}
	c = newRowReader(v.document, startRow{cursor: from, offset: v.at[from-1]})
	c.verified = true
	return c
}

// checkUnchanged checks by size and modification time that the file was not written since the audit.
func (v *view) checkUnchanged() error {
	info, err := v.document.file.Stat()
	if err != nil {
		return unreadableError(err)
	}
	if info.Size() != v.document.size || !info.ModTime().Equal(v.document.modified) {
		return modifiedError()
	}
	return nil
}

func modifiedError() *refusal {
	r := unreadableError(nil)
	r.Made.Detail = "the journal was changed in place after it was verified"
	return r
}

// CheckCommit runs the checks of Commit against the audited journal. It uses the index of operation ids and reads
// no row.
func (v *view) CheckCommit(ctx context.Context, request authority.CommitRequest) error {
	if v.document == nil {
		return v.store.CheckCommit(ctx, request)
	}
	next, err := rowFromRequest(request)
	if err == nil {
		err = v.checkUnchanged()
	}
	if err != nil {
		return v.store.wrapError("commit", err)
	}
	stands := v.commitBase()
	err = stands.checkConflict(func(head authority.Applied) bool { return head.Revision == request.Expected }, next)
	if err == nil {
		err = v.store.checkWritable(ctx, stands, next)
	}
	return v.store.wrapError("commit", err)
}
