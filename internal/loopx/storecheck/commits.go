package storecheck

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// oddity is something that a careless codec changes or drops. comes and changes are members of an object.
type oddity struct{ name, comes, changes string }

func oddKey(name, key string) oddity {
	return oddity{name, `"` + key + `":{"n":1}`, `"` + key + `":{"n":2}`}
}

func oddValue(name, comes, changes string) oddity {
	return oddity{name, `"value":` + comes, `"value":` + changes}
}

// oddities can be held by every store.
var oddities = []oddity{
	oddKey("empty-key", ""),
	oddKey("proto-key", "__proto__"),
	oddKey("inherited-key", "constructor"),
	oddKey("key-like-a-path", "a.b/c~0"),
	{"integer-keys", `"10":1,"9":2`, `"10":1,"9":3,"09":4,"100":5`},
	{"keys-in-both-cases", `"B":1,"a":2`, `"B":1,"a":2,"A":3,"b":4`},
	{"keys-beyond-utf16-order", `"\uffff":1,"\ud83d\ude00":2`, `"\uffff":1,"\ud83d\ude00":3,"\ue000":4`},
	{"falsy-values", `"a":null,"b":false,"c":0,"d":""`, `"a":false,"b":0,"c":"","d":null`},
	{"empty-containers", `"a":{},"b":[],"c":[{},[],null],"d":{"n":1}`, `"a":[],"b":{},"c":[],"d":{}`},
	{"other-types", `"a":"7","b":{"n":1},"c":[1],"d":"007"`, `"a":7,"b":"text","c":{"0":1},"d":[7]`},
	oddValue("numbers", `[-1,0.1,1e21,1.5e-7,9007199254740991]`, `[-1,0.30000000000000004,1e20,5e-324,9007199254740990]`),
	oddValue("unicode-text", `"\u00e9 \ud83d\ude00 \u2028"`, `"e\u0301 \ud83d\ude00 \u2028"`),
	oddValue("escaped-text", `" \"'\\ \n\t%_ $& "`, `"\"'\\ \n\t%_ $&"`),
	oddValue("reordered-list", `[{"id":"b"},{"id":"a"},{"id":"c"}]`, `[{"id":"c"},{"id":"b","new":true}]`),
	{"repeated-items", `"a":[1,2,1],"b":[1,1,1]`, `"a":[1,2,1,2,1],"b":[1,1]`},
	oddValue("nested-lists", `[[[{"a":[[3,1,2]]}]]]`, `[[[{"a":[[3,2]]}]],[[]]]`),
	oddValue("long-text", `"`+strings.Repeat("long ", 220)+`a"`, `"`+strings.Repeat("long ", 220)+`b"`),
}

// localOddities cannot be held by PostgreSQL's jsonb.
var localOddities = []oddity{
	oddValue("nul-character", `"a\u0000b"`, `"a\u0000c"`),
	oddValue("lone-surrogate", `"\ud83d"`, `"\ud83e"`),
}

// oddCommits returns commits that each have one oddity, which their operation id names. Stores keep most states as
// changes to the one before, so each oddity comes, changes and goes, at the top of the state and below it.
func oddCommits(kind authority.Kind) []authority.Transaction {
	var all []authority.Transaction
	add := func(name string, change func(*authority.Transaction)) {
		t := plainCommit(name, trialState(`"nested":{}`))
		change(&t)
		all = append(all, t)
	}
	plain := func(*authority.Transaction) {}
	add("other-members", plain)
	add("same-state", plain)
	held := oddities
	if kind != authority.KindPostgreSQL {
		held = slices.Concat(oddities, localOddities)
	}
	for _, o := range held {
		add(o.name+"-comes", func(t *authority.Transaction) { putMembers(t, o.comes) })
		add(o.name+"-changes", func(t *authority.Transaction) { putMembers(t, o.changes) })
		add(o.name+"-goes", plain)
	}
	add("no-events", func(t *authority.Transaction) { t.Events = canonical.List() })
	add("no-receipts", func(t *authority.Transaction) { t.Receipts = canonical.List() })
	add("twelve-events-and-receipts", func(t *authority.Transaction) { // an index that is sorted as text puts 10 before 2
		t.Events, t.Receipts = trialList("event", "twelve", 12), trialList("receipt", "twelve", 12)
	})
	add("repeated-events-and-receipts", func(t *authority.Transaction) {
		t.Events = mustCanonical(`[{"n":1},{"n":2},{"n":1}]`)
		t.Receipts = t.Events
	})
	long := "long-id-" + strings.Repeat("x", 200)
	for _, name := range []string{"id-in-either-case", "ID-IN-EITHER-CASE", "id-with-'_é %", long, long + "x"} {
		add(name, plain)
	}
	// It is last, because LoopX rewrites a journal with every later commit.
	add("large-state", func(t *authority.Transaction) {
		t.Projection = trialState(`"large":"` + strings.Repeat("large", 14<<10) + `"`)
	})
	return all
}

func putMembers(t *authority.Transaction, members string) {
	t.Projection = trialState(members + `,"nested":{` + members + `}`)
	t.Events = mustCanonical(`[{` + members + `}]`)
	t.Receipts = t.Events
}

// syntheticCommit is the nth plain commit to a store, counted from 1, with the given state or else a generated one.
// Its parts have the texts event-N, receipt-N and state-N, by which damage finds them.
func syntheticCommit(n int, state authority.Canonical) authority.Transaction {
	if state == nil {
		state = trialState(fmt.Sprintf(`"mark":"state-%d"`, n))
	}
	return plainCommit(strconv.Itoa(n), state)
}

func plainCommit(name string, state authority.Canonical) authority.Transaction {
	return authority.Transaction{OperationID: trialGoal + "-" + name, Events: trialList("event", name, 2), Receipts: trialList("receipt", name, 2), Projection: state}
}

func trialState(members string) authority.Canonical {
	return mustCanonical(`{"goal_id":"` + trialGoal + `",` + members + `}`)
}

// trialList returns events or receipts, in an order that sorting would change.
func trialList(kind, name string, length int) authority.Canonical {
	items := make([]string, length)
	for i := range items {
		items[i] = fmt.Sprintf(`{"mark":%s,"rank":%d}`, idJSON(kind+"-"+name), length-i)
	}
	return mustCanonical("[" + strings.Join(items, ",") + "]")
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
