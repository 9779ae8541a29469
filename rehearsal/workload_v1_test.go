package rehearsal

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

const version1Workload = `{"schema_version":"loopx_migrate_workload_v1","name":"turns","begins_at":"2026-11-03T09:00:00Z"}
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
`

func TestVersion1WorkloadStillRuns(t *testing.T) {
	workload, err := ReadWorkload(strings.NewReader(version1Workload))
	require.NoError(t, err)
	store, err := filestore.Open(filestore.Options{
		Dir:    fixture.ShortCopy(t, "goal-file-v1") + "/runtime/authority/file-v0",
		GoalID: "harbour-crane",
	})
	require.NoError(t, err)
	defer store.Close()
	runner := &workloadRunner{store: store, clock: time.Now}

	result, err := runner.runAll(t.Context(), workload)

	require.NoError(t, err)
	want := slices.Repeat([]string{"applied"}, 12)
	want[2] = "unchanged" // acquiring the lease has already claimed the Todo
	require.Equal(t, want, result.answers, "wrong answers")

	loaded, err := store.Load(t.Context())
	require.NoError(t, err)
	state := head.Of(loaded.Projection)
	todo := state.Todos.Of("todo_w_1")
	assert.Equal(t, "oiled", todo.Text("note"), "the note was not stored")
	assert.Equal(t, "done", todo.Text("status"), "the Todo was not completed")
	assert.Equal(t, "archive", todo.Text("archive_state"), "the Todo was not archived")
	assert.Equal(t, "Recorded", state.Todos.Of("todo_w_2").Text("text"), "todo_put had no effect")
	assert.Equal(t, "north", state.Leases.Of("todo_w_2").Text("owner"), "lease_put had no effect")
}
