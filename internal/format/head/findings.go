package head

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Finding is a problem that blocks moving a head to another store.
type Finding struct {
	Code       string // a stable identifier
	Record     string // the Todo id or the value concerned
	Detail     string // an explanation for people, without Todo text
	Acceptable bool   // the operator may accept it and proceed
}

// Findings returns the head's violations of the record contract. Active leases are not violations; see OpenWork.
func Findings(projection authority.Canonical, goal string) []Finding {
	h := Of(projection)
	var found []Finding
	add := func(code, record, detail string) {
		found = append(found, Finding{Code: code, Record: record, Detail: detail})
	}
	if named := h.Members.Text("goal_id"); named != goal {
		add("head_of_another_goal", named, "the head names another goal")
	}
	if h.Members["store_binding"] != nil {
		add("store_binding", h.Members.Text("store_binding"), "a head of this shape is bound to no store; nothing here can rebind it")
	}
	ids := map[string]bool{}
	for i, todo := range h.Todos {
		switch {
		case todo.TodoID == "":
			add("todo_without_id", fmt.Sprintf("todos[%d]", i), "a Todo has no id")
		case ids[todo.TodoID]:
			add("todo_id_twice", todo.TodoID, "two Todos have one id")
		}
		ids[todo.TodoID] = true
	}
	for _, lease := range h.Leases {
		if !ids[lease.TodoID] {
			add("lease_without_todo", lease.TodoID, "a lease names a Todo that is not there")
		}
	}
	return append(found, h.contractFindings()...)
}

// OpenWork returns a finding for each lease that is marked active. Such leases block a move only if they cannot be
// moved with the head.
func OpenWork(projection authority.Canonical, now time.Time) []Finding {
	var found []Finding
	for _, lease := range Of(projection).Leases {
		found = append(found, lease.activeLeaseFindings(now)...)
	}
	return found
}

// activeLeaseFindings returns a finding if the lease is marked active. The finding is acceptable if the lease has
// expired, because LoopX never updates the status on expiry.
func (lease Record) activeLeaseFindings(now time.Time) []Finding {
	m := canonical.MapOf(lease.Text)
	if m.Text("status") != "active" {
		return nil
	}
	expires, err := time.Parse(time.RFC3339, m.Text("expires_at"))
	if err == nil && !expires.After(now) {
		return []Finding{{"lease_expired_still_active", lease.TodoID, "the lease has expired and is still marked active", true}}
	}
	return []Finding{{"lease_active", lease.TodoID, HeldBy(m.Text("owner"), expires), false}}
}

// HeldBy returns a sentence that says who holds a lease and until when. until is zero if the expiry is unreadable.
func HeldBy(owner string, until time.Time) string {
	holder := cmp.Or(owner, "an agent without a name")
	if until.IsZero() {
		return holder + " holds it, and it does not say until when; release or complete it first"
	}
	return holder + " holds it until " + until.UTC().Format(time.RFC3339) + "; release or complete it first"
}

// contractFindings reports a head whose declared field list is not that of a LoopX release, and names the fields that
// differ. A later release may have added fields, which the stores preserve.
func (h Head) contractFindings() []Finding {
	if h.Members["todo_read_model"] == nil {
		return []Finding{{Code: "read_model_missing", Record: "todo_read_model", Detail: "the head declares no record contract"}}
	}
	model := canonical.MapOf(h.Members["todo_read_model"])
	declared, schema := canonical.Texts(model["contract_fields"]), model.Text("schema_version")
	added := without(declared, LegacyContract().Fields)
	if len(differingContractFields(without(declared, added), schema)) == 0 {
		return nil
	}
	gap := differingContractFields(declared, schema)
	return []Finding{{Code: "contract_unknown", Record: strings.Join(gap, ","),
		Detail: "contract_fields is no list that LoopX released; these are missing or unknown"}}
}

// FieldManifest returns the digest of the field list that a head declares, or zero if it declares none.
func FieldManifest(projection authority.Canonical) authority.Digest {
	fields := canonical.Member(canonical.Member(projection, "todo_read_model"), "contract_fields")
	if fields == nil {
		return authority.Digest{}
	}
	return authority.DigestOf(fields)
}
