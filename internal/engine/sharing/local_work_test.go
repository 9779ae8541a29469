package sharing

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
)

func TestOnlyAnImportIsJudgedByItsTodos(t *testing.T) {
	const (
		imported = `[{"schema_version":"loopx_cold_source_import_event_v0"}]`
		state    = `{"leases":[],"todos":[{"archive_state":"archive","todo_id":"todo_old"},{"archive_state":"active","todo_id":"todo_oven"}]}`
	)
	for name, c := range map[string]struct {
		cursor              authority.Cursor
		events, lacks, says string
		serviceHasCommit    bool
	}{
		"an import":                         {cursor: 1, events: imported},
		"an import with an archived Todo":   {cursor: 1, events: imported, lacks: "todo_old"},
		"an import with a Todo of its own":  {cursor: 1, events: imported, lacks: "todo_oven", says: "1 Todo that the service lacks (todo_oven)"},
		"an import that the service has":    {cursor: 1, events: imported, lacks: "todo_oven", serviceHasCommit: true},
		"an import after commits":           {cursor: 2, events: imported, says: "cannot be merged"},
		"a first commit that is not import": {cursor: 1, events: `[{"schema_version":"other"}]`, says: "cannot be merged"},
	} {
		head := newLocalHead(authority.Transaction{Cursor: c.cursor, OperationID: "op", Events: []byte(c.events)}, []byte(state))
		j := &joinRun{f: emptyFlow(t), localHeads: []localHead{head}}
		lacked := gateway.Work{Todos: strings.Fields(c.lacks)}
		if !c.serviceHasCommit {
			lacked.Commits = []gateway.Mark{head.Mark}
		}
		if err := j.refuseUnsharedWork(t.Context(), lacked); (err != nil) != (c.says != "") || err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAStateFileWithTodosOfItsOwnIsNotReplaced(t *testing.T) {
	j := &joinRun{f: emptyFlow(t), stateFileTodos: []string{"todo_oven", "todo_till"}}
	require.NoError(t, j.refuseUnsharedWork(t.Context(), gateway.Work{}))
	if err := j.refuseUnsharedWork(t.Context(), gateway.Work{Todos: []string{"todo_till"}}); reasonOf(err) != "goal_is_here" || !strings.Contains(err.Error(), "(todo_till)") {
		t.Errorf("got %v", err)
	}
}

// The old service does not answer, so it may still have the Goal.
func TestAProjectOfAnotherServiceMustLeaveFirst(t *testing.T) {
	old := httptest.NewServer(nil)
	old.Close()
	j := &joinRun{f: emptyFlow(t)}
	j.oldLink.Alias, j.oldLink.Address, j.oldLink.Pin = alias, old.Listener.Addr().String(), authority.DigestOf([]byte("old"))
	j.description.Glance.Identity = "postgresql:ffffffffffffffffffffffffffffffff"
	if err := j.refuseUnsharedWork(t.Context(), gateway.Work{}); reasonOf(err) != "goal_is_here" ||
		!strings.Contains(failure.AsRefusal(err).Remedy, "leave --goal-id") {
		t.Errorf("got %v", err)
	}
	j.seen.Mark = "a commit that the new service has"
	require.NoError(t, j.refuseUnsharedWork(t.Context(), gateway.Work{}))
}
