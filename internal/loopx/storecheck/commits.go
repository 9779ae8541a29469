package storecheck

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// edgeCaseValues has values that a careless codec changes or drops. All three stores can hold them.
const edgeCaseValues = `{"empty":[{},[],""],"falsy":[null,false,0],"nothing":null,"numbers":[-1,0.1,1e21,1.5e-7,9007199254740991],"digits":"007",` +
	`"text":" \u00e9 e\u0301 \ud83d\ude00 \u2028 \"'\\ \n\t%_ ","keys":{"10":1,"9":2,"B":3,"a":4,"\uffff":5,"\ud83d\ude00":6,"a.b/c":7,"":8},"deep":[[[{"a":[[3,1,2,1]]}]]]}`

// syntheticStates are committed in order to the trial Goal's store. They add, change, reorder and remove members.
var syntheticStates = []string{
	`"value":` + edgeCaseValues,
	`"list":[{"id":"b"},{"id":"a"},{"id":"c"}],"nested":{"kept":1,"removed":2},"value":null`,
	`"list":[{"id":"c"},{"id":"b","new":true}],"nested":{"kept":1}`,
	`"list":[{"id":"c"},{"id":"b","new":true}],"nested":{"kept":1}`,
	`"list":[],"nested":"now a text","long":"` + strings.Repeat("long ", 14<<10) + `"`,
	`"list":{}`,
}

// listLengths are the numbers of events and of receipts in successive commits. Lists of 11 or more expose indexes
// that are sorted as text.
var listLengths = [][2]int{{2, 2}, {12, 12}, {0, 1}, {1, 0}, {0, 0}, {3, 3}, {1, 1}}

// syntheticCommit is the nth commit of a trial, counted from 0, with the given state or else a generated one.
func syntheticCommit(n int, goal string, state authority.Canonical) authority.Transaction {
	if state == nil {
		members := fmt.Sprintf(`"commit":%d`, n)
		if n < len(syntheticStates) {
			members = syntheticStates[n]
		}
		state = mustCanonical(fmt.Sprintf(`{"goal_id":%s,%s}`, idJSON(goal), members))
	}
	list := func(kind string, length int) authority.Canonical {
		items := make([]string, length)
		for i := range items {
			items[i] = fmt.Sprintf(`{"kind":%q,"commit":%d,"rank":%d}`, kind, n, length-i)
		}
		if length == 3 { // with a repeated item
			items[1], items[2] = fmt.Sprintf(`{"kind":%q,"value":%s}`, kind, edgeCaseValues), items[0]
		}
		return mustCanonical("[" + strings.Join(items, ",") + "]")
	}
	lengths := listLengths[n%len(listLengths)]
	// The ids come in pairs that differ only in case, or in the last of many characters.
	id := fmt.Sprintf("loopx-migrate-trial-%d-%c", n/2, "aA"[n%2])
	if n/2 == 2 {
		id = "loopx-migrate-trial-'_é " + strings.Repeat("x", 200+n%2)
	}
	return authority.Transaction{OperationID: id, Events: list("trial_event", lengths[0]), Receipts: list("trial_receipt", lengths[1]), Projection: state}
}

func mustCanonical(value string) authority.Canonical {
	text, err := canonical.Append(nil, []byte(value))
	if err != nil {
		panic(err) // the values are this package's own
	}
	return text
}

// request is the argument of commitAuthority.
type request map[string]json.RawMessage

func requestFor(t authority.Transaction, expected authority.Revision) request {
	r := request{"expected_provider_revision": null, "operation_id": idJSON(t.OperationID),
		"events": json.RawMessage(t.Events), "next_projection": json.RawMessage(t.Projection), "receipts": json.RawMessage(t.Receipts)}
	if expected != "" {
		r["expected_provider_revision"] = idJSON(string(expected))
	}
	return r
}
