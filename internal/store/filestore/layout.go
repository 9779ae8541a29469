package filestore

import (
	"bytes"
	"cmp"
	"context"
	"os"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
)

// The schema_version of the two formats.
const (
	schemaV0 = "loopx_file_authority_store_v0"
	schemaV1 = "loopx_file_authority_store_v1"
)

// formats maps schema_version to format.
var formats = map[string]authority.Format{schemaV0: authority.FormatFileV0, schemaV1: authority.FormatFileV1}

// document is an open journal file. If the path is replaced meanwhile, reads still see the file that was opened.
type document struct {
	file     *os.File
	goal     string
	identity authority.Identity
	size     int64
	modified time.Time
	stamp    fileStamp
	layout
}

func (d *document) close() {
	// The file was opened read-only, so a failure to close it loses nothing.
	_ = d.file.Close()
}

// layout is the parsed header of a document and the byte range of its rows.
type layout struct {
	nonCanonical bool // the document is not, or may not be, in canonical form
	rows         span // between the brackets of `committed`
	header       header
}

type header struct {
	format   authority.Format
	revision string
	cursor   string
	head     authority.Canonical
}

// rowsOpen is how a document in canonical form begins.
const rowsOpen = `{"committed":[`

// findCanonicalLayout finds the layout of a canonical document without reading its rows. It searches for the
// header from the end; no text inside a row can look like a header that extends to the end of the file. It returns
// false if the document is not canonical or has any defect.
func (d *document) findCanonicalLayout(ctx context.Context) (layout, bool) {
	none := layout{}
	closing := []byte(`,"store_identity":` + string(canonical.AppendString(nil, string(d.identity))) + `}`)
	if !d.hasTextAt(0, []byte(rowsOpen)) || !d.hasTextAt(d.size-int64(len(closing)), closing) {
		return none, false
	}
	mark := append([]byte(`","goal_id":`), canonical.AppendString(nil, d.goal)...)
	mark = append(mark, `,"head":`...)
	for before := d.size; ctx.Err() == nil; {
		at, ok := d.lastIndex(mark, before)
		if !ok {
			return none, false
		}
		if f, ok := d.parseCanonicalHeader(at, mark, closing); ok {
			return f, true
		}
		before = at + int64(len(mark)) - 1
	}
	return none, false
}

func (d *document) hasTextAt(offset int64, text []byte) bool {
	got := make([]byte, len(text))
	if offset < 0 {
		return false
	}
	n, _ := d.file.ReadAt(got, offset) // on an error, the short read fails the comparison
	return bytes.Equal(got[:n], text)
}

// lastIndex returns the offset of the last occurrence of mark that ends at or before the given offset.
func (d *document) lastIndex(mark []byte, before int64) (int64, bool) {
	const block = 256 << 10
	buf := make([]byte, min(block, max(0, before)))
	for end := before; end >= int64(len(mark)); end -= block - int64(len(mark)) {
		start := max(0, end-block)
		n, _ := d.file.ReadAt(buf[:end-start], start) // on an error, the short read finds no match
		if i := bytes.LastIndex(buf[:n], mark); i >= 0 {
			return start + int64(i), true
		}
		if start == 0 {
			break
		}
	}
	return 0, false
}

// parseCanonicalHeader tries to parse a header around the occurrence of mark at offset at.
func (d *document) parseCanonicalHeader(at int64, mark, closing []byte) (layout, bool) {
	none := layout{}
	const longest = 64 // more than the key and digits of any real cursor
	before := make([]byte, min(at, longest))
	if _, err := d.file.ReadAt(before, at-int64(len(before))); err != nil {
		return none, false
	}
	open := bytes.LastIndex(before, []byte(`],"cursor":"`))
	if open < 0 || d.size-at > largestValue {
		return none, false
	}
	after := make([]byte, d.size-at-int64(len(mark)))
	if _, err := d.file.ReadAt(after, at+int64(len(mark))); err != nil {
		return none, false
	}
	f := layout{rows: span{int64(len(rowsOpen)), at - int64(len(before)-open)}}
	f.header.cursor = string(before[open+len(`],"cursor":"`):])
	f.header.head = after[:canonical.Skip(after):canonical.Skip(after)]
	rest := after[len(f.header.head):]
	revision, rest, ok1 := cutStringMember(rest, `,"provider_revision":`)
	schema, rest, ok2 := cutStringMember(rest, `,"schema_version":`)
	f.header.revision, f.header.format = revision, formats[schema]
	ok := ok1 && ok2 && bytes.Equal(rest, closing) && f.header.format != "" && isCursor(f.header.cursor) &&
		canonical.ValidID(revision) && canonical.Kind(f.header.head) == canonical.Object && canonical.Check(f.header.head) == nil
	return f, ok
}

// cutStringMember removes the prefix name and the JSON string after it from text, and returns the decoded string.
func cutStringMember(text []byte, name string) (value string, rest []byte, ok bool) {
	text, ok = bytes.CutPrefix(text, []byte(name))
	if !ok || canonical.Kind(text) != canonical.String {
		return "", text, false
	}
	n := canonical.Skip(text)
	value, err := canonical.ParseString(text[:n])
	return value, text[n:], err == nil && canonical.Check(text[:n]) == nil
}

// topLevel locates the values of a document's seven top-level keys, in canonical or non-canonical text. The last
// of any repeated keys counts.
type topLevel struct {
	members   map[string]span
	unknown   bool   // the document has an unknown key
	repeated  string // a key that occurs twice
	notObject bool   // the document is not an object; whole is then its byte range
	whole     span
}

// documentKeys are the seven keys of a document.
var documentKeys = map[string]bool{
	"schema_version": true, "goal_id": true, "store_identity": true, "provider_revision": true,
	"cursor": true, "head": true, "committed": true,
}

// scanTopLevel scans the whole document to locate its top-level members. It fails with an I/O error or a
// *canonical.SyntaxError.
func (d *document) scanTopLevel(ctx context.Context) (topLevel, error) {
	o := topLevel{members: map[string]span{}}
	w := newWindow(d.file, span{0, d.size})
	first, err := w.skipSpace()
	if err != nil {
		return o, err
	}
	if first == '{' {
		w.pos++
		err = o.scanMembers(ctx, w)
	} else {
		o.notObject = true
		o.whole, err = w.skipValue()
	}
	if err != nil {
		return o, err
	}
	if _, err := w.skipSpace(); err != nil {
		return o, err
	}
	if w.offset() != d.size {
		return o, w.syntaxError("unexpected text after the document")
	}
	return o, nil
}

func (o *topLevel) scanMembers(ctx context.Context, w *window) error {
	c, err := w.skipSpace()
	if err != nil {
		return err
	}
	if c == '}' {
		w.pos++
		return nil
	}
	for {
		if err := o.scanMember(w); err != nil {
			return err
		}
		c, err := w.skipSpace()
		if err != nil {
			return err
		}
		if c != ',' && c != '}' {
			return w.syntaxError("expected a comma or a closing bracket")
		}
		w.pos++
		if c == '}' {
			return ctx.Err()
		}
	}
}

func (o *topLevel) scanMember(w *window) error {
	if c, err := w.skipSpace(); err != nil || c != '"' {
		return cmp.Or(err, w.syntaxError("expected a key"))
	}
	literal, err := w.readValue()
	if err != nil {
		return err
	}
	key, err := canonical.ParseString(literal)
	if err != nil {
		return err
	}
	if c, err := w.skipSpace(); err != nil || c != ':' {
		return cmp.Or(err, w.syntaxError("expected a colon"))
	}
	w.pos++
	if _, err := w.skipSpace(); err != nil {
		return err
	}
	place, err := w.skipValue()
	if err == nil && place.start == place.end {
		err = w.syntaxError("expected a value")
	}
	if !documentKeys[key] {
		o.unknown = true
		return err
	}
	if _, twice := o.members[key]; twice {
		o.repeated = key
	}
	o.members[key] = place
	return err
}

// readValue reads the JSON value in a byte range and converts it to canonical form.
func (d *document) readValue(at span) (authority.Canonical, error) {
	if at.end-at.start > largestValue {
		return nil, unreadableError(errValueTooLarge)
	}
	text := make([]byte, at.end-at.start)
	if _, err := d.file.ReadAt(text, at.start); err != nil {
		return nil, unreadableError(err)
	}
	value, err := canonical.Append(nil, text)
	if err != nil {
		return nil, jsonError(err)
	}
	return value, nil
}

// checkHeader validates a document's header in LoopX's order, and returns the layout.
func (d *document) checkHeader(o topLevel) (layout, error) {
	f := layout{nonCanonical: true}
	if o.notObject || o.unknown || len(o.members) != len(documentKeys) {
		return f, violation("file authority store schema mismatch")
	}
	schema, err := d.readString(o.members["schema_version"])
	if err != nil {
		return f, err
	}
	if f.header.format = formats[schema]; f.header.format == "" {
		mismatch := violation("file authority store schema mismatch").Field("schema_version")
		if strings.TrimRight(schema, "0123456789")+"0" == schemaV0 { // only the version differs
			return f, mismatch.Because(diagnosis.ErrOtherFormat)
		}
		return f, mismatch
	}
	if goal, err := d.readString(o.members["goal_id"]); err != nil || goal != d.goal {
		return f, cmp.Or[error](err, violation("file authority store goal mismatch").Field("goal_id"))
	}
	if identity, err := d.readString(o.members["store_identity"]); err != nil || identity != string(d.identity) {
		return f, cmp.Or[error](err, violation("file authority store lineage mismatch").Field("store_identity"))
	}
	if f.header.revision, err = d.readString(o.members["provider_revision"]); err != nil || !canonical.ValidID(f.header.revision) {
		return f, cmp.Or[error](err, violation("provider revision must be a non-empty trimmed string").
			Field("provider_revision"))
	}
	if f.header.cursor, err = d.readString(o.members["cursor"]); err != nil || !canonical.ValidID(f.header.cursor) {
		return f, cmp.Or[error](err, violation("provider cursor must be a non-empty trimmed string").Field("cursor"))
	}
	return d.checkHeadAndRows(o, f)
}

func (d *document) checkHeadAndRows(o topLevel, f layout) (layout, error) {
	var err error
	if f.header.head, err = d.readValue(o.members["head"]); err != nil {
		return f, err
	}
	if canonical.Kind(f.header.head) != canonical.Object {
		return f, violation("file authority store head must be an object").Field("head")
	}
	rows := o.members["committed"]
	if !d.hasTextAt(rows.start, []byte("[")) {
		return f, violation("file authority store history is invalid").Field("committed")
	}
	f.rows = span{rows.start + 1, rows.end - 1}
	return f, nil
}

// readString reads the JSON string in a byte range. It returns "" for any other value.
func (d *document) readString(at span) (string, error) {
	value, err := d.readValue(at)
	if err != nil || canonical.Kind(value) != canonical.String {
		return "", err
	}
	return canonical.ParseString(value)
}
