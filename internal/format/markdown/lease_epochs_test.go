package markdown_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// TestCountOn: whatever the files say of a Todo's leases, the next one has an epoch that no lease had before.
func TestCountOn(t *testing.T) {
	const todo = `{"archive_state":%q,"todo_id":"todo_a"}`
	at := func(archive string, leases ...string) authority.Canonical {
		return authority.Canonical(fmt.Sprintf(`{"leases":[%s],"todos":[`+todo+`]}`, strings.Join(leases, ","), archive))
	}
	lease := func(key, counts, status string) string {
		return `{"idempotency_key":"` + key + `",` + counts + `"status":"` + status + `","todo_id":"todo_a"` + `}`
	}
	store := at("active", strings.Replace(lease("k5", `"lease_epoch":5,`, "active"), `"}`, `","version":9}`, 1))
	for name, c := range map[string]struct {
		archive, files string
		epoch, version string
	}{
		"the file is gone":      {"active", "", "5", "9"},
		"the same":              {"active", `{"idempotency_key":"k5","lease_epoch":5,"status":"released","todo_id":"todo_a","version":9}`, "5", "9"},
		"renewed":               {"active", `{"idempotency_key":"k5","lease_epoch":5,"status":"released","todo_id":"todo_a","version":10}`, "5", "10"},
		"taken after it":        {"active", `{"idempotency_key":"k6","lease_epoch":6,"status":"released","todo_id":"todo_a","version":10}`, "6", "10"},
		"begun anew":            {"active", `{"idempotency_key":"n2","lease_epoch":2,"status":"released","todo_id":"todo_a","version":3}`, "7", "12"},
		"begun anew, as far":    {"active", `{"idempotency_key":"n5","lease_epoch":5,"status":"released","todo_id":"todo_a","version":5}`, "10", "14"},
		"as 0.5.1 writes it":    {"active", `{"idempotency_key":"n1","status":"released","todo_id":"todo_a","version":1}`, "6", "10"},
		"the Todo was archived": {"archive", "", "", ""},
	} {
		files := at(c.archive)
		if c.files != "" {
			files = at(c.archive, c.files)
		}
		want := ""
		if c.epoch != "" {
			want = `"lease_epoch":` + c.epoch + `,"status":"released","todo_id":"todo_a","version":` + c.version + `}]`
		}
		got := string(markdown.CountOn(files, store))
		if want == "" && got != string(files) || !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

// TestCountOnKeepsWhatFilesCannotHold: LoopX 2.1.1 keeps a Goal's acceptance criteria in its head. They are there again
// after a time in the files.
func TestCountOnKeepsWhatFilesCannotHold(t *testing.T) {
	const files, store = `{"handoff_mode":"hard_lease","leases":[],"todos":[]}`, `{"goal_acceptance":{"revision":1},"handoff_mode":"soft_claim","leases":[],"todos":[]}`
	const want = `{"goal_acceptance":{"revision":1},"handoff_mode":"hard_lease","leases":[],"todos":[]}`
	if got := string(markdown.CountOn(authority.Canonical(files), authority.Canonical(store))); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
