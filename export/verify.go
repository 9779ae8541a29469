package export

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// archivedKinds are the kinds of store that LoopX can archive.
var archivedKinds = []authority.Kind{
	authority.KindFile,
	authority.KindSQLite,
	authority.KindPostgreSQL,
	authority.KindNoKV,
}

type verifier struct {
	verb  string
	lines *lineReader
	next  func() parsedLine
	last  parsedLine // the last result of next
	// tenant is the Goal's tenant in NoKV; empty if it was not given.
	tenant string
	from   *authority.Bookmark
	// opened is the header that OpenArchive read; nil during OpenArchive itself.
	opened *Header

	header     Header
	digest     authority.Digest // of the previous line
	sealed     bool
	row        authority.Row    // the newest row; of its slices, only Projection stays valid
	tree       *canonical.State // that row's state, parsed as far as deltas have touched it
	operations map[operationKey]struct{}
	trail      authority.Trail
	reencoded  lineEncoder // the current line as LoopX would write it
}

func newVerifier(a *Archive, from *authority.Bookmark, visit func(authority.Row) error) (w *verifier, err error) {
	if from != nil && from.Cursor == 0 {
		from = nil
	}
	w = &verifier{
		verb:       "audit",
		lines:      a.newLineReader(),
		tenant:     a.Tenant,
		from:       from,
		opened:     &a.header,
		operations: map[operationKey]struct{}{},
	}
	w.row.Projection = authority.Canonical("{}")
	w.trail, err = authority.NewTrail(nil, func(row authority.Row) error {
		if visit == nil || from != nil && row.Cursor <= from.Cursor {
			return nil
		}
		return visit(row)
	})
	return w, err
}

func (w *verifier) run(ctx context.Context) error {
	var stop func()
	w.next, stop = w.lines.readAhead()
	defer stop()
	if err := w.verifyHeader(); err != nil {
		return err
	}
	if w.from != nil && w.from.Cursor > w.header.Cursor {
		return w.historyRewrittenError()
	}
	for !w.sealed {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := w.verifyNextLine(); err != nil {
			return err
		}
	}
	w.last = w.next()
	switch err := w.last.readErr; {
	case errors.Is(err, io.EOF):
		return nil
	case err != nil && !isFormatError(err):
		return w.wrapError(err, rowLocation{})
	}
	return w.wrapError(formatViolation("", "there is more data after the seal"), rowLocation{})
}

func isFormatError(err error) bool {
	var d *formatError
	return errors.As(err, &d)
}

// rowLocation identifies the row that an error concerns, as far as it is known.
type rowLocation struct {
	cursor    authority.Cursor
	operation string
}

// wrapError adds the location to a formatError. It treats any other error as a read error.
func (w *verifier) wrapError(err error, at rowLocation) error {
	d, is := errors.AsType[*formatError](err)
	if !is {
		return wrapReadError(w.verb, w.header.Goal, err)
	}
	return d.toLineError(w.verb, w.header.Goal, w.last.number, at.cursor, at.operation)
}

func (w *verifier) verifyHeader() error {
	l, err := w.nextLine()
	if err == nil {
		err = w.readHeader(l)
	}
	if err != nil {
		return w.wrapError(err, rowLocation{})
	}
	w.digest = l.digest
	return nil
}

func (w *verifier) nextLine() (*line, error) {
	w.last = w.next()
	err := w.last.readErr
	if errors.Is(err, io.EOF) {
		return nil, formatViolation("", "the archive is cut short: the seal is missing")
	}
	if err != nil {
		return nil, err
	}
	return w.last.line, w.last.parseErr
}

func (w *verifier) readHeader(l *line) error {
	if err := l.checkKindAndKeys("header"); err != nil {
		return err
	}
	h := Header{
		Goal:     l.idField("goal_id"),
		Kind:     authority.Kind(l.stringField("source_provider")),
		Identity: authority.Identity(l.idField("store_identity")),
	}
	h.Cursor = l.cursorField()
	h.Revision = authority.Revision(l.idField("provider_revision"))
	h.Projection = l.digestField("projection_sha256")
	schema := l.stringField("schema_version")
	switch {
	case l.firstErr != nil:
		return l.firstErr
	case schema != archiveSchema:
		d := formatViolation("schema_version", "the archive is not "+archiveSchema)
		d.Reason = authority.ReasonFormatUnsupported
		return d
	case !slices.Contains(archivedKinds, h.Kind):
		d := formatViolation("source_provider", "the kind of store is not known here")
		d.Reason = authority.ReasonFormatUnsupported
		return d
	case !h.Identity.Valid(h.Kind):
		return formatViolation("store_identity", "the identity is not one of such a store")
	}
	w.reencoded.encodeHeader(h)
	if w.opened != nil && *w.opened != h {
		d := formatViolation("", "the archive is another than when it was opened")
		d.Reason = authority.ReasonRewritten
		return d
	}
	w.header = h
	return l.checkEncoding(w.reencoded.text)
}

func (w *verifier) verifyNextLine() error {
	at := rowLocation{}
	if w.row.Cursor < w.header.Cursor {
		at.cursor = w.row.Cursor + 1 // the expected cursor, whatever the line says
	}
	l, err := w.nextLine()
	if err != nil {
		return w.wrapError(err, at)
	}
	switch l.stringField("kind") {
	case "transaction":
		err = w.verifyTransaction(l, &at)
	case "seal":
		err = w.verifySeal(l)
	case "header":
		err = formatViolation("kind", "a second header")
	default:
		err = formatViolation("kind", "the line is neither transaction nor seal")
	}
	if err == nil {
		w.digest = l.digest
		return nil
	}
	if stopped := (*authority.VisitError)(nil); errors.As(err, &stopped) {
		return stopped.Err
	}
	return w.wrapError(err, at)
}

func (w *verifier) verifyTransaction(l *line, at *rowLocation) error {
	row, err := w.readRow(l)
	at.operation = row.OperationID
	if err != nil {
		return err
	}
	delta, err := canonical.ParseDelta(l.value("delta"))
	if err != nil {
		return jsonViolation("delta", err)
	}
	if err := w.applyDelta(delta, &row); err != nil {
		return jsonViolation("delta", err)
	}
	state := digestcache.Of("archive of "+w.header.Identity, row.Projection)
	if state.Digest() != row.StateDigest {
		return formatViolation("projection_sha256", "the deltas lead to another state")
	}
	if !stateBelongsToGoal(row.Projection, w.header.Goal) {
		return formatViolation("delta", "the state is not one of this Goal")
	}
	if fault := revisionProblem(w.header, w.tenant, w.row.Revision, row.Transaction, state); fault != "" {
		return formatViolation("provider_revision", fault)
	}
	w.reencoded.encodeTransaction(row, delta, w.digest)
	if err := l.checkEncoding(w.reencoded.text); err != nil {
		return err
	}
	return w.visitRow(row)
}

// applyDelta sets the row's state, in the buffer of the previous one.
func (w *verifier) applyDelta(delta canonical.Delta, row *authority.Row) (err error) {
	const rowsPerTree = 64 // a tree keeps the deltas that were applied to it in memory
	if row.Cursor%rowsPerTree == 1 {
		if w.tree, err = canonical.NewState(bytes.Clone(w.row.Projection)); err != nil {
			return err
		}
	}
	if err := w.tree.Apply(delta); err != nil {
		return err
	}
	row.Projection = w.tree.AppendTo(w.row.Projection[:0])
	return nil
}

// readRow reads the fields of a transaction, and makes the checks that do not need its state.
func (w *verifier) readRow(l *line) (row authority.Row, err error) {
	if err := l.checkKindAndKeys("transaction"); err != nil {
		return row, err
	}
	row.OperationID = l.idField("operation_id")
	row.Cursor = l.cursorField()
	row.Revision = authority.Revision(l.idField("provider_revision"))
	row.Events = l.objectListField("events")
	row.Receipts = l.objectListField("receipts")
	row.StateDigest = l.digestField("projection_sha256")
	previous := l.digestField("previous_sha256")
	_, twice := w.operations[operationKeyOf(row.OperationID)]
	switch {
	case l.firstErr != nil:
		return row, l.firstErr
	case previous != w.digest:
		return row, formatViolation("previous_sha256", "the line does not follow the one before")
	case row.Cursor != w.row.Cursor+1:
		return row, formatViolation("cursor", fmt.Sprintf("cursor %s after %s", row.Cursor, w.row.Cursor))
	case row.Cursor > w.header.Cursor:
		return row, formatViolation("cursor", "more transactions than the header promises")
	case twice:
		return row, formatViolation("operation_id", "the operation is there already")
	}
	return row, nil
}

// operationKey is a fixed-size hash of an operation id. In an untrusted archive, the id itself may be as
// long as a line.
type operationKey [16]byte

func operationKeyOf(operationID string) operationKey {
	sum := authority.DigestOf([]byte(operationID))
	return operationKey(sum[:16])
}

// visitRow records a verified row and passes it to the visitor. At the bookmark's cursor, it checks that
// this row and the logical digest of all rows up to it match the bookmark.
func (w *verifier) visitRow(row authority.Row) error {
	w.operations[operationKeyOf(row.OperationID)] = struct{}{}
	w.row = row
	if err := w.trail.Show(row); err != nil || w.from == nil || row.Cursor != w.from.Cursor {
		return err
	}
	w.trail.Finish("")
	is, was := w.trail.Last, w.from
	if is.Revision != was.Revision || is.StateDigest != was.StateDigest || !bytes.Equal(is.Logical, was.Logical) {
		return &authority.VisitError{Err: w.historyRewrittenError()}
	}
	return nil
}

func (w *verifier) historyRewrittenError() error {
	d := formatViolation("", "the archive does not contain the commit that was verified earlier")
	d.Reason = authority.ReasonRewritten
	return d.toLineError(w.verb, w.header.Goal, w.last.number, w.from.Cursor, "")
}

func (w *verifier) verifySeal(l *line) error {
	if err := l.checkKindAndKeys("seal"); err != nil {
		return err
	}
	cursor := l.cursorField()
	projection := l.digestField("projection_sha256")
	previous := l.digestField("previous_sha256")
	switch {
	case l.firstErr != nil:
		return l.firstErr
	case previous != w.digest:
		return formatViolation("previous_sha256", "the line does not follow the one before")
	case cursor != w.header.Cursor || w.row.Cursor != cursor:
		counts := fmt.Sprintf("%s transactions, header %s, seal %s", w.row.Cursor, w.header.Cursor, cursor)
		return formatViolation("cursor", counts)
	case w.row.Revision != w.header.Revision:
		return formatViolation("provider_revision",
			"the header promises another revision than the last transaction has")
	case projection != w.header.Projection || w.row.StateDigest != projection:
		return formatViolation("projection_sha256", "header, seal and last transaction name different states")
	}
	w.reencoded.encodeSeal(w.header, w.digest)
	w.sealed = true
	return l.checkEncoding(w.reencoded.text)
}

func (w *verifier) lineage() authority.Lineage {
	w.trail.Finish("")
	l := w.trail.Lineage
	l.Format = FormatArchive
	l.Identity = w.header.Identity
	l.Bytes = w.last.bytes
	if w.header.Kind == authority.KindNoKV && w.tenant == "" {
		l.Findings = append(l.Findings, authority.Finding{
			Code:   FindingRevisions,
			Field:  "provider_revision",
			Detail: "they contain the tenant, whom an archive does not name: give --tenant to have them checked",
		})
	}
	return l
}
