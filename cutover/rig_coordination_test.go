package cutover_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// claimedHeadV0 is a coordination head of schema v0 with three Todos, of which two are
// claimed until 2026-09-01, spelled by hand from LoopX's reference (docs/formats.md).
func claimedHeadV0() map[string]any {
	digest := "sha256:" + strings.Repeat("0", 64)
	todos, leases, receipts := map[string]any{}, map[string]any{}, map[string]any{}
	for i := range 3 {
		id, revision := fmt.Sprintf("todo_%d", i), 0
		todo := map[string]any{"status": "open", "repository": "git:example.org/crane", "code_revision": "c0ffee", "last_lease_epoch": 0,
			"eligibility": map[string]any{"authorization_projection_revision": 1, "authorization_projection_digest": digest, "allowed_agent_ids": []any{"agent-0", "agent-1"},
				"dependencies_satisfied": true, "dependency_revision": 1, "gates_open": true, "gate_revision": 1}}
		if i < 2 {
			agent, lease := fmt.Sprintf("agent-%d", i), fmt.Sprintf("lease-%d", i)
			revision, todo["claimed_by"], todo["last_lease_epoch"] = 1, agent, 1
			leases[id] = map[string]any{"lease_id": lease, "owner": agent, "lease_epoch": 1, "expires_at": "2026-09-01T09:00:00Z", "write_scopes": []any{"docs/" + id}}
			operation := fmt.Sprintf("claim-%d", i)
			receipts[operation] = map[string]any{"request_digest": digest, "original_receipt": map[string]any{
				"schema_version": "loopx_authority_receipt_v0", "operation_id": operation, "request_digest": digest, "command": "claim_work",
				"actor": map[string]any{"agent_id": agent, "device_id": "host-1"}, "todo_id": id, "accepted_authority_revision": i + 1, "accepted_todo_revision": 1,
				"applied_at": "2026-09-01T08:00:00Z", "lease_id": lease, "lease_epoch": 1, "expires_at": "2026-09-01T09:00:00Z"}}
		}
		todo["todo_revision"] = revision
		todos[id] = todo
	}
	return map[string]any{"schema_version": "loopx_coordination_head_v0", "goal_id": goal, "handoff_mode": "hard_lease", "authority_revision": 2,
		"receipt_index": receipts, "receipt_retention": map[string]any{"mode": "retain_all_v0"}, "coordination": map[string]any{"todos": todos, "leases": leases}}
}

// newRigWithHead is a Goal whose file journal holds that head.
func newRigWithHead(t *testing.T, head map[string]any) *rig {
	t.Helper()
	r := newRig(t, "goal-file-v1")
	if err := os.Remove(r.flow.Place.Journal()); err != nil {
		t.Fatal(err)
	}
	s := r.openStore(authority.KindFile, side.AccessCreate)
	_, err := s.Commit(context.Background(), authority.CommitRequest{OperationID: "seed", Events: []byte("[]"), Projection: fixture.Canonical(head), Receipts: []byte("[]")})
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	return r
}
