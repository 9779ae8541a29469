// Package head is the newest state of a Goal as LoopX's stores hold it (docs/formats.md):
// its Todos, its leases, and the read model, which says what a Todo may have and which
// Todos there are. Here it is taken apart, judged and made, for all who work on heads.
//
// The heads of LoopX's reference implementation have another shape; package coordination
// knows both.
package head

import (
	"bytes"
	"maps"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// Schema is the schema_version of a head.
const Schema = "loopx_coordination_runtime_shadow_projection_v0"

// Record is a Todo or a lease, with the id of its Todo.
type Record struct {
	TodoID string // "" when the record has none
	Text   authority.Canonical
}

// Records are the Todos or the leases of a head. Their order is that of their Todo ids by
// code point; heads in another order can be read too.
type Records []Record

// RecordsOf takes a list of records apart.
func RecordsOf(list authority.Canonical) Records {
	var all Records
	for element := range canonical.Elements(list) {
		all = append(all, Record{canonical.Text(canonical.Member(element, "todo_id")), element})
	}
	return all
}

// Of is the record of a Todo taken apart, empty when there is none.
func (all Records) Of(id string) canonical.Map { return canonical.MapOf(all.Text(id)) }

// Text is the record of a Todo, nil when there is none.
func (all Records) Text(id string) []byte {
	if at, found := all.find(id); found {
		return all[at].Text
	}
	return nil
}

// Put replaces the record of a Todo, or brings it in at its place.
func (all *Records) Put(id string, text []byte) {
	at, found := all.find(id)
	if !found {
		*all = slices.Insert(*all, at, Record{TodoID: id})
	}
	(*all)[at].Text = text
}

func (all Records) find(id string) (at int, found bool) {
	at, found = slices.BinarySearchFunc(all, id, func(r Record, id string) int { return canonical.CompareKeys(r.TodoID, id) })
	if !found { // or it stands out of order
		if i := slices.IndexFunc(all, func(r Record) bool { return r.TodoID == id }); i >= 0 {
			return i, true
		}
	}
	return at, found
}

// InOrder reports whether every record has an id, none has that of another, and they
// stand in order.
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

// Head is a head taken apart. Whoever changes it sets Members, or puts records.
type Head struct {
	Members       canonical.Map // of Todos and leases only what stood there before
	Todos, Leases Records
}

// Of takes a head apart.
func Of(projection authority.Canonical) Head {
	m := canonical.MapOf(projection)
	return Head{m, RecordsOf(m["todos"]), RecordsOf(m["leases"])}
}

// Spell puts the head together again, its read model brought up to its Todos. What was not
// changed keeps its bytes.
func (h Head) Spell() authority.Canonical {
	m := maps.Clone(h.Members)
	m["todos"], m["leases"] = h.Todos.encode(), h.Leases.encode()
	if model := canonical.MapOf(m["todo_read_model"]); len(model) > 0 {
		maps.Copy(model, readModelFields(m["todos"]))
		m["todo_read_model"] = model.Spell()
	}
	return m.Spell()
}

// New makes a head in the shape that LoopX's import gives it, from a canonical list of
// records that came out of Markdown and one of leases, both in order.
func New(goal, mode string, todos, leases authority.Canonical) authority.Canonical {
	contract := LegacyContract()
	model := readModelFields(todos)
	model.SetText("schema_version", contract.ReadRecord)
	model["contract_fields"] = canonical.ListOfTexts(contract.Fields)
	m := canonical.Map{"partitions": []byte(`{"leases":null,"todos":null}`),
		"todos": todos, "leases": leases, "todo_read_model": model.Spell()}
	m.SetText("schema_version", Schema)
	m.SetText("source_authority", "legacy_markdown_and_task_lease")
	m.SetText("goal_id", goal)
	m.SetText("handoff_mode", mode)
	return m.Spell()
}

// readModelFields are the members of a read model that follow from the Todos beside it.
func readModelFields(todos authority.Canonical) canonical.Map {
	count := int64(0)
	for range canonical.Elements(todos) {
		count++
	}
	return canonical.Map{"records_sha256": []byte(`"` + authority.DigestOf(todos).String() + `"`),
		"todo_count": strconv.AppendInt(nil, count, 10)}
}

// Described reports whether the head came with a read model that is that of its Todos.
func (h Head) Described() bool {
	model := canonical.MapOf(h.Members["todo_read_model"])
	for key, value := range readModelFields(h.Members["todos"]) {
		if !bytes.Equal(model[key], value) {
			return false
		}
	}
	return true
}

// ModelFault names the member of todo_read_model that differs from the Todos beside it,
// "" when none does. LoopX's stores never look, so what is missing is no fault there.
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

// Native reports whether the records of the head were born in a store, not in Markdown.
func (h Head) Native() bool {
	return canonical.Text(canonical.Member(h.Members["todo_read_model"], "schema_version")) == DomainReadRecord
}
