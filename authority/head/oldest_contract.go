package head

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// WithOldestContract returns a head made by [New] with the shortest released
// field list that covers its Todos. A LoopX release refuses a list longer than
// its own, and every later release accepts the shorter ones.
func WithOldestContract(projection authority.Canonical) authority.Canonical {
	h := Of(projection)
	used := map[string]bool{}
	for _, todo := range h.Todos {
		for name := range canonical.Members(todo.Text) {
			used[name] = true
		}
	}
	for _, later := range [][]string{fieldsSinceValidation, fieldsSinceResult, fieldsSinceReceipt} {
		if slices.ContainsFunc(later, func(name string) bool { return used[name] }) {
			continue
		}
		model := canonical.MapOf(h.Members["todo_read_model"])
		model["contract_fields"] = canonical.ListOfTexts(without(contractFields, later))
		h.Members["todo_read_model"] = model.Spell()
		return h.Members.Spell()
	}
	return projection
}
