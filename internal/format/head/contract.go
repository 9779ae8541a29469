package head

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Contract is one version of LoopX's record contract: the fields that a Todo record may have, in LoopX's order,
// and those that it must have. A record with any other field is invalid.
type Contract struct {
	ReadRecord string // todo_read_model.schema_version
	Item       string // schema_version of each record
	Fields     []string
	Required   []string
}

// Schema versions of LoopX's two kinds of Todo record. A head contains only one kind.
const (
	ReadRecord       = "loopx_todo_canonical_read_record_v0"
	DomainReadRecord = "loopx_todo_domain_read_record_v0"
	ItemLegacy       = "todo_item_v0"
	ItemNative       = "todo_domain_record_v0"
)

// LegacyContract returns the contract of Todos that were read from Markdown, with every field that this program
// knows. A head may declare the shorter list of an earlier LoopX release (docs/loopx-releases.md).
func LegacyContract() Contract {
	return Contract{ReadRecord: ReadRecord, Item: ItemLegacy, Fields: listFields(newestRevision()),
		Required: []string{"schema_version", "todo_id", "role", "status", "done", "text", "archive_state", "source_section"}}
}

// NativeContract returns the contract of Todos that were created in a store, not read from Markdown.
func NativeContract() Contract {
	c := LegacyContract()
	c.ReadRecord, c.Item = DomainReadRecord, ItemNative
	c.Fields = slices.DeleteFunc(c.Fields, isMarkdownOnly)
	c.Required = slices.DeleteFunc(c.Required, isMarkdownOnly)
	return c
}

// differingContractFields returns the fields in which a head's contract_fields differ from the nearest list of any LoopX
// release: first the missing fields, then the unknown ones. It returns nil for a released list, and "order" if
// only the order differs. readRecord is the read model's schema_version; any value but DomainReadRecord counts as
// ReadRecord.
func differingContractFields(declared []string, readRecord string) []string {
	var nearest []string
	for revision := newestRevision(); revision >= 0; revision-- {
		released := listFields(revision)
		if readRecord == DomainReadRecord {
			released = slices.DeleteFunc(released, isMarkdownOnly)
		}
		if slices.Equal(declared, released) {
			return nil
		}
		gap := append(without(released, declared), without(declared, released)...)
		if len(gap) == 0 {
			return []string{"order"}
		}
		if nearest == nil || len(gap) < len(nearest) {
			nearest = gap
		}
	}
	return nearest
}

// without returns the names in list that are not in drop, in their original order.
func without(list, drop []string) []string {
	var kept []string
	for _, name := range list {
		if !slices.Contains(drop, name) {
			kept = append(kept, name)
		}
	}
	return kept
}

func isMarkdownOnly(field string) bool { return field == "index" || field == "source_section" }

// RecordError reports a record in a head that breaks the contract.
type RecordError struct {
	// Reason is field_unknown, field_missing, records_mixed, record_schema_unknown,
	// todo_id_missing, todo_id_twice, todo_order, lease_without_todo, read_model_mismatch.
	Reason string
	TodoID string
	Field  string
}

// Error names record and field.
func (e *RecordError) Error() string {
	return "record " + e.TodoID + " field " + e.Field + ": " + e.Reason
}

// DeclaredFields returns the Todo fields that a head declares. A later LoopX may declare some that this program does
// not know.
func DeclaredFields(projection authority.Canonical) []string {
	return canonical.Texts(canonical.Member(canonical.Member(projection, "todo_read_model"), "contract_fields"))
}

// Check validates a head's records against the contract that it declares. Each field must be known or declared,
// and none may be missing. All Todos must be of one kind, ids must be unique and in code-point order, each lease must
// have its Todo, and the read model must match. It returns the first violation as a *RecordError.
func Check(projection authority.Canonical) error {
	h := Of(projection)
	contract := LegacyContract()
	if h.Native() {
		contract = NativeContract()
	}
	contract.Fields = append(contract.Fields, without(DeclaredFields(projection), LegacyContract().Fields)...)
	ids := map[string]bool{}
	before := ""
	for _, todo := range h.Todos {
		id := todo.TodoID
		switch {
		case id == "":
			return &RecordError{Reason: "todo_id_missing"}
		case ids[id]:
			return &RecordError{Reason: "todo_id_twice", TodoID: id}
		case canonical.CompareKeys(before, id) > 0:
			return &RecordError{Reason: "todo_order", TodoID: id}
		}
		ids[id], before = true, id
		if err := contract.checkTodo(todo); err != nil {
			return err
		}
	}
	for _, lease := range h.Leases {
		if !ids[lease.TodoID] {
			return &RecordError{Reason: "lease_without_todo", TodoID: lease.TodoID}
		}
	}
	if !h.Described() {
		return &RecordError{Reason: "read_model_mismatch", Field: "todo_read_model"}
	}
	return nil
}

func (c Contract) checkTodo(todo Record) error {
	m := canonical.MapOf(todo.Text)
	switch item := m.Text("schema_version"); {
	case item == ItemLegacy && c.Item == ItemNative, item == ItemNative && c.Item == ItemLegacy:
		return &RecordError{Reason: "records_mixed", TodoID: todo.TodoID, Field: "schema_version"}
	case item != c.Item:
		return &RecordError{Reason: "record_schema_unknown", TodoID: todo.TodoID, Field: "schema_version"}
	}
	for name := range canonical.Members(todo.Text) {
		if !slices.Contains(c.Fields, name) {
			return &RecordError{Reason: "field_unknown", TodoID: todo.TodoID, Field: name}
		}
	}
	for _, name := range c.Required {
		if Absent(m[name]) {
			return &RecordError{Reason: "field_missing", TodoID: todo.TodoID, Field: name}
		}
	}
	return nil
}

// Absent reports whether a record's field counts as omitted. LoopX omits null values and treats an empty list as
// absent.
func Absent(value []byte) bool {
	return len(value) == 0 || string(value) == "null" || string(value) == "[]"
}
