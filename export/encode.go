package export

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"hash"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// FindingRevisions is the code of the finding that an archive's provider revisions were not checked.
const FindingRevisions = "revisions_not_checked"

const (
	archiveSchema = "loopx_authority_archive_v0"
	// maxLine is the longest line that LoopX accepts, in bytes. LoopX's writer counts the line feed; its
	// reader does not.
	maxLine = 64 << 20
)

// Header identifies the Goal and store of an archive, and the end of its history.
type Header struct {
	Goal       string
	Kind       authority.Kind     // of the exported store
	Identity   authority.Identity // of that store
	Cursor     authority.Cursor   // of the last transaction, at least 1
	Revision   authority.Revision // of the last transaction
	Projection authority.Digest   // of the last state
}

// Seal describes an archive that was verified up to its last line, the seal.
type Seal struct {
	Header
	// SHA256 is the digest of the seal line, which covers all earlier lines. LoopX calls it
	// archive_sha256.
	SHA256 authority.Digest
	// Lineage summarizes the verified history.
	Lineage authority.Lineage
	// Checksum is what [Archive.Checksum] returns for the verified bytes.
	Checksum authority.Digest `json:"-"`
}

// keysByLineKind lists the keys of each kind of line in the order in which LoopX writes them. It omits
// sha256, which is always last.
var keysByLineKind = map[string][]string{
	"header": {
		"kind", "schema_version", "goal_id", "source_provider", "store_identity", "cursor",
		"provider_revision", "projection_sha256",
	},
	"transaction": {
		"kind", "cursor", "provider_revision", "operation_id", "events", "receipts", "delta",
		"projection_sha256", "previous_sha256",
	},
	"seal": {"kind", "cursor", "projection_sha256", "previous_sha256"},
}

// lineEncoder builds the text of one archive line. Fields must be added in LoopX's order.
type lineEncoder struct{ text []byte }

func (r *lineEncoder) begin(kind string) {
	r.text = append(r.text[:0], `{"kind":"`...)
	r.text = append(append(r.text, kind...), '"')
}

func (r *lineEncoder) addJSON(key string, value []byte) {
	r.text = append(append(append(r.text, `,"`...), key...), `":`...)
	r.text = append(r.text, value...)
}

func (r *lineEncoder) addString(key, value string) {
	r.addJSON(key, nil)
	r.text = canonical.AppendString(r.text, value)
}

func (r *lineEncoder) end(digest authority.Digest) {
	r.addString("sha256", digest.String())
	r.text = append(r.text, '}', '\n')
}

// lineHasher computes the digest of a line: the SHA-256 of its fields in canonical order. Fields must be
// added in that order.
type lineHasher struct {
	sum        hash.Hash
	hasMembers bool
	// buffer avoids an allocation for each field.
	buffer [128]byte
}

func newLineHasher() *lineHasher { return &lineHasher{sum: sha256.New()} }

// beginMember returns the JSON text that precedes a field's value, built in s.buffer.
func (s *lineHasher) beginMember(key string) []byte {
	opening := byte('{')
	if s.hasMembers {
		opening = ','
	}
	s.hasMembers = true
	return append(canonical.AppendString(append(s.buffer[:0], opening), key), ':')
}

func (s *lineHasher) addJSON(key string, value []byte) {
	s.sum.Write(s.beginMember(key))
	s.sum.Write(value)
}

func (s *lineHasher) addString(key, value string) {
	s.sum.Write(canonical.AppendString(s.beginMember(key), value))
}

func (s *lineHasher) digest() (d authority.Digest) {
	if !s.hasMembers {
		s.sum.Write([]byte{'{'})
	}
	s.sum.Write([]byte{'}'})
	s.sum.Sum(d[:0])
	return d
}

func (r *lineEncoder) encodeHeader(h Header) authority.Digest {
	s := newLineHasher()
	s.addString("cursor", h.Cursor.String())
	s.addString("goal_id", h.Goal)
	s.addString("kind", "header")
	s.addString("projection_sha256", h.Projection.String())
	s.addString("provider_revision", string(h.Revision))
	s.addString("schema_version", archiveSchema)
	s.addString("source_provider", string(h.Kind))
	s.addString("store_identity", string(h.Identity))
	digest := s.digest()
	r.begin("header")
	r.addString("schema_version", archiveSchema)
	r.addString("goal_id", h.Goal)
	r.addString("source_provider", string(h.Kind))
	r.addString("store_identity", string(h.Identity))
	r.addString("cursor", h.Cursor.String())
	r.addString("provider_revision", string(h.Revision))
	r.addString("projection_sha256", h.Projection.String())
	r.end(digest)
	return digest
}

// encodeTransaction encodes one row and returns the line's digest. The row's state is written as the delta
// from the previous state.
func (r *lineEncoder) encodeTransaction(
	row authority.Row,
	delta canonical.Delta,
	previous authority.Digest,
) authority.Digest {
	s := newLineHasher()
	s.addString("cursor", row.Cursor.String())
	s.addJSON("delta", delta.AppendSorted(nil))
	s.addJSON("events", row.Events)
	s.addString("kind", "transaction")
	s.addString("operation_id", row.OperationID)
	s.addString("previous_sha256", previous.String())
	s.addString("projection_sha256", row.StateDigest.String())
	s.addString("provider_revision", string(row.Revision))
	s.addJSON("receipts", row.Receipts)
	digest := s.digest()
	r.begin("transaction")
	r.addString("cursor", row.Cursor.String())
	r.addString("provider_revision", string(row.Revision))
	r.addString("operation_id", row.OperationID)
	r.addJSON("events", row.Events)
	r.addJSON("receipts", row.Receipts)
	r.addJSON("delta", nil)
	r.text = delta.AppendBuilt(r.text)
	r.addString("projection_sha256", row.StateDigest.String())
	r.addString("previous_sha256", previous.String())
	r.end(digest)
	return digest
}

func (r *lineEncoder) encodeSeal(h Header, previous authority.Digest) authority.Digest {
	s := newLineHasher()
	s.addString("cursor", h.Cursor.String())
	s.addString("kind", "seal")
	s.addString("previous_sha256", previous.String())
	s.addString("projection_sha256", h.Projection.String())
	digest := s.digest()
	r.begin("seal")
	r.addString("cursor", h.Cursor.String())
	r.addString("projection_sha256", h.Projection.String())
	r.addString("previous_sha256", previous.String())
	r.end(digest)
	return digest
}

// revisionProblem explains why a row's provider revision is invalid, or returns "". What can be checked
// depends on the kind of store. A journal's revision is a digest of the row and the previous revision.
// NoKV's also covers the tenant, which the header does not name. SQLite's contains the cursor. PostgreSQL's
// contains a separate counter, which does not change when the store identity is rotated.
func revisionProblem(
	h Header,
	tenant string,
	previous authority.Revision,
	t authority.Transaction,
	state digestcache.State,
) string {
	switch h.Kind {
	case authority.KindFile, authority.KindNoKV:
		unknown := h.Kind == authority.KindNoKV && tenant == ""
		if !unknown && t.Revision != computeHashedRevision(h, tenant, previous, t, state) {
			return "the provider revision is not that of this row"
		}
	case authority.KindSQLite:
		if string(t.Revision) != string(h.Identity)+":"+t.Cursor.String() {
			return "the provider revision is not that of this store and cursor"
		}
	case authority.KindPostgreSQL:
		prefix := string(h.Identity) + ":"
		if len(t.Revision) <= len(prefix) || string(t.Revision[:len(prefix)]) != prefix {
			return "the provider revision is not of this store"
		}
		if _, err := authority.ParseCursor(string(t.Revision[len(prefix):])); err != nil {
			return "the provider revision has no count"
		}
	}
	return ""
}

// computeHashedRevision computes a revision of a journal or of NoKV: "KIND:CURSOR:" and the first 24 digits of the
// SHA-256 of the canonical {goal_id, previous_provider_revision, store_identity, transaction}. NoKV adds
// provider, storage_generation and tenant_id to that object.
func computeHashedRevision(
	h Header,
	tenant string,
	previous authority.Revision,
	t authority.Transaction,
	state digestcache.State,
) authority.Revision {
	outer := canonical.Map{"previous_provider_revision": []byte("null")}
	if previous != "" {
		outer.SetText("previous_provider_revision", string(previous))
	}
	outer.SetText("goal_id", h.Goal)
	outer.SetText("store_identity", string(h.Identity))
	if h.Kind == authority.KindNoKV {
		outer.SetText("provider", string(h.Kind))
		outer.SetText("tenant_id", tenant)
		outer["storage_generation"] = []byte(t.Cursor.String())
	}
	prefix := bytes.TrimSuffix(outer.Spell(), []byte("}")) // transaction is the last key
	prefix = fmt.Appendf(prefix, `,"transaction":{"cursor":"%s","events":%s,"operation_id":%s,"projection":`,
		t.Cursor, t.Events, canonical.AppendString(nil, t.OperationID))
	digest := state.DigestBetween(prefix, fmt.Appendf(nil, `,"receipts":%s}}`, t.Receipts))
	return authority.Revision(fmt.Sprintf("%s:%s:%s", h.Kind, t.Cursor, digest.String()[:24]))
}
