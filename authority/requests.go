package authority

import (
	"bytes"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Offer is a commit request in canonical form.
type Offer struct {
	Expected    Revision
	OperationID string
	Events      Canonical // a list of objects
	Projection  Canonical // an object
	Receipts    Canonical // a list of objects
}

// InvalidCommit returns the error for a commit request with an invalid field.
func InvalidCommit(field, operationID, detail string) *Draft {
	return Refuse(ClassFailed, ReasonInvalidCommit, detail).Field(field).Operation(operationID)
}

// RevisionShape describes the syntax of revisions in one kind of store.
type RevisionShape struct {
	Fits    func(string) bool
	Refusal string // LoopX's error message for a malformed revision
}

// OfferOf validates a request and converts it to canonical form, without any I/O. If shape is nil, any text is
// accepted as a revision.
func OfferOf(r CommitRequest, shape *RevisionShape) (Offer, error) {
	o := Offer{Expected: r.Expected, OperationID: r.OperationID}
	if !canonical.ValidID(r.OperationID) {
		return o, InvalidCommit("operation_id", r.OperationID, "must be a non-empty trimmed string")
	}
	if r.Expected != "" && shape != nil && !shape.Fits(string(r.Expected)) {
		return o, InvalidCommit("expected_provider_revision", r.OperationID, shape.Refusal)
	}
	for _, part := range []struct {
		name string
		from []byte
		to   *Canonical
	}{{"events", r.Events, &o.Events}, {"next_projection", r.Projection, &o.Projection}, {"receipts", r.Receipts, &o.Receipts}} {
		text, err := canonical.Append(nil, part.from)
		if err != nil {
			return o, InvalidCommit(part.name, r.OperationID, "is not JSON that LoopX can hold").Because(err)
		}
		*part.to = text
	}
	switch {
	case !canonical.IsObjectList(o.Events):
		return o, InvalidCommit("events", r.OperationID, "must be a list of objects")
	case canonical.Kind(o.Projection) != canonical.Object:
		return o, InvalidCommit("next_projection", r.OperationID, "must be an object")
	case !canonical.IsObjectList(o.Receipts):
		return o, InvalidCommit("receipts", r.OperationID, "must be a list of objects")
	}
	return o, nil
}

// Meets checks the offer for conflicts in LoopX's order: first the expected revision against the head, then the
// operation id. known is the cursor at which that id is already committed, or zero. A repeated id is a conflict
// whatever the offer contains; the caller can read the earlier result with Receipt.
func (o Offer) Meets(head Applied, known Cursor) error {
	switch {
	case o.Expected != head.Revision:
		return Conflict(ReasonRevisionMismatch, o.OperationID, head)
	case known != 0:
		return Conflict(ReasonOperationExists, o.OperationID, head).At(uint64(known))
	}
	return nil
}

// IsIn reports whether t has the offer's operation id, events, projection and receipts.
func (o Offer) IsIn(t Transaction) bool {
	return o.OperationID == t.OperationID && bytes.Equal(o.Events, t.Events) &&
		bytes.Equal(o.Projection, t.Projection) && bytes.Equal(o.Receipts, t.Receipts)
}

// CommitSize returns the length of a commit's canonical {events, next_projection, operation_id, receipts}. LoopX's
// database stores apply their size limit to this length.
func CommitSize(operationID string, events, projection, receipts []byte) int {
	const frame = len(`{"events":,"next_projection":,"operation_id":,"receipts":}`)
	return frame + len(events) + len(projection) + len(canonical.AppendString(nil, operationID)) + len(receipts)
}

// maxSafeInteger is JavaScript's Number.MAX_SAFE_INTEGER, the largest scan limit that LoopX accepts.
const maxSafeInteger = 1<<53 - 1

// Bounds is the range of cursors in one page of a scan.
type Bounds struct {
	First, Last Cursor // First is Last+1 for an empty page
	More        bool   // more transactions follow Last
}

// CheckLimit returns an error if limit is not a valid scan limit.
func CheckLimit(limit int) error {
	if limit < 1 || limit > maxSafeInteger {
		return Refuse(ClassFailed, ReasonInvalidScan, "scan limit must be a positive safe integer").Field("limit")
	}
	return nil
}

// BoundsOf returns the bounds of the page after a cursor, in a history whose last cursor is end. A cursor beyond
// end is ReasonScanRange.
func BoundsOf(after Cursor, limit int, end Cursor) (Bounds, error) {
	if err := CheckLimit(limit); err != nil {
		return Bounds{}, err
	}
	if after > end {
		return Bounds{}, Refuse(ClassFailed, ReasonScanRange, "scan cursor is ahead of the provider head").
			Field("after").At(uint64(after))
	}
	b := Bounds{First: after + 1, Last: end}
	if uint64(limit) < uint64(end-after) {
		b.Last, b.More = after+Cursor(limit), true
	}
	return b, nil
}

// Length is how many rows the page has.
func (b Bounds) Length() uint64 { return uint64(b.Last + 1 - b.First) }

// Page returns the Page with these bounds and the given rows.
func (b Bounds) Page(rows []Transaction) Page {
	return Page{Transactions: rows, Next: b.Last, HasMore: b.More}
}

// Reasons that only the fence inside a store gives.
const (
	// ReasonFenceHeld: the store has a fence or candidate with another id, or its fence is incomplete.
	ReasonFenceHeld Reason = "fence_held"
	// ReasonFenceID: the fence id is malformed.
	ReasonFenceID Reason = "invalid_fence_id"
)

// FenceMessage is the prefix of the error message for a write to a fenced store. The fence id follows it.
const FenceMessage = "loopx_migrate_fence:"

const fenceIDCharacters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._:-"

// CheckFenceID refuses an id that would need escaping in a message, a setting or an SQL literal.
func CheckFenceID(id string) error {
	if len(id) >= 1 && len(id) <= 200 && strings.Trim(id, fenceIDCharacters) == "" {
		return nil
	}
	return Refuse(ClassFailed, ReasonFenceID,
		"a fence id is 1 to 200 letters, digits, dots, colons, dashes and underscores").Field("fence_id")
}
