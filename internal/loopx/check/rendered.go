package check

import (
	"reflect"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority/head"
)

// The exceptions that apply only to FromRendered.
const (
	exceptRowIndex  = "a rendered Todo's index: it is the row's position, and a store keeps an old one or none"
	exceptStoreOnly = "fields that LoopX reads only from a store, such as created_by"
	exceptNull      = "fields that are null or an empty list in a store: a row omits them"
)

// storeOnlyFields have no place in a row. LoopX 1.2 and 1.3 do not read last_actor_agent_id from one.
var storeOnlyFields = []string{"created_by", "last_actor_agent_id", "completion_result", "handoff_note"}

// reasonRenderedFieldMayDiffer is the reason why a field may differ between a rendered Todo and the stored one, or "".
// The order of a list is compared even though the indexes are not.
func (c *comparer) reasonRenderedFieldMayDiffer(name string, rendered, stored map[string]any) string {
	_, isRendered := rendered[name]
	switch {
	case c.across != FromRendered || todoID(rendered) == "":
		return ""
	case isRendered && reflect.DeepEqual(rendered[name], stored[name]):
		return ""
	case name == "index":
		return exceptRowIndex
	case !isRendered && head.Absent(encode(stored[name])):
		return exceptNull
	case !isRendered && slices.Contains(storeOnlyFields, name):
		return exceptStoreOnly
	case name == "completion_validation_revision", name == "completion_validation_revision_history":
		return exceptStoreOnly // every row has the first revision
	}
	return ""
}
