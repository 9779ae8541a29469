package filestore

import (
	"bytes"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// walk is one verification of a journal: its options and its results so far.
type walk struct {
	// visit is called once for each verified row, in order, even if a pass is repeated. The row's slices are valid
	// until it returns.
	visit func(*row) error
	// audited enables the work that only an audit needs: state digests, the logical digest and findings.
	audited bool
	// knownDigests are the state digests from an earlier audit of the same bytes, or nil.
	knownDigests []authority.Digest
	// resume is where to start, or nil for the first row.
	resume *resumePoint

	visited         authority.Cursor // the last row passed to visit
	visitedRevision string           // the revision of that row
	passResult
}

// passResult holds the results of one pass over the rows.
type passResult struct {
	rows     authority.Cursor
	events   uint64
	receipts uint64
	rowIndex
	states       []authority.Digest // state digests; only in an audit
	logical      *authority.LogicalHash
	last         row // the last row's number, span, ids and digest, without its text
	checkpointAt int64
	findings     findings
}

// stopError wraps an error that ends a walk at once, without a second pass or a diagnosis.
type stopError struct{ err error }

// Error returns the message of the wrapped error.
func (s *stopError) Error() string { return s.err.Error() }

// Unwrap returns the wrapped error.
func (s *stopError) Unwrap() error { return s.err }

// reset discards the results of an earlier pass.
func (w *walk) reset() error {
	w.passResult = passResult{rowIndex: rowIndex{operations: map[operationKey]uint32{}}}
	if !w.audited {
		return nil
	}
	if w.resume == nil {
		w.logical = authority.NewLogicalHash()
		return nil
	}
	var err error
	w.events, w.receipts = w.resume.Events, w.resume.Receipts
	w.logical, err = authority.ResumeLogicalHash(w.resume.logical)
	return err
}

// firstRow returns the row at which a pass must start.
func (w *walk) firstRow(format authority.Format) startRow {
	if w.resume == nil {
		return startRow{cursor: 1}
	}
	if format == authority.FormatFileV1 {
		return startRow{cursor: (w.resume.cursor-1)/checkpointEvery*checkpointEvery + 1, offset: w.resume.Checkpoint}
	}
	return startRow{cursor: w.resume.cursor, offset: w.resume.Row}
}

// acceptRow checks the next row's cursor and operation id, reports any error from hashing it, and then counts and
// visits it.
func (w *walk) acceptRow(r *row) error {
	if w.resume != nil && r.number == w.resume.cursor {
		return w.checkBookmarkRow(r)
	}
	if r.number >= 1<<32 {
		return r.addLocationToError(violation("more rows than this reader can count"), "")
	}
	if err := r.checkCursor(); err != nil {
		return err
	}
	if w.knownDigests == nil {
		if err := w.recordOperation(r); err != nil {
			return err
		}
	}
	if r.err != nil {
		return r.err
	}
	w.countRow(r)
	if r.number == w.visited && r.storedRevision != w.visitedRevision {
		return &stopError{duplicateCommittedError()}
	}
	if w.visit == nil || r.number <= w.visited {
		return nil
	}
	w.visited, w.visitedRevision = r.number, r.storedRevision
	if err := w.visit(r); err != nil {
		return &stopError{err}
	}
	return nil
}

func (w *walk) recordOperation(r *row) error {
	if _, twice := w.operations[r.key]; twice {
		return r.addLocationToError(violation("file authority store operation identity is duplicated"), "operation_id")
	}
	w.operations[r.key] = uint32(r.number)
	return nil
}

func (w *walk) countRow(r *row) {
	w.rows = r.number
	w.addRow(r)
	w.events += r.events
	w.receipts += r.receipts
	w.last = row{number: r.number, span: r.span, storedRevision: r.storedRevision, digest: r.digest, operationID: r.operationID}
	if w.audited {
		w.states = append(w.states, r.digest)
		w.logical.Add(r.authorityRow())
		w.findings.addRow(r)
	}
}

// checkBookmarkRow checks that the bookmarked row is unchanged.
func (w *walk) checkBookmarkRow(r *row) error {
	if r.checkCursor() != nil || r.storedRevision != string(w.resume.revision) || r.digest != w.resume.digest {
		return &stopError{rewrittenError(w.resume.cursor)}
	}
	w.rows = r.number
	w.last = row{number: r.number, span: r.span, storedRevision: r.storedRevision, digest: r.digest, operationID: r.operationID}
	return nil
}

// duplicateCommittedError is the error for a document with two `committed` keys, if rows of the first were already
// visited although only the second counts. Visits cannot be undone. Comparing the last visited revision detects
// this, because a revision covers all rows up to it.
func duplicateCommittedError() *refusal {
	return violation("the key committed occurs twice, and rows of the first were read").Field("committed")
}

func rewrittenError(cursor authority.Cursor) *refusal {
	return failedError(authority.ReasonRewritten, "a commit that was verified earlier has changed or moved").
		At(uint64(cursor))
}

// finish runs the checks that need all rows. projection is that of the last row.
func (w *walk) finish(h header, projection []byte) error {
	if err := checkRowCount(h, w.rows); err != nil {
		return err
	}
	if w.rows < w.visited {
		return &stopError{duplicateCommittedError()}
	}
	if err := checkHead(h, w.last.storedRevision, projection); err != nil || !w.audited {
		return err
	}
	w.findings.addHead(w.last, projection)
	return nil
}

// checkRowCount compares the number of rows with the header's cursor.
func checkRowCount(h header, rows authority.Cursor) error {
	if rows != 0 && !isCursor(h.cursor) {
		return violation("provider cursor is invalid").Field("cursor")
	}
	if rows == 0 || h.cursor != rows.String() {
		return violation("file authority store lineage is invalid").Field("cursor")
	}
	return nil
}

func checkHead(h header, revision string, projection []byte) error {
	if h.revision != revision {
		return violation("file authority store head lineage is invalid").Field("provider_revision")
	}
	if !bytes.Equal(h.head, projection) {
		return violation("file authority store head lineage is invalid").Field("head")
	}
	return nil
}

// transaction converts the row to an authority.Transaction.
func (r *row) transaction() authority.Transaction {
	return authority.Transaction{
		Cursor: r.number, Revision: authority.Revision(r.storedRevision), OperationID: r.operationID,
		Events: r.entry.events, Projection: r.projection, Receipts: r.entry.receipts,
	}
}

func (r *row) authorityRow() authority.Row {
	return authority.Row{Transaction: r.transaction(), StateDigest: r.digest}
}

// findings collects harmless irregularities. It keeps only the first row and a count for each kind, so its size
// does not grow with the journal.
type findings struct {
	kinds []finding
}

type finding struct {
	authority.Finding
	rows uint64
}

func (f *findings) add(found authority.Finding) {
	for i := range f.kinds {
		if f.kinds[i].Code == found.Code {
			f.kinds[i].rows++
			return
		}
	}
	f.kinds = append(f.kinds, finding{Finding: found, rows: 1})
}

func (f *findings) addRow(r *row) {
	if r.odd == (canonical.Oddities{}) && r.modelFault == "" {
		return
	}
	found := authority.Finding{Cursor: r.number, OperationID: r.operationID, Field: fmt.Sprintf("committed[%d]", r.number-1)}
	if r.odd.Respelled {
		found.Code = authority.FindingSpelling
		f.add(found)
	}
	if r.odd.DuplicateKey {
		found.Code = authority.FindingDuplicateKey
		f.add(found)
	}
	if r.odd.InexactInteger {
		found.Code = authority.FindingInexactInteger
		f.add(found)
	}
	if r.modelFault != "" {
		found.Code, found.Field = authority.FindingReadModel, found.Field+".projection.todo_read_model."+r.modelFault
		f.add(found)
	}
}

// addHead checks the read model of the last row again, without modelCheck's fast path.
func (f *findings) addHead(last row, projection []byte) {
	for _, kind := range f.kinds {
		if kind.Code == authority.FindingReadModel {
			return
		}
	}
	if last.modelFault = head.ModelFault(projection); last.modelFault != "" {
		f.addRow(&last)
	}
}

// list returns the findings for an authority.Lineage.
func (f *findings) list() authority.Findings {
	var list authority.Findings
	for _, kind := range f.kinds {
		if kind.rows > 1 {
			kind.Detail = fmt.Sprintf("in %d rows, of which this is the first", kind.rows)
		}
		list = append(list, kind.Finding)
	}
	return list
}
