package filestore

import (
	"bufio"
	"context"
	"errors"
	"io"
	"iter"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// Extend is a faster Append for a journal that was verified up to the bookmark end. It overwrites the file in
// place after the existing rows, so its cost depends only on the new rows. It is not atomic: if the process dies,
// the journal is left invalid. Use it only on a copy that nobody else has open and that can be made again. It does
// not detect an operation id that the existing rows already contain. If the journal does not end at the bookmark,
// it fails with ReasonRewritten and writes nothing.
func (s *Store) Extend(ctx context.Context, end authority.Bookmark, transactions iter.Seq2[authority.Transaction, error]) ([]authority.Revision, error) {
	d, lineage, err := s.audit(ctx, &end, newAuditWalk(nil))
	if err != nil {
		return nil, s.wrapError("commit", err)
	}
	defer d.close()
	if lineage.End.Cursor != end.Cursor {
		return nil, s.wrapError("commit", rewrittenError(end.Cursor))
	}
	if d.nonCanonical || 2*d.size > MaxUnits { // the whole journal must be rewritten, or its length counted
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

// writeInPlace writes the new rows and the header after the existing rows.
func (a *appender) writeInPlace(ctx context.Context, path string, rows iter.Seq2[*row, error]) (err error) {
	file, err := faultio.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	const buffer = 256 << 10
	d := a.base.document
	out := bufio.NewWriterSize(io.NewOffsetWriter(file, d.rows.end), buffer)
	a.out = &unitWriter{out: out, units: d.rows.end, bytes: d.rows.end} // the byte count is an upper bound of the units
	if err := a.writeRowsAndHeader(ctx, rows); err != nil {
		return err
	}
	if err := out.Flush(); err != nil {
		return err
	}
	if a.out.bytes < d.size { // the head shrank by more than the length of the new rows
		if err := file.Truncate(a.out.bytes); err != nil {
			return err
		}
	}
	return file.Sync()
}
