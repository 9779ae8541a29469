package nokvstore

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

const documentSchema = authority.NoKVSchema

// Members of the document and of a transaction in it, in LoopX's order.
var (
	documentMembers = []string{"committed", "cursor", "goal_id", "head", "provider_revision", "schema_version",
		"storage_generation", "store_identity", "tenant_id"}
	transactionMembers = []string{"cursor", "events", "operation_id", "projection", "provider_revision", "receipts"}
)

// documentKey identifies a document by its tenant, Goal and store identity.
type documentKey struct {
	tenant, goal string
	identity     authority.Identity
}

// Path returns the path of a Goal's document in a workbench.
func Path(tenant, goal string) string {
	m := canonical.Map{}
	m.SetText("goal_id", goal)
	m.SetText("tenant_id", tenant)
	return "metadata/loopx-authority/" + authority.DigestOf(m.Spell()).String()[:32] + ".json"
}

// history is a verified document. It is immutable.
type history struct {
	documentKey
	text       []byte // as it was read
	rows       []authority.Row
	operations map[string]authority.Cursor
	oddities   canonical.Oddities
}

func (h *history) lastApplied() authority.Applied {
	if len(h.rows) == 0 {
		return authority.Applied{}
	}
	last := h.rows[len(h.rows)-1]
	return authority.Applied{Cursor: last.Cursor, Revision: last.Revision}
}

// verifyDocument parses and verifies a document of the given generation by LoopX's rules: it accepts any
// JSON formatting, and recomputes every revision. The error details are LoopX's messages.
func (o documentKey) verifyDocument(text []byte, generation int64) (*history, error) {
	h := &history{documentKey: o, text: text, operations: map[string]authority.Cursor{}}
	document, err := h.canonicalText()
	if err != nil {
		return nil, err
	}
	m := canonical.MapOf(document)
	if m.Text("schema_version") == placeholderSchema {
		return nil, refuse(authority.ClassFailed, reasonUnfinished, "an export to this place was interrupted").Field("schema_version")
	}
	if !hasExactKeys(m, documentMembers) || m.Text("schema_version") != documentSchema {
		return nil, violation("NoKV authority store schema mismatch").Field("schema_version")
	}
	stored, numbered := canonical.Integer(m["storage_generation"])
	switch {
	case m.Text("tenant_id") != o.tenant:
		return nil, violation("NoKV authority store tenant mismatch").Field("tenant_id")
	case m.Text("goal_id") != o.goal:
		return nil, violation("NoKV authority store goal mismatch").Field("goal_id")
	case m.Text("store_identity") != string(o.identity):
		return nil, violation("NoKV authority store lineage mismatch").Field("store_identity")
	case !numbered || stored < 1:
		return nil, violation("NoKV storage generation must be a positive safe integer").Field("storage_generation")
	case stored != generation:
		return nil, violation("NoKV authority store storage generation does not match read metadata").Field("storage_generation")
	case !canonical.IsObjectList(m["committed"]):
		return nil, violation("committed transaction is invalid").Field("committed")
	}
	for value := range canonical.Elements(m["committed"]) {
		if err := h.verifyAndAppend(canonical.MapOf(value)); err != nil {
			return nil, err
		}
	}
	end := h.lastApplied()
	switch {
	case end.Cursor != authority.Cursor(stored) || m.Text("cursor") != end.Cursor.String():
		return nil, violation("NoKV authority store generation lineage is invalid").Field("cursor")
	case m.Text("provider_revision") != string(end.Revision) || !bytes.Equal(m["head"], h.rows[len(h.rows)-1].Projection):
		return nil, violation("NoKV authority store head lineage is invalid").Field("head")
	}
	return h, nil
}

// canonicalText returns the document as canonical JSON, and records how the stored text differs from
// that. Like LoopX, it drops one byte-order mark.
func (h *history) canonicalText() ([]byte, error) {
	if !utf8.Valid(h.text) {
		return nil, violation("NoKV authority store bytes are not UTF-8")
	}
	if canonical.Check(h.text) == nil {
		return h.text, nil
	}
	text := bytes.TrimPrefix(h.text, []byte("\ufeff"))
	form, err := canonical.Append(nil, text)
	if _, deep := errors.AsType[*canonical.DepthError](err); deep {
		return nil, refuse(authority.ClassUnavailable, authority.ReasonReadUnavailable, "JSON is nested deeper than LoopX can read back").Because(err)
	}
	if err == nil {
		h.oddities, err = canonical.Inspect(text)
		h.oddities.Respelled = true
	}
	if err != nil {
		return nil, violation("NoKV authority store JSON is invalid").Because(err)
	}
	return form, nil
}

// verifyAndAppend verifies the next transaction, and appends it to the history.
func (h *history) verifyAndAppend(m canonical.Map) error {
	next := h.lastApplied().Cursor + 1
	row := authority.Row{Transaction: authority.Transaction{Cursor: next, Revision: authority.Revision(m.Text("provider_revision")),
		OperationID: m.Text("operation_id"), Events: m["events"], Projection: m["projection"], Receipts: m["receipts"]}}
	fault := func(field, detail string) error {
		return violation(detail).Field(field).At(uint64(next)).Operation(row.OperationID)
	}
	_, twice := h.operations[row.OperationID]
	switch {
	case !hasExactKeys(m, transactionMembers), !canonical.IsObjectList(row.Events), !canonical.IsObjectList(row.Receipts),
		canonical.Kind(row.Projection) != canonical.Object:
		return fault("committed", "committed transaction is invalid")
	case m.Text("cursor") != next.String():
		return fault("cursor", "the transaction's cursor is not the next one")
	case !canonical.ValidID(row.OperationID):
		return fault("operation_id", "operation id must be a non-empty trimmed string")
	case twice:
		return fault("operation_id", "the operation is there already")
	case row.Revision != h.revision(h.lastApplied().Revision, row.Transaction):
		return fault("provider_revision", "NoKV authority store revision lineage is invalid")
	}
	row.StateDigest = authority.DigestOf(row.Projection)
	h.rows, h.operations[row.OperationID] = append(h.rows, row), next
	return nil
}

func hasExactKeys(m canonical.Map, keys []string) bool {
	return len(m) == len(keys) && !slices.ContainsFunc(keys, func(key string) bool { return m[key] == nil })
}

// revision computes a transaction's revision: "nokv:CURSOR:" and the first 24 hexadecimal digits of a
// digest over the transaction, the previous revision and the document's key.
func (o documentKey) revision(previous authority.Revision, t authority.Transaction) authority.Revision {
	before := []byte("null")
	if previous != "" {
		before = canonical.AppendString(nil, string(previous))
	}
	sum := sha256.New()
	fmt.Fprintf(sum, `{"goal_id":%s,"previous_provider_revision":%s,"provider":"nokv","storage_generation":%s,"store_identity":%s,"tenant_id":%s,"transaction":`,
		quoteJSON(o.goal), before, t.Cursor, quoteJSON(string(o.identity)), quoteJSON(o.tenant))
	fmt.Fprintf(sum, `{"cursor":"%s","events":%s,"operation_id":%s,"projection":%s,"receipts":%s}}`,
		t.Cursor, t.Events, quoteJSON(t.OperationID), t.Projection, t.Receipts)
	return authority.Revision(fmt.Sprintf("nokv:%s:%x", t.Cursor, sum.Sum(nil)[:12]))
}

func quoteJSON(text string) []byte { return canonical.AppendString(nil, text) }

// encodeDocument returns the document for these transactions, whose revisions must be set.
func (o documentKey) encodeDocument(rows []authority.Row) []byte {
	last := rows[len(rows)-1]
	text := make([]byte, 0, o.documentLength(rows))
	text = append(text, `{"committed":[`...)
	for i, row := range rows {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(append(text, `{"cursor":"`+row.Cursor.String()+`","events":`...), row.Events...)
		text = canonical.AppendString(append(text, `,"operation_id":`...), row.OperationID)
		text = append(append(text, `,"projection":`...), row.Projection...)
		text = append(text, `,"provider_revision":"`+string(row.Revision)+`","receipts":`...)
		text = append(append(text, row.Receipts...), '}')
	}
	text = canonical.AppendString(append(text, `],"cursor":"`+last.Cursor.String()+`","goal_id":`...), o.goal)
	text = append(append(text, `,"head":`...), last.Projection...)
	text = append(text, `,"provider_revision":"`+string(last.Revision)+`","schema_version":"`+documentSchema+`","storage_generation":`...)
	text = canonical.AppendString(append(text, last.Cursor.String()+`,"store_identity":`...), string(o.identity))
	return append(canonical.AppendString(append(text, `,"tenant_id":`...), o.tenant), '}')
}

// documentLength returns the length of the document for these transactions, without encoding it.
func (o documentKey) documentLength(rows []authority.Row) int {
	m := o.newSizer()
	for _, row := range rows {
		m.Add(row.Transaction)
	}
	return m.Length()
}

func (o documentKey) newSizer() authority.NoKVDocument {
	return authority.NoKVDocument{Tenant: o.tenant, Goal: o.goal, Identity: o.identity}
}
