package pgstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// commitRow is a row of authority_commits with its events and receipts, as the server prints jsonb: valid
// JSON, but not in canonical order or formatting.
type commitRow struct {
	cursor     int64
	revision   int64
	operation  string
	projection []byte // the whole state; nil in format v1
	events     [][]byte
	receipts   [][]byte

	delta            []byte // v1: the change since the previous row; nil at a checkpoint
	digest           []byte // v1: SHA-256 of the state, in hexadecimal
	checkpoint       []byte // v1: the state in this row's checkpoint, if it has one
	checkpointDigest []byte // v1: the digest stored with that checkpoint
}

// v1ColumnsPlaceholder marks where a query selects the columns that only format v1 has.
const v1ColumnsPlaceholder = "@form"

const nullV1Columns = "NULL::text AS delta, NULL::text AS digest, NULL::text AS checkpoint, NULL::text AS sealed"

var v1ColumnsByFormat = map[authority.Format]string{
	FormatV0: nullV1Columns,
	FormatV1: `c.delta::text, c.projection_digest,
	(SELECT k.projection::text FROM loopx_control_plane.authority_checkpoints AS k
		WHERE k.tenant_id = c.tenant_id AND k.goal_id = c.goal_id AND k.cursor = c.cursor),
	(SELECT k.projection_digest FROM loopx_control_plane.authority_checkpoints AS k
		WHERE k.tenant_id = c.tenant_id AND k.goal_id = c.goal_id AND k.cursor = c.cursor)`,
}

// commitColumnCount is the number of columns in commitColumns.
const commitColumnCount = 10

// commitColumns is the select list for a commitRow; c is authority_commits.
const commitColumns = `c.cursor, c.provider_revision, c.operation_id, c.projection::text,
	ARRAY(SELECT e.event::text FROM loopx_control_plane.authority_events AS e
		WHERE e.tenant_id = c.tenant_id AND e.goal_id = c.goal_id AND e.cursor = c.cursor ORDER BY e.event_index),
	ARRAY(SELECT r.receipt::text FROM loopx_control_plane.authority_receipts AS r
		WHERE r.tenant_id = c.tenant_id AND r.goal_id = c.goal_id AND r.cursor = c.cursor ORDER BY r.receipt_index), ` + v1ColumnsPlaceholder

var errWireFormat = errors.New("the server sent a value in an unexpected form")

// scan decodes the binary values of commitColumns. The slices belong to the driver, and are valid until the next row.
func (r *commitRow) scan(raw [][]byte) (err error) {
	if len(raw) < commitColumnCount || len(raw[0]) != 8 || len(raw[1]) != 8 {
		return errWireFormat
	}
	r.cursor, r.revision = int64(binary.BigEndian.Uint64(raw[0])), int64(binary.BigEndian.Uint64(raw[1]))
	r.operation, r.projection = string(raw[2]), raw[3]
	r.delta, r.digest, r.checkpoint, r.checkpointDigest = raw[6], raw[7], raw[8], raw[9]
	if r.events, err = decodeArray(raw[4]); err != nil {
		return err
	}
	r.receipts, err = decodeArray(raw[5])
	return err
}

// decodeArray reads PostgreSQL's binary form of a one-dimensional array without nulls.
func decodeArray(raw []byte) ([][]byte, error) {
	if len(raw) < 12 {
		return nil, errWireFormat
	}
	if binary.BigEndian.Uint32(raw) == 0 { // no dimension: an empty array
		return nil, nil
	}
	if len(raw) < 20 || binary.BigEndian.Uint32(raw) != 1 {
		return nil, errWireFormat
	}
	elements := make([][]byte, binary.BigEndian.Uint32(raw[12:]))
	raw = raw[20:]
	for i := range elements {
		if len(raw) < 4 {
			return nil, errWireFormat
		}
		n := int32(binary.BigEndian.Uint32(raw))
		if n < 0 || len(raw) < 4+int(n) {
			return nil, errWireFormat
		}
		elements[i], raw = raw[4:4+n], raw[4+n:]
	}
	return elements, nil
}

func revisionOf(id authority.Identity, n int64) authority.Revision {
	return authority.Revision(string(id) + ":" + strconv.FormatInt(n, 10))
}

// stateReader returns the canonical state after each of a run of consecutive rows. It reuses work between
// rows, since most of a state is the same as in the previous row.
type stateReader struct {
	rebuilder *canonical.Rebuilder // created for the first row
	length    int                  // length of the last converted state

	cursor int64               // of the newest row
	newest authority.Canonical // the state after that row
	tree   *canonical.State    // the same state, parsed so that the next delta can be applied
}

func (p *stateReader) canonicalize(text []byte) (authority.Canonical, error) {
	if p.rebuilder == nil {
		p.rebuilder = canonical.NewRebuilder()
	}
	made := make([]byte, 0, p.length+p.length/16)
	var odd canonical.Oddities
	if object, n, ok := p.rebuilder.Object(text, &made, &odd); ok && n == len(text) {
		p.length = len(object)
		return object, nil
	}
	return canonicalObject("authority_commits.projection", "transaction projection must be an object", text)
}

// toTransaction converts the row to canonical form, checking its parts in the same order as LoopX.
func (r *commitRow) toTransaction(id authority.Identity, states *stateReader) (authority.Transaction, error) {
	var t authority.Transaction
	if !canonical.ValidID(r.operation) {
		return t, violation(sentenceOperation).Field("authority_commits.operation_id").At(uint64(r.cursor)).Operation(r.operation)
	}
	t = authority.Transaction{Cursor: authority.Cursor(r.cursor), Revision: revisionOf(id, r.revision), OperationID: r.operation}
	var err error
	if t.Events, err = canonicalList("events", "authority_events.event", r.events); err == nil {
		t.Projection, err = states.stateAfter(id, r)
	}
	if err == nil {
		t.Receipts, err = canonicalList("receipts", "authority_receipts.receipt", r.receipts)
	}
	return t, withRowPosition(err, r.cursor, r.operation)
}

func withRowPosition(err error, cursor int64, operation string) error {
	if said, is := errors.AsType[*refusal](err); is {
		said.Made.Cursor, said.Made.OperationID = authority.Cursor(cursor), operation
	}
	return err
}

// canonicalList joins JSON objects, one per table row, into a canonical JSON list.
func canonicalList(name, column string, values [][]byte) (authority.Canonical, error) {
	list := []byte{'['}
	for i, value := range values {
		if i > 0 {
			list = append(list, ',')
		}
		from := len(list)
		var err error
		if list, err = canonical.Append(list, value); err != nil {
			return nil, invalidJSONError(column, err)
		}
		if canonical.Kind(list[from:]) != canonical.Object {
			return nil, violation(fmt.Sprintf("transaction %s[%d] must be an object", name, i)).Field(column + "[" + strconv.Itoa(i) + "]")
		}
	}
	return append(list, ']'), nil
}

func canonicalObject(column, sentence string, text []byte) (authority.Canonical, error) {
	made, err := canonical.Append(nil, text)
	if err != nil {
		return nil, invalidJSONError(column, err)
	}
	if canonical.Kind(made) != canonical.Object {
		return nil, violation(sentence).Field(column)
	}
	return made, nil
}

// invalidJSONError is the refusal for jsonb that LoopX cannot read: a number beyond the range of a
// double, or nesting so deep that LoopX's stack overflows. LoopX reports the latter as an unavailable
// store.
func invalidJSONError(column string, err error) *refusal {
	if _, is := errors.AsType[*canonical.DepthError](err); is {
		return refuse(authority.ClassUnavailable, authority.ReasonReadUnavailable, sentenceUnavailable).Field(column).Because(err)
	}
	return violation("PostgreSQL " + column + " is not JSON that LoopX can hold").Field(column).Because(err)
}
