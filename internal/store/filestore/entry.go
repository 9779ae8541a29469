package filestore

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// entry is one element of `committed`, split into the canonical text of its members. A missing member is nil.
type entry struct {
	cursor, events, operation, projection, revision, receipts []byte
	state                                                     []byte // format v1: replaces projection
	malformed                                                 bool   // not an object, or has an unknown key
}

// fieldFor returns a pointer to the field for a key, or nil for an unknown key.
func (e *entry) fieldFor(key string) *[]byte {
	switch key {
	case "cursor":
		return &e.cursor
	case "events":
		return &e.events
	case "operation_id":
		return &e.operation
	case "projection":
		return &e.projection
	case "provider_revision":
		return &e.revision
	case "receipts":
		return &e.receipts
	case "state":
		return &e.state
	}
	return nil
}

// parseEntry splits a canonical element into its members.
func parseEntry(element []byte) entry {
	var e entry
	if canonical.Kind(element) != canonical.Object {
		e.malformed = true
		return e
	}
	for key, value := range canonical.Members(element) {
		place := e.fieldFor(key)
		if place == nil {
			e.malformed = true
			continue
		}
		*place = value
	}
	return e
}

// row is an entry together with its position in the journal and the results of checking it.
type row struct {
	entry
	number           authority.Cursor // position in the journal, from 1
	span             span             // byte range of the element
	previous         string           // stored revision of the previous row; "" for the first
	checkedByTracker bool             // only a Tracker checked the projection, so odd omits its oddities
	previousUnread   bool             // the previous row was not read, so the revision cannot be recomputed

	// Results of validating and hashing the row.
	operationID    string
	storedRevision string
	digest         authority.Digest // of the projection
	key            operationKey
	events         uint64
	receipts       uint64
	odd            canonical.Oddities
	modelFault     string // member of todo_read_model that is wrong
	checkpointAt   int64  // format v1: byte offset of the row's checkpoint
	err            error
}

// operationKey is a compact map key for an operation id: the first 128 bits of its SHA-256.
type operationKey [16]byte

func operationKeyOf(operation string) operationKey {
	sum := sha256.Sum256([]byte(operation))
	return operationKey(sum[:16])
}

// addLocationToError adds this row's cursor, operation id and JSON path to an error.
func (r *row) addLocationToError(refusal *refusal, field string) *refusal {
	name := fmt.Sprintf("committed[%d]", r.number-1)
	if field != "" {
		name += "." + field
	}
	return refusal.Operation(r.operationID).At(uint64(r.number)).Field(name)
}

// validate runs the checks that need only this entry, in LoopX's order.
func (r *row) validate() error {
	for _, part := range [][]byte{r.cursor, r.entry.events, r.operation, r.projection, r.revision, r.entry.receipts} {
		if part == nil || r.malformed {
			return r.addLocationToError(violation("committed transaction is invalid"), "")
		}
	}
	cursor, ok := parseID(r.cursor)
	if !ok {
		return r.addLocationToError(violation("transaction cursor must be a non-empty trimmed string"), "cursor")
	}
	if !isCursor(cursor) {
		return r.addLocationToError(violation("provider cursor is invalid"), "cursor")
	}
	if r.storedRevision, ok = parseID(r.revision); !ok {
		return r.addLocationToError(violation("transaction provider revision must be a non-empty trimmed string"), "provider_revision")
	}
	if r.operationID, ok = parseID(r.operation); !ok {
		return r.addLocationToError(violation("operation id must be a non-empty trimmed string"), "operation_id")
	}
	var err error
	if r.events, err = r.countObjects("events", r.entry.events); err != nil {
		return err
	}
	if canonical.Kind(r.projection) != canonical.Object {
		return r.addLocationToError(violation("transaction projection must be an object"), "projection")
	}
	r.receipts, err = r.countObjects("receipts", r.entry.receipts)
	return err
}

func (r *row) countObjects(name string, text []byte) (uint64, error) {
	if canonical.Kind(text) != canonical.Array {
		return 0, r.addLocationToError(violation("transaction "+name+" must be an array"), name)
	}
	n := uint64(0)
	for element := range canonical.Elements(text) {
		if canonical.Kind(element) != canonical.Object {
			field := fmt.Sprintf("%s[%d]", name, n)
			return 0, r.addLocationToError(violation("transaction "+field+" must be an object"), field)
		}
		n++
	}
	return n, nil
}

// parseID decodes a JSON string and reports whether it is a valid id: not empty, with no surrounding white space.
func parseID(literal []byte) (string, bool) {
	if canonical.Kind(literal) != canonical.String {
		return "", false
	}
	text, err := canonical.ParseString(literal)
	return text, err == nil && canonical.ValidID(text)
}

// isCursor reports whether text is ^[1-9][0-9]*$, of any length.
func isCursor(text string) bool {
	return text != "" && text[0] != '0' && len(bytes.Trim([]byte(text), "0123456789")) == 0
}

// checkCursor checks that the stored cursor equals the row's position.
func (r *row) checkCursor() error {
	if string(r.cursor) != `"`+r.number.String()+`"` {
		return r.addLocationToError(violation("file authority store cursor lineage is invalid"), "cursor")
	}
	return nil
}

func (r *row) checkRevision(seal *revisionHasher, state digestcache.State) error {
	if r.previousUnread || r.storedRevision == seal.revision(r, state) {
		return nil
	}
	return r.addLocationToError(violation("file authority store revision lineage is invalid"), "provider_revision")
}

// revisionHasher computes the revisions of rows. It is not safe for concurrent use.
type revisionHasher struct {
	goal, identity []byte // canonical literals
	store          authority.Identity
	text           []byte
}

func newRevisionHasher(goal string, identity authority.Identity) *revisionHasher {
	return &revisionHasher{
		goal:     canonical.AppendString(nil, goal),
		identity: canonical.AppendString(nil, string(identity)),
		store:    identity,
	}
}

// revision returns `file:<cursor>:` and 24 digits of the SHA-256 over the canonical {goal_id,
// previous_provider_revision, store_identity, transaction}. The parts are already canonical and are written here
// in key order, so that state, the row's projection, is hashed without being copied.
func (s *revisionHasher) revision(r *row, state digestcache.State) string {
	b := append(s.text[:0], `{"goal_id":`...)
	b = append(b, s.goal...)
	b = append(b, `,"previous_provider_revision":`...)
	if r.previous == "" {
		b = append(b, "null"...)
	} else {
		b = canonical.AppendString(b, r.previous)
	}
	b = append(b, `,"store_identity":`...)
	b = append(b, s.identity...)
	b = append(b, `,"transaction":{"cursor":"`...)
	b = strconv.AppendUint(b, uint64(r.number), 10)
	b = append(b, `","events":`...)
	b = append(b, r.entry.events...)
	b = append(b, `,"operation_id":`...)
	b = append(b, r.operation...)
	b = append(b, `,"projection":`...)
	stateAt := len(b)
	b = append(b, `,"receipts":`...)
	b = append(b, r.entry.receipts...)
	b = append(b, "}}"...)
	s.text = b
	return formatRevision(r.number, state.DigestBetween(b[:stateAt], b[stateAt:]))
}

func formatRevision(cursor authority.Cursor, sum authority.Digest) string {
	return "file:" + cursor.String() + ":" + hex.EncodeToString(sum[:12])
}
