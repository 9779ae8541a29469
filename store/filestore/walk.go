package filestore

import (
	"bytes"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/authority/head"
)

// walk is one proof of a document: what the caller wants of its rows, and what
// was found so far.
type walk struct {
	// visit sees each proved row in order, not again when a pass is repeated.
	// The row's slices are valid until it returns.
	visit func(*row) error
	// audited adds what only an audit needs: state digests, the logical digest,
	// oddities.
	audited bool
	// knownDigests are the state digests that an audit of these very bytes found; nil without one.
	knownDigests []authority.Digest
	// resume is where to begin, nil for the beginning.
	resume *resumePoint

	visited         authority.Cursor // newest row that visit saw
	visitedRevision string           // and its revision
	passResult
}

// passResult is what one pass over the rows has established.
type passResult struct {
	rows     authority.Cursor
	events   uint64
	receipts uint64
	rowIndex
	states       []authority.Digest // of the projections, for an audit
	logical      *authority.LogicalHash
	last         row // its slices are gone; revision, digest and places stay
	checkpointAt int64
	findings     findings
}

// stopError is an error that ends a walk and is not about the document.
type stopError struct{ err error }

// Error is the error itself.
func (s *stopError) Error() string { return s.err.Error() }

// Unwrap returns it.
func (s *stopError) Unwrap() error { return s.err }

// reset forgets what an earlier pass found.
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

// firstRow is where a pass has to begin for this walk.
func (w *walk) firstRow(format authority.Format) startRow {
	if w.resume == nil {
		return startRow{cursor: 1}
	}
	if format == authority.FormatFileV1 {
		return startRow{cursor: (w.resume.cursor-1)/checkpointEvery*checkpointEvery + 1, offset: w.resume.Checkpoint}
	}
	return startRow{cursor: w.resume.cursor, offset: w.resume.Row}
}

// acceptRow adds a row whose own checks passed.
func (w *walk) acceptRow(r *row) error {
	if w.resume != nil && r.number <= w.resume.cursor {
		return w.checkBookmarkRow(r)
	}
	if r.number >= 1<<32 {
		return r.errorAt(violation("more rows than this reader can count"), "")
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
		return r.errorAt(violation("file authority store operation identity is duplicated"), "operation_id")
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

// checkBookmarkRow compares a remembered row; the rows between its checkpoint and it
// were only replayed.
func (w *walk) checkBookmarkRow(r *row) error {
	if r.number < w.resume.cursor {
		return nil
	}
	if r.checkCursor() != nil || r.storedRevision != string(w.resume.revision) || r.digest != w.resume.digest {
		return &stopError{rewrittenError(w.resume.cursor)}
	}
	w.rows = r.number
	w.last = row{number: r.number, span: r.span, storedRevision: r.storedRevision, digest: r.digest, operationID: r.operationID}
	return nil
}

// duplicateCommittedError refuses a document in which a pass met rows that do not count: a
// second `committed` follows, which is the one that does. What was shown
// cannot be taken back, and a revision stands for all rows up to it.
func duplicateCommittedError() *refusal {
	return violation("committed stands twice, and rows of the first were read").Field("committed")
}

func rewrittenError(cursor authority.Cursor) *refusal {
	return failedError(authority.ReasonRewritten, "the remembered row no longer stands where it stood").
		At(uint64(cursor))
}

// finish makes the checks that need all rows, given the projection of the last.
func (w *walk) finish(h header, projection []byte) error {
	if err := w.checkCount(h); err != nil {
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

// checkCount compares the number of rows with the header's cursor.
func (w *walk) checkCount(h header) error { return checkRowCount(h, w.rows) }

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

// transaction is the row in the words of the store contract.
func (r *row) transaction() authority.Transaction {
	return authority.Transaction{
		Cursor: r.number, Revision: authority.Revision(r.storedRevision), OperationID: r.operationID,
		Events: r.entry.events, Projection: r.projection, Receipts: r.entry.receipts,
	}
}

func (r *row) authorityRow() authority.Row {
	return authority.Row{Transaction: r.transaction(), StateDigest: r.digest}
}

// findings counts harmless oddities: one finding a kind, at the first row that
// has it, so that a document full of them takes no more room than one with one.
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

// addHead looks at the read model of the newest row once more, record by record.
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

// list is the findings as an audit gives them.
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
