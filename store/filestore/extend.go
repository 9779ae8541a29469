package filestore

import (
	"bufio"
	"context"
	"errors"
	"io"
	"iter"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
)

// Extend appends transactions, as Append does, to a document that was proved up to its end. Only what
// follows its rows is written, in place, so that it takes as long as the new rows, however many there
// are before. A process that dies meanwhile leaves a document that does not verify: it is for a copy
// that nobody else has opened and that can be made again. That an operation id stands before the end
// already is not seen. ReasonRewritten for a document that does not end there; nothing is written then.
func (s *Store) Extend(ctx context.Context, end authority.Bookmark, transactions iter.Seq2[authority.Transaction, error]) ([]authority.Revision, error) {
	d, lineage, err := s.audit(ctx, &end, newAuditWalk(nil))
	if err != nil {
		return nil, s.wrapError("commit", err)
	}
	defer d.close()
	if lineage.End.Cursor != end.Cursor {
		return nil, s.wrapError("commit", rewrittenError(end.Cursor))
	}
	if d.nonCanonical || 2*d.size > MaxUnits { // it has to be written, or counted, from its beginning
		return s.Append(ctx, authority.Applied{Cursor: end.Cursor, Revision: end.Revision}, transactions)
	}
	a := s.newAppender(&commitBase{document: d, identity: d.identity, projection: d.header.head,
		head: authority.Applied{Cursor: end.Cursor, Revision: end.Revision}, rowIndex: rowIndex{operations: map[operationKey]uint32{}}})
	err = a.writeInPlace(ctx, s.path, rowsOf(transactions))
	if errors.Is(err, errNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, s.wrapError("commit", classifyWriteError(err))
	}
	return a.revisions, nil
}

// writeInPlace writes rows and header behind the rows that are there.
func (a *appender) writeInPlace(ctx context.Context, path string, rows iter.Seq2[*row, error]) (err error) {
	file, err := faultio.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	const buffer = 256 << 10
	d := a.base.document
	out := bufio.NewWriterSize(io.NewOffsetWriter(file, d.rows.end), buffer)
	a.out = &unitWriter{out: out, units: d.rows.end, bytes: d.rows.end} // there are no more units than bytes
	if err := a.writeRowsAndHeader(ctx, rows); err != nil {
		return err
	}
	if err := out.Flush(); err != nil {
		return err
	}
	if a.out.bytes < d.size { // the head became shorter by more than the rows are long
		if err := file.Truncate(a.out.bytes); err != nil {
			return err
		}
	}
	return file.Sync()
}
