package rehearsal

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/store/filestore"
)

func TestWorkloadV1Runs(t *testing.T) {
	w, err := ReadWorkload(strings.NewReader(`{"schema_version":"loopx_migrate_workload_v1","name":"turns","begins_at":"2026-11-03T09:00:00Z"}
{"operation_id":"w-1","op":"add","todo_id":"todo_w_1","text":"Check the trolley","role":"agent"}
{"operation_id":"w-2","op":"lease_acquire","todo_id":"todo_w_1","agent":"south","idempotency_key":"k1","ttl_seconds":600}
{"operation_id":"w-3","op":"claim","todo_id":"todo_w_1","agent":"south"}
{"operation_id":"w-4","op":"note","todo_id":"todo_w_1","text":"oiled"}
{"operation_id":"w-5","op":"lease_renew","todo_id":"todo_w_1","agent":"south","idempotency_key":"k1","ttl_seconds":10}
{"operation_id":"w-6","op":"lease_acquire","todo_id":"todo_w_1","agent":"north","idempotency_key":"k2","ttl_seconds":600}
{"operation_id":"w-7","op":"lease_release","todo_id":"todo_w_1","agent":"north","idempotency_key":"k2"}
{"operation_id":"w-8","op":"lease_acquire","todo_id":"todo_w_1","agent":"south","idempotency_key":"k3","ttl_seconds":600}
{"operation_id":"w-9","op":"complete","todo_id":"todo_w_1","agent":"south","idempotency_key":"k3"}
{"operation_id":"w-10","op":"archive","todo_id":"todo_w_1"}
{"operation_id":"w-11","op":"todo_put","record":{"todo_id":"todo_w_2","text":"Recorded"}}
{"operation_id":"w-12","op":"lease_put","record":{"todo_id":"todo_w_2","owner":"north"}}
`))
	if err != nil {
		t.Fatal(err)
	}
	store, err := filestore.Open(filestore.Options{Dir: fixture.ShortCopy(t, "goal-file-v1") + "/runtime/authority/file-v0", GoalID: "harbour-crane"})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	done, err := (&workloadRunner{store: store, clock: time.Now}).runAll(t.Context(), w)
	want := slices.Repeat([]string{"applied"}, 12)
	want[2] = "unchanged" // the lease brought the claim
	if err != nil || !slices.Equal(done.answers, want) {
		t.Fatalf("answers %q, %v", done.answers, err)
	}
	now, err := store.Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	state := head.Of(now.Projection)
	first := state.Todos.Of("todo_w_1")
	got := []string{first.Text("note"), first.Text("status"), first.Text("archive_state"), state.Todos.Of("todo_w_2").Text("text"), state.Leases.Of("todo_w_2").Text("owner")}
	if !slices.Equal(got, []string{"oiled", "done", "archive", "Recorded", "north"}) {
		t.Errorf("the head has %q", got)
	}
}
