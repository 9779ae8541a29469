// Package head parses, validates and builds a Goal's head: its newest state. A head has the Todos, the leases and the
// read model: the allowed Todo fields, and the count and digest of the Todos (docs/formats.md).
//
// released_fields.go lists the known Todo fields, and those that an import declares.
//
// Heads of LoopX's reference implementation have a different shape; package coordination handles both.
package head

import (
	"bytes"
	"maps"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Schema is the schema_version of a head.
const Schema = "loopx_coordination_runtime_shadow_projection_v0"

// Record is a Todo or a lease, with the id of its Todo.
type Record struct {
	TodoID string // "" when the record has none
	Text   authority.Canonical
}

// Records is the list of a head's Todos or leases, normally sorted by Todo id in code-point order. Unsorted lists
// can be read too.
type Records []Record

// RecordsOf splits a JSON array into records.
func RecordsOf(list authority.Canonical) Records {
	var all Records
	for element := range canonical.Elements(list) {
		all = append(all, Record{canonical.Text(canonical.Member(element, "todo_id")), element})
	}
	return all
}

// Of returns the fields of the record with this Todo id, or an empty Map.
func (all Records) Of(id string) canonical.Map { return canonical.MapOf(all.Text(id)) }

// Text returns the JSON of the record with this Todo id, or nil.
func (all Records) Text(id string) []byte {
	if at, found := all.find(id); found {
		return all[at].Text
	}
	return nil
}

// Put replaces the record with this Todo id, or inserts it in sorted order.
func (all *Records) Put(id string, text []byte) {
	at, found := all.find(id)
	if !found {
		*all = slices.Insert(*all, at, Record{TodoID: id})
	}
	(*all)[at].Text = text
}

func (all Records) find(id string) (at int, found bool) {
	at, found = slices.BinarySearchFunc(all, id, func(r Record, id string) int { return canonical.CompareKeys(r.TodoID, id) })
	if !found { // the list may be unsorted
		if i := slices.IndexFunc(all, func(r Record) bool { return r.TodoID == id }); i >= 0 {
			return i, true
		}
	}
	return at, found
}

// InOrder reports whether all records have ids, and the ids are unique and sorted.
func (all Records) InOrder() bool {
	before := ""
	for _, r := range all {
		if canonical.CompareKeys(before, r.TodoID) >= 0 {
			return false
		}
		before = r.TodoID
	}
	return true
}

func (all Records) encode() []byte {
	texts := make([][]byte, len(all))
	for i, r := range all {
		texts[i] = r.Text
	}
	return canonical.List(texts...)
}

// Head is a parsed head. To change it, set entries of Members or Put records, then call Spell.
type Head struct {
	Members       canonical.Map // top-level members; "todos" and "leases" keep their original values
	Todos, Leases Records
}

// Of parses a head.
func Of(projection authority.Canonical) Head {
	m := canonical.MapOf(projection)
	return Head{m, RecordsOf(m["todos"]), RecordsOf(m["leases"])}
}

// Spell encodes the head as canonical JSON, and updates its read model to match its Todos. Unchanged values keep
// their bytes.
func (h Head) Spell() authority.Canonical {
	m := maps.Clone(h.Members)
	m["todos"], m["leases"] = h.Todos.encode(), h.Leases.encode()
	if model := canonical.MapOf(m["todo_read_model"]); len(model) > 0 {
		maps.Copy(model, readModelFields(m["todos"]))
		m["todo_read_model"] = model.Spell()
	}
	return m.Spell()
}

// New builds a head in the form of LoopX's own import. todos (read from Markdown) and leases are canonical arrays,
// both sorted by Todo id. It declares the Todo fields of LoopX 2.1.1, and a later list only if a Todo needs it.
func New(goal, mode string, todos, leases authority.Canonical) authority.Canonical {
	model := readModelFields(todos)
	model.SetText("schema_version", ReadRecord)
	model["contract_fields"] = declareFields(todos, importRevision)
	m := canonical.Map{"partitions": []byte(`{"leases":null,"todos":null}`),
		"todos": todos, "leases": leases, "todo_read_model": model.Spell()}
	m.SetText("schema_version", Schema)
	m.SetText("source_authority", "legacy_markdown_and_task_lease")
	m.SetText("goal_id", goal)
	m.SetText("handoff_mode", mode)
	return m.Spell()
}

// readModelFields computes the members of the read model that depend on the Todos: their digest and their count.
func readModelFields(todos authority.Canonical) canonical.Map {
	count := int64(0)
	for range canonical.Elements(todos) {
		count++
	}
	return canonical.Map{"records_sha256": []byte(`"` + authority.DigestOf(todos).String() + `"`),
		"todo_count": strconv.AppendInt(nil, count, 10)}
}

// Described reports whether the head's read model matched its Todos when the head was parsed.
func (h Head) Described() bool {
	model := canonical.MapOf(h.Members["todo_read_model"])
	for key, value := range readModelFields(h.Members["todos"]) {
		if !bytes.Equal(model[key], value) {
			return false
		}
	}
	return true
}

// ModelFault returns the name of the member of todo_read_model that does not match the Todos, or "" if all match.
// LoopX's stores do not check the read model, so a missing member is not a fault.
func ModelFault(projection authority.Canonical) string {
	m := canonical.MapOf(projection)
	if canonical.Kind(m["todo_read_model"]) != canonical.Object || canonical.Kind(m["todos"]) != canonical.Array {
		return ""
	}
	right := readModelFields(m["todos"])
	for key, value := range canonical.Members(m["todo_read_model"]) {
		if want, follows := right[key]; follows && !bytes.Equal(want, value) {
			return key
		}
	}
	return ""
}

// Native reports whether the head's Todos were created in a store, not read from Markdown.
func (h Head) Native() bool {
	return canonical.Text(canonical.Member(h.Members["todo_read_model"], "schema_version")) == DomainReadRecord
}
