package rig

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// ClaimedHeadV0 returns a coordination head of schema v0 with three Todos, two of which are claimed.
// It follows LoopX's reference (docs/formats.md) and uses none of the code under test.
func ClaimedHeadV0() map[string]any {
	type object = map[string]any
	const expiry = "2026-09-01T09:00:00Z"
	digest := "sha256:" + strings.Repeat("0", 64)

	todos := object{}
	for i := range 3 {
		todos[fmt.Sprint("todo_", i)] = object{
			"status":           "open",
			"repository":       "git:example.org/crane",
			"code_revision":    "c0ffee",
			"todo_revision":    0,
			"last_lease_epoch": 0,
			"eligibility": object{
				"authorization_projection_revision": 1,
				"authorization_projection_digest":   digest,
				"allowed_agent_ids":                 []any{"agent-0", "agent-1"},
				"dependencies_satisfied":            true,
				"dependency_revision":               1,
				"gates_open":                        true,
				"gate_revision":                     1,
			},
		}
	}

	leases := object{}
	receipts := object{}
	for i := range 2 {
		id := fmt.Sprint("todo_", i)
		owner := fmt.Sprint("agent-", i)
		lease := fmt.Sprint("lease-", i)
		operation := fmt.Sprint("claim-", i)

		maps.Copy(todos[id].(object), object{"claimed_by": owner, "todo_revision": 1, "last_lease_epoch": 1})
		leases[id] = object{
			"lease_id":     lease,
			"owner":        owner,
			"lease_epoch":  1,
			"expires_at":   expiry,
			"write_scopes": []any{"docs/" + id},
		}
		receipts[operation] = object{
			"request_digest": digest,
			"original_receipt": object{
				"schema_version":              "loopx_authority_receipt_v0",
				"operation_id":                operation,
				"request_digest":              digest,
				"command":                     "claim_work",
				"actor":                       object{"agent_id": owner, "device_id": "host-1"},
				"todo_id":                     id,
				"accepted_authority_revision": i + 1,
				"accepted_todo_revision":      1,
				"applied_at":                  "2026-09-01T08:00:00Z",
				"lease_id":                    lease,
				"lease_epoch":                 1,
				"expires_at":                  expiry,
			},
		}
	}

	return object{
		"schema_version":     "loopx_coordination_head_v0",
		"goal_id":            Goal,
		"handoff_mode":       "hard_lease",
		"authority_revision": 2,
		"receipt_index":      receipts,
		"receipt_retention":  object{"mode": "retain_all_v0"},
		"coordination":       object{"todos": todos, "leases": leases},
	}
}

// NewWithHead returns a journal whose only commit has that head.
func NewWithHead(t *testing.T, head map[string]any) *Rig {
	t.Helper()
	r := New(t, "goal-file-v1")
	require.NoError(t, os.Remove(r.Flow.Place.Journal()))

	journal := r.OpenStore(authority.KindFile, driver.AccessCreate)
	_, err := journal.Commit(t.Context(), PlainCommitRequest(authority.Head{Projection: fixture.Canonical(head)}, "seed"))
	require.NoError(t, err)
	require.NoError(t, journal.Close())
	return r
}
