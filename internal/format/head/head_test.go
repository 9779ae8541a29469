package head

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
)

// spelled is a head as LoopX prints one, its read model worked out by other means.
func spelled(t *testing.T, leases string, todos ...string) string {
	t.Helper()
	fields, err := os.ReadFile("../../../testdata/fixtures/legacy/contract_fields.json") // as LoopX declares them
	if err != nil {
		t.Fatal(err)
	}
	list := "[" + strings.Join(todos, ",") + "]"
	sum := sha256.Sum256([]byte(list))
	declared := strings.Join(strings.Fields(string(fields)), "")
	return `{"9":1,"10":2,"goal_id":"g","handoff_mode":"hard_lease","leases":` + leases + `,"todo_read_model":{"contract_fields":` +
		declared + `,"records_sha256":"` + hex.EncodeToString(sum[:]) + `","schema_version":"loopx_todo_canonical_read_record_v0","todo_count":` +
		strconv.Itoa(len(todos)) + `},"todos":` + list + `}`
}

const a, b, c = `{"todo_id":"todo_a"}`, `{"note":"x","todo_id":"todo_b"}`, `{"todo_id":"todo_c"}`

func TestChangedHeads(t *testing.T) {
	for name, try := range map[string]struct{ before, after []string }{
		"a Todo comes in at its place":   {[]string{a, c}, []string{a, b, c}},
		"a Todo is replaced":             {[]string{a, `{"note":"old","todo_id":"todo_b"}`}, []string{a, b}},
		"a list out of order is kept so": {[]string{c, `{"todo_id":"todo_b"}`, a}, []string{c, b, a}},
		"a first Todo":                   {nil, []string{b}},
	} {
		h := Of(authority.Canonical(spelled(t, "[]", try.before...)))
		h.Todos.Put("todo_b", []byte(b))
		if got, want := string(h.Spell()), spelled(t, "[]", try.after...); got != want {
			t.Errorf("%s:\n%s\nwant\n%s", name, got, want)
		}
		if string(h.Todos.Text("todo_b")) != b || h.Todos.Text("todo_x") != nil {
			t.Errorf("%s: %s", name, h.Todos.Text("todo_b"))
		}
	}
}

// TestOpenWork says who has to be waited for, and until when.
func TestOpenWork(t *testing.T) {
	now := time.Date(2026, 11, 3, 9, 0, 0, 0, time.UTC)
	for name, try := range map[string]struct {
		lease string
		want  []Finding
	}{
		"released": {`"expires_at":"2026-11-03T09:00:01Z","owner":"north","status":"released"`, nil},
		"that runs": {`"expires_at":"2026-11-03T10:00:01+01:00","owner":"north","status":"active"`,
			[]Finding{{"lease_active", "todo_a", "north holds it until 2026-11-03T09:00:01Z; release or complete it first", false}}},
		"that ran out": {`"expires_at":"2026-11-03T09:00:00Z","owner":"north","status":"active"`,
			[]Finding{{"lease_expired_still_active", "todo_a", "the lease has expired and is still marked active", true}}},
		"without an end": {`"expires_at":"","owner":"north","status":"active"`,
			[]Finding{{"lease_active", "todo_a", "north holds it, and it does not say until when; release or complete it first", false}}},
	} {
		head := spelled(t, `[{`+try.lease+`,"todo_id":"todo_a"}]`, a)
		if got := OpenWork(authority.Canonical(head), now); !slices.Equal(got, try.want) {
			t.Errorf("a lease %s: %+v, want %+v", name, got, try.want)
		}
	}
}

// TestFindings: the words are those that an operator accepts by name, so they never change.
func TestFindings(t *testing.T) {
	lease := func(id, expires string) string {
		return `[{"expires_at":"` + expires + `","status":"active","todo_id":"` + id + `"}]`
	}
	good := spelled(t, "[]", a, b)
	for name, try := range map[string]struct {
		head string
		want []string
	}{
		"nothing":             {good, nil},
		"another Goal":        {strings.Replace(good, `"g"`, `"h"`, 1), []string{"head_of_another_goal h"}},
		"soft mode":           {strings.Replace(good, "hard_lease", "soft_claim", 1), nil},
		"bound":               {strings.Replace(good, `"todo_read`, `"store_binding":"file:1","todo_read`, 1), []string{"store_binding file:1"}},
		"a Todo twice":        {spelled(t, "[]", a, a), []string{"todo_id_twice todo_a"}},
		"a Todo without id":   {spelled(t, "[]", a, `{}`), []string{"todo_without_id todos[1]"}},
		"a lease that runs":   {spelled(t, lease("todo_a", "2026-11-03T09:00:01Z"), a), nil},
		"a lease of no Todo":  {spelled(t, lease("todo_x", ""), a), []string{"lease_without_todo todo_x"}},
		"no read model":       {strings.Replace(good, "todo_read_model", "todo_other_model", 1), []string{"read_model_missing todo_read_model"}},
		"a later field":       {strings.Replace(good, `"note",`, `"note","mood",`, 1), nil},
		"an unknown contract": {strings.Replace(good, `"note",`, `"mood",`, 1), []string{"contract_unknown note,mood"}},
	} {
		var got []string
		for _, f := range Findings(authority.Canonical(try.head), "g") {
			got = append(got, f.Code+" "+f.Record+map[bool]string{true: " acceptable"}[f.Acceptable])
		}
		if !slices.Equal(got, try.want) {
			t.Errorf("%s: %q, want %q", name, got, try.want)
		}
	}
}

func TestCheckAdmitsAnUnknownFieldOnlyIfTheHeadDeclaresIt(t *testing.T) {
	undeclared := spelled(t, "[]", `{"archive_state":"active","done":false,"mood":"fine","role":"agent",`+
		`"schema_version":"todo_item_v0","source_section":"Agent Todo","status":"open","text":"x","todo_id":"todo_a"}`)
	declared := strings.Replace(undeclared, `"note",`, `"note","mood",`, 1)

	assert.NoError(t, Check(authority.Canonical(declared)))
	assert.ErrorContains(t, Check(authority.Canonical(undeclared)), "field mood: field_unknown")
}

func TestReadModelsThatDiffer(t *testing.T) {
	good := spelled(t, "[]", a, b)
	for name, try := range map[string]struct {
		head, fault string
		described   bool
	}{
		"as it should be": {good, "", true},
		"another digest":  {strings.Replace(good, `records_sha256":"`, `records_sha256":"0`, 1), "records_sha256", false},
		"another count":   {strings.Replace(good, `todo_count":2`, `todo_count":3`, 1), "todo_count", false},
		"no count":        {strings.Replace(good, `,"todo_count":2`, ``, 1), "", false},
		"no model":        {strings.Replace(good, "todo_read_model", "todo_other_model", 1), "", false},
		"no list":         {`{"todo_read_model":{"todo_count":7}}`, "", false},
	} {
		if got := ModelFault(authority.Canonical(try.head)); got != try.fault {
			t.Errorf("%s: fault %q, want %q", name, got, try.fault)
		}
		if got := Of(authority.Canonical(try.head)).Described(); got != try.described {
			t.Errorf("%s: described %v", name, got)
		}
	}
}
