package rehearsal_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const noteOnRope = `"op":"update_todo","agent":"bob","todo_id":"todo_rope","with":{"set":{"note":"frayed"}`

// newRolledBackSetup returns a Goal in Markdown files whose retained history has changed todo_rope.
func newRolledBackSetup(t *testing.T) *testSetup {
	t.Helper()
	s := newTestSetup(t, authority.KindFile, authority.KindSQLite)
	s.onMarkdownInMode("soft_claim")
	toSQLite := request.Target{Kind: authority.KindSQLite}
	s.executeDespiteHolds(request.Request{Command: request.CommandCutover, To: toSQLite, WritersStopped: true})
	s.executeDespiteHolds(request.Request{Command: request.CommandRollback})
	state, err := os.ReadFile(s.config.Registration.StateFile)
	require.NoError(t, err)
	s.writeStateFile(strings.Replace(string(state), "todo_id=todo_rope", "todo_id=todo_rope reason=worn", 1))
	return s
}

func (s *testSetup) executeDespiteHolds(request request.Request) {
	s.Helper()
	flow, err := s.config.Flow(s.config.Place, s.config.Registration)
	require.NoError(s, err)
	request.OperationID = "op-" + request.Command
	held, err := flow.Run(s.Context(), request)
	require.NotNil(s, held.Plan, "no plan: %v", err)
	for _, h := range held.Plan.Holds {
		if h.Accepted {
			continue
		}
		accepted := manifest.Accepted{Hold: h.Code, Record: h.Record, Owner: "ops", Reason: "test"}
		request.Accept = append(request.Accept, accepted)
	}
	preview, err := flow.Run(s.Context(), request)
	require.NoError(s, err)
	_, err = flow.Run(s.Context(), preview.Next[0].Do)
	require.NoError(s, err)
}

func TestWorkloadCountsFromTheImportAfterARollbackToMarkdown(t *testing.T) {
	t.Parallel()
	s := newRolledBackSetup(t)
	s.useWorkload(`{"operation_id":"w-0","op":"revision_conflict"}`,
		createLine("todo_w_1", `"text":"Paint"`),
		`{"operation_id":"w-2",`+noteOnRope+`,"expected_todo_revision":0}}`,
		`{"operation_id":"w-3",`+noteOnRope+`,"expected_todo_revision":0}}`,
		`{"operation_id":"w-4","op":"commit_again","cursor":2}`,
		`{"operation_id":"w-5","op":"revision_conflict"}`)

	report, err := s.run(t.Context())

	require.NoError(t, err)
	requireOnlyWitnessMissing(t, report)
	assert.EqualValues(t, 3, report.Workload.Outcomes.Applied)
	assert.EqualValues(t, 2, report.Workload.Outcomes.Refused, "the stale update and the second conflict")
}

func TestDifferenceIsLocatedAfterARollbackToMarkdown(t *testing.T) {
	t.Parallel()
	s := newRolledBackSetup(t)
	s.config.Stores = rewordingStores{s.config.Stores, s.config.Arms}
	s.useWorkload(createLine("todo_w_1", `"text":"Paint"`), `{"operation_id":"w-2",`+noteOnRope+`}}`)

	report, err := s.run(t.Context())

	require.NoError(t, err)
	requireResult(t, report, evidence.Failed)
	assert.Equal(t, "w-2", report.First.OperationID)
}
