//go:build unix

package gateway

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func (r *serviceRig) installLoopX(release string) {
	_ = os.Remove(r.loopx) // it may not exist
	require.NoError(r.T, fixture.WriteExecutable(r.loopx, []byte("#!/bin/sh\necho loopx "+release+"\n"), 0o700))
}

// commitDeclaring sends the commit after a cursor, with a state that declares these Todo fields.
func (r *serviceRig) commitDeclaring(after int, declared ...string) fields {
	r.Helper()
	cursor, state := strconv.Itoa(after), nextStateFields(fields{}, lease("ana", 3, 6))
	state["next_projection"].(fields)["todo_read_model"] = fields{"contract_fields": declared}
	return r.ask("commit", state,
		fields{"operation_id": "after-" + cursor, "expected_provider_revision": sqliteIdentity + ":" + cursor})
}

// LoopX 1.3.0 added completion_receipt_id.
func TestServiceRefusesAFieldThatItsLoopXLacksUntilThatIsUpgraded(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	r.installLoopX("1.2.4")

	refused := r.commitDeclaring(1, "text", "completion_receipt_id")

	r.expect(refused, fields{"status": "failed", "reason_code": "serving_loopx_too_old"})
	require.Contains(t, refused["reason"], "on the serving host, LoopX 1.2.4")
	require.Contains(t, refused["reason"], "completion_receipt_id; upgrade LoopX to 1.3.0")
	r.expect(r.commitDeclaring(1, "text"), fields{"status": "applied"})
	r.installLoopX("1.3.0")
	r.expect(r.commitDeclaring(2, "text", "completion_receipt_id"), fields{"status": "applied"})
}

func TestServiceJudgesOnlyAddedFieldsAndOnlyByAListedRelease(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	applied := fields{"status": "applied"}

	r.expect(r.commitDeclaring(1, "colour"), applied) // no LoopX is found
	r.installLoopX("9.0.0")
	r.expect(r.commitDeclaring(2, "colour", "weight"), applied)
	r.installLoopX("2.1.1")
	r.expect(r.commitDeclaring(3, "colour", "weight"), applied)
	r.expect(r.commitDeclaring(4, "colour", "weight", "size"), fields{"reason_code": "serving_loopx_too_old"})
}

func TestOnlyAJoiningHostIsToldTheTodoFields(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	r.expect(r.commitDeclaring(1, "text", "colour"), fields{"status": "applied"})

	preview, err := r.invite("shop", "bench", time.Hour).Preview(t.Context())

	require.NoError(t, err)
	require.Equal(t, []string{"text", "colour"}, preview.TodoFields)
	require.NotContains(t, r.ask("describe")["description"], "todo_fields", "joined hosts ask every two seconds")
}
