package head

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// WithOldestContract returns a head made by [New] with the shortest released
// field list that covers its Todos. A LoopX release refuses a list longer than
// its own, and every later release accepts the shorter ones.
func WithOldestContract(projection authority.Canonical) authority.Canonical {
	m := canonical.MapOf(projection)
	model := canonical.MapOf(m["todo_read_model"])
	model["contract_fields"] = declareFields(m["todos"], 0)
	m["todo_read_model"] = model.Spell()
	return m.Spell()
}
