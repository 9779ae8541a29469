package authority

import (
	"crypto/sha256"
	"encoding"
	"encoding/json"
	"fmt"
	"hash"
	"strconv"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Trail accumulates the result of a running audit: it passes each verified row to the visitor and adds it to the
// totals.
type Trail struct {
	// Last is the newest row passed to Show, or the bookmark at which the audit started.
	Last Bookmark
	// Lineage holds the totals so far. The store fills in the fields that depend on its kind.
	Lineage Lineage

	logical *LogicalHash
	visit   func(Row) error
}

// NewTrail starts at a bookmark, or at the beginning if from is nil. A bookmark with an invalid logical state is
// refused with ReasonRewritten. visit may be nil.
func NewTrail(from *Bookmark, visit func(Row) error) (Trail, error) {
	t := Trail{visit: visit}
	if from != nil {
		t.Last = *from
	}
	var err error
	if t.logical, err = ResumeLogicalHash(t.Last.Logical); err != nil {
		return t, Rewritten("the bookmark was not made by this tool").Because(err)
	}
	return t, nil
}

// Show passes the next row to the visitor and counts it. If the visitor fails, Show returns its error as a
// *VisitError and does not count the row.
func (t *Trail) Show(row Row) error {
	if t.visit != nil {
		if err := t.visit(row); err != nil {
			return &VisitError{err}
		}
	}
	t.logical.Add(row)
	t.Last = Bookmark{Cursor: row.Cursor, Revision: row.Revision, StateDigest: row.StateDigest}
	t.Lineage.Transactions = uint64(row.Cursor)
	t.Lineage.Events += canonical.Count(row.Events)
	t.Lineage.Receipts += canonical.Count(row.Receipts)
	return nil
}

// Finish completes Lineage at the last row. position is store-specific data with which a later audit can resume
// from there.
func (t *Trail) Finish(position string) {
	t.Last.Logical, t.Last.Position = t.logical.State(), position
	t.Lineage.Transactions = uint64(t.Last.Cursor)
	t.Lineage.Logical, t.Lineage.End = t.logical.Digest(), t.Last
}

// LogicalHash computes the logical digest of a history: SHA-256 over one line per row, in cursor order. Each line
// is the canonical list
//
//	[cursor, events, operation_id, receipts, state_digest]
//
// followed by a line feed. The projection is represented by its SHA-256, so it is hashed only once, and the digest
// is the same for every store and physical format. Provider revisions are left out because they are specific to
// one store.
type LogicalHash struct {
	sum  hash.Hash
	line []byte
}

// LogicalState is the serialized intermediate state of a LogicalHash.
type LogicalState []byte

// NewLogicalHash returns the hash of an empty history.
func NewLogicalHash() *LogicalHash { return &LogicalHash{sum: sha256.New()} }

// ResumeLogicalHash restores a hash from the result of State. An empty state gives a new hash.
func ResumeLogicalHash(state LogicalState) (*LogicalHash, error) {
	h := NewLogicalHash()
	if len(state) == 0 {
		return h, nil
	}
	if err := h.sum.(encoding.BinaryUnmarshaler).UnmarshalBinary(state); err != nil {
		return nil, fmt.Errorf("state of a logical digest: %w", err)
	}
	return h, nil
}

// Add hashes the next row.
func (h *LogicalHash) Add(row Row) {
	b := append(h.line[:0], `["`...)
	b = strconv.AppendUint(b, uint64(row.Cursor), 10)
	b = append(b, `",`...)
	b = append(b, row.Events...)
	b = append(b, ',')
	b = canonical.AppendString(b, row.OperationID)
	b = append(b, ',')
	b = append(b, row.Receipts...)
	b = append(b, `,"`...)
	b = append(b, row.StateDigest.String()...)
	b = append(b, "\"]\n"...)
	h.sum.Write(b)
	h.line = b
}

// State serializes the hash, for ResumeLogicalHash.
func (h *LogicalHash) State() LogicalState {
	state, err := h.sum.(encoding.BinaryMarshaler).MarshalBinary()
	if err != nil {
		panic("authority: sha256 state cannot be marshaled: " + err.Error()) // crypto/sha256 documents that it can
	}
	return state
}

// Digest returns the digest of the rows added so far. More rows may be added afterwards.
func (h *LogicalHash) Digest() Digest {
	var d Digest
	h.sum.Sum(d[:0])
	return d
}

// MarshalJSON writes base64.
func (s LogicalState) MarshalJSON() ([]byte, error) { return json.Marshal([]byte(s)) }

// UnmarshalJSON reads base64.
func (s *LogicalState) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, (*[]byte)(s)) }
