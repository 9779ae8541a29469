package sqlitestore

import (
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"errors"
	"strconv"
	"strings"
	"unicode/utf8"
	"unsafe"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// checkpointInterval is how many cursors share a checkpoint: 1..64, 65..128, ...
const checkpointInterval = 64

// checkpointFor returns the cursor of the last checkpoint at or before cursor, which must be at least 1.
func checkpointFor(cursor uint64) uint64 { return (cursor-1)/checkpointInterval*checkpointInterval + 1 }

const commitColumns = `cursor, operation_id, commit_digest, state_digest, parent_state_digest, delta, events, receipts`

// record is a decoded row of the commits table. Its byte slices share memory with the driver's strings and must
// not be modified.
type record struct {
	cursor       uint64
	operationID  string
	commit       string // digests as stored: 64 lower-case hexadecimal digits
	state        string
	parent       string // empty for NULL
	delta        []byte // as stored
	events       []byte // canonical
	receipts     []byte // canonical
	nonCanonical string // space-separated names of the columns that were not canonical
}

// scanRecord decodes the current row of rows.
func scanRecord(rows *sql.Rows) (record, error) {
	var column [8]any
	dest := make([]any, len(column))
	for i := range column {
		dest[i] = &column[i]
	}
	if err := rows.Scan(dest...); err != nil {
		return record{}, err
	}
	return decodeRecord(column)
}

func decodeRecord(column [8]any) (record, error) {
	cursor, isInteger := column[0].(int64)
	if !isInteger || cursor < 1 {
		return record{}, violation(notContiguous).Field("commits.cursor")
	}
	r := record{cursor: uint64(cursor)}
	fault := func(err error) (record, error) {
		if said, is := errors.AsType[*refusal](err); is {
			said.Made.Cursor, said.Made.OperationID = authority.Cursor(r.cursor), r.operationID
		}
		return record{}, err
	}
	id, isText := column[1].(string)
	if !isText || !canonical.ValidID(id) {
		return fault(violation("SQLite operation id is invalid").Field("commits.operation_id"))
	}
	if !utf8.ValidString(id) {
		// LoopX reads each invalid byte as U+FFFD, so it reports a digest mismatch.
		return fault(violation(rowDigest).Field("commits.operation_id"))
	}
	r.operationID = id
	err := r.decodeDigests(column[2], column[3], column[4])
	if err != nil {
		return fault(err)
	}
	if r.delta, err = textColumn("commits.delta", column[5]); err != nil {
		return fault(err)
	}
	if r.events, err = r.decodeList("events", column[6]); err != nil {
		return fault(err)
	}
	if r.receipts, err = r.decodeList("receipts", column[7]); err != nil {
		return fault(err)
	}
	return r, nil
}

// decodeDigests decodes the three digest columns; only the parent's may be NULL.
func (r *record) decodeDigests(commit, state, parent any) (err error) {
	if r.commit, err = digestColumn("commits.commit_digest", commit); err != nil {
		return err
	}
	if r.state, err = digestColumn("commits.state_digest", state); err != nil || parent == nil {
		return err
	}
	r.parent, err = digestColumn("commits.parent_state_digest", parent)
	return err
}

// decodeList decodes a column that holds a list of objects.
func (r *record) decodeList(name string, from any) ([]byte, error) {
	text, respelled, err := jsonColumn("commits."+name, from)
	if err != nil {
		return nil, err
	}
	if respelled {
		r.markNonCanonical(name)
	}
	if !canonical.IsObjectList(text) {
		return nil, violation("SQLite committed " + name + " must be a list of objects").Field("commits." + name)
	}
	return text, nil
}

func (r *record) markNonCanonical(column string) {
	if r.nonCanonical != "" {
		r.nonCanonical += " "
	}
	r.nonCanonical += column
}

// textColumn returns a TEXT value. Like LoopX, it refuses a BLOB with the same bytes.
func textColumn(name string, from any) ([]byte, error) {
	text, isText := from.(string)
	if !isText {
		return nil, violation("SQLite " + columnInWords(name) + " is not retained JSON").Field(name)
	}
	return bytesOf(text), nil
}

// columnInWords formats a column name as LoopX's messages do: "head.projection" becomes "head projection".
func columnInWords(column string) string {
	return strings.NewReplacer(".", " ", "_", " ").Replace(column)
}

// jsonColumn returns a TEXT value as canonical JSON, and reports whether it had to be converted.
func jsonColumn(name string, from any) (text []byte, respelled bool, err error) {
	if text, err = textColumn(name, from); err != nil {
		return nil, false, err
	}
	switch err = canonical.Check(text); {
	case err == nil:
		return text, false, nil
	case !errors.Is(err, canonical.ErrNotCanonical):
		return nil, false, invalidJSONError(columnInWords(name), err).Field(name)
	}
	if text, err = canonical.Append(nil, text); err != nil {
		return nil, false, invalidJSONError(columnInWords(name), err).Field(name)
	}
	return text, true, nil
}

func digestColumn(name string, from any) (string, error) {
	text, _ := from.(string)
	if _, err := authority.ParseDigest(text); err != nil {
		detail := "SQLite " + columnInWords(name) + " is invalid"
		if name == "head.state_digest" {
			detail = headDigestInvalid
		}
		return "", violation(detail).Field(name)
	}
	return text, nil
}

// bytesOf returns the bytes of a string without copying them. They must not be modified.
func bytesOf(text string) []byte { return unsafe.Slice(unsafe.StringData(text), len(text)) }

// textOf returns bytes as a string without copying them. They must not change while the string is in use.
func textOf(bytes []byte) string { return unsafe.String(unsafe.SliceData(bytes), len(bytes)) }

// digestEquals compares a digest with its stored form.
func digestEquals(d authority.Digest, stored string) bool {
	var text [2 * sha256.Size]byte
	hex.Encode(text[:], d[:])
	return string(text[:]) == stored
}

// revisionAt returns `<identity>:<cursor>`. A SQLite revision is only a counter, and says nothing about the
// content.
func revisionAt(id authority.Identity, cursor uint64) authority.Revision {
	return authority.Revision(string(id) + ":" + strconv.FormatUint(cursor, 10))
}

// request is the input of a commit digest: the canonical object {events, expected_provider_revision,
// next_projection, operation_id, receipts}.
type request struct {
	identity   authority.Identity
	cursor     uint64 // the commit's cursor; its expected revision is that of cursor-1
	operation  string
	events     []byte
	projection []byte
	receipts   []byte
}

// textAroundProjection returns the canonical request before and after its projection.
func (q request) textAroundProjection() (prefix, suffix []byte) {
	const keysAndRevision = 192
	b := make([]byte, 0, keysAndRevision+len(q.events)+len(q.operation)+len(q.receipts))
	b = append(b, `{"events":`...)
	b = append(b, q.events...)
	b = append(b, `,"expected_provider_revision":`...)
	if q.cursor > 1 {
		b = canonical.AppendString(b, string(revisionAt(q.identity, q.cursor-1)))
	} else {
		b = append(b, "null"...)
	}
	b = append(b, `,"next_projection":`...)
	at := len(b)
	b = append(b, `,"operation_id":`...)
	b = canonical.AppendString(b, q.operation)
	b = append(b, `,"receipts":`...)
	b = append(b, q.receipts...)
	b = append(b, '}')
	return b[:at], b[at:]
}

func (q request) digest() authority.Digest {
	return digestcache.Uncached(q.projection).DigestBetween(q.textAroundProjection())
}

// size is the length of the canonical form in bytes.
func (q request) size() int {
	prefix, suffix := q.textAroundProjection()
	return len(prefix) + len(q.projection) + len(suffix)
}
