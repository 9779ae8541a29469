package export

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// kinds are the stores that LoopX archives.
var kinds = []authority.Kind{authority.KindFile, authority.KindSQLite, authority.KindPostgreSQL, authority.KindNoKV}

type walk struct {
	verb  string
	lines *lineReader
	next  func() parsed
	last  parsed // what next returned
	// tenant is whose history it is in NoKV, empty where nobody said.
	tenant string
	from   *authority.Bookmark
	// opened is the header the file had when it was opened, nil while it is opened.
	opened *Header

	header     Header
	digest     authority.Digest // of the line before
	sealed     bool
	row        authority.Row // newest; of its slices only Projection stays valid
	spare      []byte        // the projection before it
	operations map[operationKey]struct{}
	trail      authority.Trail
	again      record // the line as LoopX writes it
}

func newWalk(a *Archive, from *authority.Bookmark, visit func(authority.Row) error) (w *walk, err error) {
	if from != nil && from.Cursor == 0 {
		from = nil
	}
	w = &walk{verb: "audit", lines: a.lines(), tenant: a.Tenant, from: from, opened: &a.header, operations: map[operationKey]struct{}{}}
	w.row.Projection = authority.Canonical("{}")
	w.trail, err = authority.NewTrail(nil, func(row authority.Row) error {
		if visit == nil || from != nil && row.Cursor <= from.Cursor {
			return nil
		}
		return visit(row)
	})
	return w, err
}

func (w *walk) run(ctx context.Context) error {
	var stop func()
	w.next, stop = w.lines.readAhead()
	defer stop()
	if err := w.takeHeader(); err != nil {
		return err
	}
	if w.from != nil && w.from.Cursor > w.header.Cursor {
		return w.rewritten()
	}
	for !w.sealed {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := w.take(); err != nil {
			return err
		}
	}
	w.last = w.next()
	switch err := w.last.unread; {
	case errors.Is(err, io.EOF):
		return nil
	case err != nil && !isDefect(err):
		return w.refuse(err, place{})
	}
	return w.refuse(violation("", "there is more data after the seal"), place{})
}

func isDefect(err error) bool {
	var d *defect
	return errors.As(err, &d)
}

// place is what is known of the row at fault before it is taken.
type place struct {
	cursor    authority.Cursor
	operation string
}

// refuse places a defect; any other error is one of reading.
func (w *walk) refuse(err error, at place) error {
	d, is := errors.AsType[*defect](err)
	if !is {
		return unreadable(w.verb, w.header.Goal, err)
	}
	return d.at(w.verb, w.header.Goal, w.last.number, at.cursor, at.operation)
}

func (w *walk) takeHeader() error {
	l, err := w.read()
	if err == nil {
		err = w.readHeader(l)
	}
	if err != nil {
		return w.refuse(err, place{})
	}
	w.digest = l.digest
	return nil
}

func (w *walk) read() (*line, error) {
	w.last = w.next()
	err := w.last.unread
	if errors.Is(err, io.EOF) {
		return nil, violation("", "the archive is cut short: the seal is missing")
	}
	if err != nil {
		return nil, err
	}
	return w.last.line, w.last.invalid
}

func (w *walk) readHeader(l *line) error {
	if err := l.exactly("header"); err != nil {
		return err
	}
	h := Header{Goal: l.id("goal_id"), Kind: authority.Kind(l.text("source_provider")), Identity: authority.Identity(l.id("store_identity"))}
	h.Cursor, h.Revision = l.cursor(), authority.Revision(l.id("provider_revision"))
	h.Projection = l.sha256("projection_sha256")
	schema := l.text("schema_version")
	switch {
	case l.fault != nil:
		return l.fault
	case schema != archiveSchema:
		d := violation("schema_version", "the archive is not "+archiveSchema)
		d.Reason = authority.ReasonFormatUnsupported
		return d
	case !slices.Contains(kinds, h.Kind):
		d := violation("source_provider", "the kind of store is not known here")
		d.Reason = authority.ReasonFormatUnsupported
		return d
	case !h.Identity.Valid(h.Kind):
		return violation("store_identity", "the identity is not one of such a store")
	}
	w.again.header(h)
	if w.opened != nil && *w.opened != h {
		d := violation("", "the archive is another than when it was opened")
		d.Reason = authority.ReasonRewritten
		return d
	}
	w.header = h
	return l.spelled(w.again.text)
}

func (w *walk) take() error {
	at := place{}
	if w.row.Cursor < w.header.Cursor {
		at.cursor = w.row.Cursor + 1 // which must stand here, whatever the line says
	}
	l, err := w.read()
	if err != nil {
		return w.refuse(err, at)
	}
	switch l.text("kind") {
	case "transaction":
		err = w.takeTransaction(l, &at)
	case "seal":
		err = w.takeSeal(l)
	case "header":
		err = violation("kind", "a second header")
	default:
		err = violation("kind", "the line is neither transaction nor seal")
	}
	if err == nil {
		w.digest = l.digest
		return nil
	}
	if stopped := (*authority.VisitError)(nil); errors.As(err, &stopped) {
		return stopped.Err
	}
	return w.refuse(err, at)
}

func (w *walk) takeTransaction(l *line, at *place) error {
	row, err := w.readRow(l)
	at.operation = row.OperationID
	if err != nil {
		return err
	}
	delta, err := canonical.ParseDelta(l.value("delta"))
	if err != nil {
		return ofJSON("delta", err)
	}
	row.Projection, err = delta.Apply(w.spare[:0], w.row.Projection)
	if err != nil {
		return ofJSON("delta", err)
	}
	if authority.DigestOf(row.Projection) != row.StateDigest {
		return violation("projection_sha256", "the deltas lead to another state")
	}
	if !belongsTo(row.Projection, w.header.Goal) {
		return violation("delta", "the state is not one of this Goal")
	}
	if fault := revisionFault(w.header, w.tenant, w.row.Revision, row.Transaction); fault != "" {
		return violation("provider_revision", fault)
	}
	w.again.transaction(row, delta, w.digest)
	if err := l.spelled(w.again.text); err != nil {
		return err
	}
	w.spare = w.row.Projection
	return w.add(row)
}

// readRow reads the members of a transaction and what needs no replay.
func (w *walk) readRow(l *line) (row authority.Row, err error) {
	if err := l.exactly("transaction"); err != nil {
		return row, err
	}
	row.OperationID = l.id("operation_id")
	row.Cursor, row.Revision = l.cursor(), authority.Revision(l.id("provider_revision"))
	row.Events, row.Receipts = l.objects("events"), l.objects("receipts")
	row.StateDigest = l.sha256("projection_sha256")
	previous := l.sha256("previous_sha256")
	_, twice := w.operations[keyOf(row.OperationID)]
	switch {
	case l.fault != nil:
		return row, l.fault
	case previous != w.digest:
		return row, violation("previous_sha256", "the line does not follow the one before")
	case row.Cursor != w.row.Cursor+1:
		return row, violation("cursor", fmt.Sprintf("cursor %s after %s", row.Cursor, w.row.Cursor))
	case row.Cursor > w.header.Cursor:
		return row, violation("cursor", "more transactions than the header promises")
	case twice:
		return row, violation("operation_id", "the operation is there already")
	}
	return row, nil
}

// operationKey stands for an operation id, which in an untrusted archive may be as long as a line.
type operationKey [16]byte

func keyOf(operationID string) operationKey {
	sum := authority.DigestOf([]byte(operationID))
	return operationKey(sum[:16])
}

// add shows the row. The remembered one, and by the logical digest all before it, must be what
// they were.
func (w *walk) add(row authority.Row) error {
	w.operations[keyOf(row.OperationID)] = struct{}{}
	w.row = row
	if err := w.trail.Show(row); err != nil || w.from == nil || row.Cursor != w.from.Cursor {
		return err
	}
	w.trail.Finish("")
	is, was := w.trail.Last, w.from
	if is.Revision != was.Revision || is.StateDigest != was.StateDigest || !bytes.Equal(is.Logical, was.Logical) {
		return &authority.VisitError{Err: w.rewritten()}
	}
	return nil
}

func (w *walk) rewritten() error {
	d := violation("", "the remembered row does not stand here")
	d.Reason = authority.ReasonRewritten
	return d.at(w.verb, w.header.Goal, w.last.number, w.from.Cursor, "")
}

func (w *walk) takeSeal(l *line) error {
	if err := l.exactly("seal"); err != nil {
		return err
	}
	cursor, projection, previous := l.cursor(), l.sha256("projection_sha256"), l.sha256("previous_sha256")
	switch {
	case l.fault != nil:
		return l.fault
	case previous != w.digest:
		return violation("previous_sha256", "the line does not follow the one before")
	case cursor != w.header.Cursor || w.row.Cursor != cursor:
		return violation("cursor", fmt.Sprintf("%s transactions, header %s, seal %s", w.row.Cursor, w.header.Cursor, cursor))
	case w.row.Revision != w.header.Revision:
		return violation("provider_revision", "the header promises another revision than the last transaction has")
	case projection != w.header.Projection || w.row.StateDigest != projection:
		return violation("projection_sha256", "header, seal and last transaction name different states")
	}
	w.again.seal(w.header, w.digest)
	w.sealed = true
	return l.spelled(w.again.text)
}

func (w *walk) lineage() authority.Lineage {
	w.trail.Finish("")
	l := w.trail.Lineage
	l.Format, l.Identity, l.Bytes = FormatArchive, w.header.Identity, w.last.bytes
	if w.header.Kind == authority.KindNoKV && w.tenant == "" {
		l.Findings = append(l.Findings, authority.Finding{Code: FindingRevisions, Field: "provider_revision",
			Detail: "they contain the tenant, whom an archive does not name: give --tenant to have them checked"})
	}
	return l
}
