package check

import (
	"reflect"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority/head"
)

// The exceptions that apply only to FromRendered.
const (
	exceptRowIndex       = "a rendered Todo's index: it is the row's position, and a store keeps an old one or none"
	exceptStoreOnly      = "fields that LoopX reads only from a store, such as created_by"
	exceptNull           = "fields that are null or an empty list in a store: a row omits them"
	exceptUnhealthyStore = "health and turns: LoopX finds the Goal unhealthy only in a store"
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

// dropHealthOfUnhealthyStore drops the differences of a Goal that fails LoopX's health check, while its rendered files
// pass. Only in a store does that check cover archived Todos, and no move causes the fault. Counts are still compared.
func (c *Comparison) dropHealthOfUnhealthyStore(reader Reader, rendered, stored answer) {
	isAboutHealth := reader == Status || reader == Quota
	if !isAboutHealth || rendered.valueAt("ok") != true || stored.valueAt("ok") != false || stored.isError() {
		return
	}
	c.Differences = slices.DeleteFunc(c.Differences, func(d Difference) bool {
		return !strings.HasSuffix(d.Field, "_count")
	})
	c.noteException(exceptUnhealthyStore)
}
