package filestore

import (
	"bytes"
	"errors"
	"io"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// checkpointEvery is the number of rows from one checkpoint to the next in format v1.
const checkpointEvery = 64

// isCheckpoint reports whether format v1 holds the whole projection at a cursor.
func isCheckpoint(cursor authority.Cursor) bool { return cursor%checkpointEvery == 1 }

// elementReader iterates over the raw elements of the `committed` array, canonical or not.
type elementReader struct {
	*window
	strict     bool // white space is not allowed
	first      bool // no comma precedes the next element
	lastLength int  // length of the previous element, to estimate that of the next
}

func (d *document) newElementReader(from int64) *elementReader {
	return &elementReader{
		window: newWindow(d.file, span{from, d.rows.end}),
		strict: !d.nonCanonical,
		first:  true,
	}
}

// peekToken returns the next byte, after skipping white space if it is allowed.
func (e *elementReader) peekToken() (byte, error) {
	if e.strict {
		return e.peek()
	}
	return e.skipSpace()
}

// seekNext moves the window to the next element. It returns io.EOF after the last.
func (e *elementReader) seekNext() error {
	c, err := e.peekToken()
	if err != nil {
		return err
	}
	if e.offset() == e.end {
		return io.EOF
	}
	if e.first {
		e.first = false
		return nil
	}
	if c != ',' {
		return e.syntaxError("expected a comma or a closing bracket")
	}
	e.pos++
	if _, err = e.peekToken(); err == nil && e.offset() == e.end {
		err = e.syntaxError("expected a value")
	}
	return err
}

// next returns the raw text of the next element, which is valid until the window moves.
func (e *elementReader) next() ([]byte, span, error) {
	if err := e.seekNext(); err != nil {
		return nil, span{}, err
	}
	e.prefetch()
	return e.readCurrent()
}

// prefetch reads as many bytes as the next element is likely to need.
func (e *elementReader) prefetch() { e.bufferAtLeast(e.lastLength + e.lastLength/8) }

// readCurrent consumes and returns the element at the window's position.
func (e *elementReader) readCurrent() ([]byte, span, error) {
	start := e.offset()
	element, err := e.readValue()
	e.lastLength = len(element)
	return element, span{start, start + int64(len(element))}, err
}

// errNeedsDiagnosis stops a pass that met unexpected text. The document is then read again by a slower method, and
// diagnose names the defect if there is one.
var errNeedsDiagnosis = errors.New("the document is not what this pass reads")

// rowReader converts the elements of a journal to rows of canonical text, one at a time. In format v1 it applies
// the deltas to rebuild the projections.
type rowReader struct {
	*elementReader
	format         authority.Format
	nonCanonical   bool
	next           authority.Cursor
	previous       string // stored revision of the last row read
	previousUnread bool   // reading starts mid-journal, so the next row's predecessor is unknown
	verified       bool   // these bytes were verified before, so canonical form is not checked
	skipping       bool   // deltas are applied, but their states are not printed
	tracker        canonical.Tracker
	rebuild        *rebuilder
	state          *canonical.State // format v1: the newest projection
	mark           []byte
	length         int   // format v0: length of the newest projection
	checkpointAt   int64 // format v1: byte offset of the newest checkpoint
}

func newRowReader(d *document, from startRow) *rowReader {
	c := &rowReader{format: d.header.format, nonCanonical: d.nonCanonical, next: from.cursor, previousUnread: from.cursor > 1}
	c.elementReader = d.newElementReader(from.offset)
	if from.cursor == 1 {
		c.elementReader = d.newElementReader(d.rows.start)
	}
	return c
}

// startRow is where a pass begins: row 1, or a row whose byte offset is known.
type startRow struct {
	cursor authority.Cursor
	offset int64 // byte offset of the element; ignored for cursor 1
}

// readRow reads the next row and stores its text in arena. It returns io.EOF after the last.
func (c *rowReader) readRow(arena *[]byte) (*row, error) {
	r := &row{number: c.next, previous: c.previous, previousUnread: c.previousUnread}
	var err error
	if c.format == authority.FormatFileV0 && !c.nonCanonical {
		err = c.readCanonicalV0Row(r, arena)
	} else {
		err = c.readRowInAnyFormat(r, arena)
	}
	if err != nil {
		return nil, err
	}
	c.next, c.previousUnread = c.next+1, false
	if c.previous, err = canonical.ParseString(r.revision); err != nil {
		return nil, errNeedsDiagnosis
	}
	return r, nil
}

// skipTo advances to a row. The rows before it serve only to rebuild the state.
func (c *rowReader) skipTo(cursor authority.Cursor) error {
	c.skipping = true
	defer func() { c.skipping = false }()
	var arena []byte
	for c.next < cursor {
		arena = arena[:0]
		if _, err := c.readRow(&arena); err != nil {
			return err
		}
	}
	return nil
}

// copyToArena appends text to the arena and returns the copy. Earlier slices stay valid when the arena grows,
// because they still refer to the old array.
func copyToArena(arena *[]byte, text []byte) []byte {
	start := len(*arena)
	*arena = append(*arena, text...)
	return (*arena)[start:len(*arena):len(*arena)]
}

// readRowInAnyFormat reads an element in either format, canonical or not.
func (c *rowReader) readRowInAnyFormat(r *row, arena *[]byte) error {
	if err := c.seekNext(); err != nil {
		return err
	}
	c.prefetch()
	if c.nonCanonical && c.format == authority.FormatFileV0 && c.readWithRebuilder(r, arena) {
		return nil
	}
	if !c.nonCanonical && !isCheckpoint(r.number) {
		if delta, ok := c.readCanonicalDeltaRow(r, arena); ok {
			return c.applyDelta(r, delta, arena)
		}
	}
	raw, at, err := c.readCurrent()
	if err != nil {
		return err
	}
	r.span = at
	if err := c.parseElement(r, raw, arena); err != nil || c.format == authority.FormatFileV0 {
		return err
	}
	return c.replayState(r, arena)
}

// readWithRebuilder is the fast path for a non-canonical v0 element: it reuses the conversion of the previous row.
// It returns false if the slow path is needed.
func (c *rowReader) readWithRebuilder(r *row, arena *[]byte) bool {
	if c.rebuild == nil {
		c.rebuild = &rebuilder{canonical.NewRebuilder()}
	}
	e, length, ok := c.rebuild.buildEntry(c.rest(), arena, &r.odd)
	if !ok {
		return false
	}
	r.entry, r.malformed = e, e.state != nil
	r.span = span{c.offset(), c.offset() + int64(length)}
	c.take(length)
	c.lastLength = length
	return true
}

// parseElement converts an element to canonical form and splits it into its members.
func (c *rowReader) parseElement(r *row, raw []byte, arena *[]byte) error {
	var err error
	if r.odd, err = canonical.Inspect(raw); err != nil {
		return err
	}
	if r.odd.Respelled && !c.nonCanonical {
		return errNeedsDiagnosis
	}
	built := len(*arena)
	if *arena, err = canonical.Append(*arena, raw); err != nil {
		return err
	}
	r.entry = parseEntry((*arena)[built:len(*arena):len(*arena)])
	if c.format == authority.FormatFileV0 {
		r.malformed = r.malformed || r.entry.state != nil
	} else {
		r.malformed = r.malformed || r.entry.projection != nil
	}
	return nil
}

// replayState computes the projection of a v1 row from its checkpoint or delta.
func (c *rowReader) replayState(r *row, arena *[]byte) error {
	if isCheckpoint(r.number) {
		projection, ok := stateValue(r.entry.state, "checkpoint", "projection")
		if !ok {
			return r.addLocationToError(violation("file authority store checkpoint is missing or invalid"), "state")
		}
		r.projection, c.checkpointAt = projection, r.span.start
		// Ignore the error: if the projection is not an object, row.validate refuses this row, and applyDelta
		// refuses the next.
		c.state, _ = canonical.NewState(bytes.Clone(projection))
		return nil
	}
	text, ok := stateValue(r.entry.state, "delta", "delta")
	if !ok {
		return r.addLocationToError(violation("file authority store delta is missing or invalid"), "state")
	}
	return c.parseAndApplyDelta(r, text, arena)
}

// parseAndApplyDelta replays a delta on the newest projection.
func (c *rowReader) parseAndApplyDelta(r *row, text []byte, arena *[]byte) error {
	delta, err := canonical.ParseDelta(text)
	if err != nil {
		return r.addLocationToError(deltaError(err), "state.delta")
	}
	return c.applyDelta(r, delta, arena)
}

func (c *rowReader) applyDelta(r *row, delta canonical.Delta, arena *[]byte) error {
	err := errNeedsDiagnosis
	if c.state != nil {
		err = c.state.Apply(delta)
	}
	if err != nil {
		return r.addLocationToError(deltaError(err), "state.delta")
	}
	if c.skipping {
		return nil
	}
	built := len(*arena)
	*arena = c.state.AppendTo(*arena)
	r.projection = (*arena)[built:len(*arena):len(*arena)]
	return nil
}

// deltaError converts an error from parsing or applying a delta to a store error.
func deltaError(err error) *refusal {
	if delta, is := errors.AsType[*canonical.DeltaError](err); is {
		return violation(delta.Reason).Because(err)
	}
	return jsonError(err)
}

// stateValue extracts the value from {"kind":kind,name:value}, which must have exactly these keys.
func stateValue(state []byte, kind, name string) (value []byte, ok bool) {
	if canonical.Kind(state) != canonical.Object {
		return nil, false
	}
	members, rightKind := 0, false
	for key, member := range canonical.Members(state) {
		members++
		switch key {
		case "kind":
			rightKind = string(member) == `"`+kind+`"`
		case name:
			value = member
		}
	}
	return value, rightKind && value != nil && members == 2
}
