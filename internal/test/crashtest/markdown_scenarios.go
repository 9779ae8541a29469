//go:build faultinject && unix

package crashtest

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
)

// prepareMarkdownScenario lays out the legacy files of a Goal: LoopX's small fixture, in a state
// that can be promoted.
func prepareMarkdownScenario(t *testing.T, root string) *crashGoal {
	s := newCrashGoal(t, root, nil)
	createMarkdownFiles(s)
	return s
}

func createMarkdownFiles(s *crashGoal) {
	t := s.t
	goal := func(text []byte) string {
		return strings.ReplaceAll(string(text), "demo-small", fixture.HistoryGoal)
	}
	state := goal(fixture.Read(t, "legacy", "small", "project", ".codex", "goals", "demo-small", "ACTIVE_GOAL_STATE.md"))
	state = strings.Replace(state, "\nadapter_id", "\nhandoff_mode: hard_lease\nadapter_id", 1)
	lease := goal(fixture.Read(t, "legacy", "small", "runtime", "goals", "demo-small", "task-leases", "todo_fce99541009e.json"))
	lease = strings.Replace(lease, `"status": "active"`, `"status": "released"`, 1)
	s.world.files = true
	e2e.WriteFile(t, s.world.state(), []byte(state))
	e2e.WriteFile(t, filepath.Join(s.world.leases(), "todo_fce99541009e.json"), []byte(lease))
	s.acknowledged = todosOf(state)
	s.world.prose = proseOf(state)
}

// connect does what `loopx connect` does to a Goal whose storage target is SQLite. It reports whether it wrote a
// selector.
func (w observer) connect() bool {
	w.t.Helper()
	if w.acceptingStore() != "legacy" || pathname.Exists(w.selector()) {
		return false
	}
	place, err := authority.NewPlace(w.root, fixture.HistoryGoal)
	clitest.Must(w.t, err)
	damagetest.PreselectSQLite(w.t, stores.Opener{Wait: time.Minute}, place)
	return true
}

// growOnStore lets the promoted store have a new Todo and a new lease, so that there is
// something to bring back.
func (s *crashGoal) growOnStore(kind string) { s.addTodo(kind, "grown", "todo_zz_new") }

func (s *crashGoal) addTodo(kind, operation, id string) {
	s.t.Helper()
	store := s.world.openStore(kind)
	defer store.Close()
	now, err := store.Load(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	head, err := withTodo(now.Projection, id)
	if err != nil {
		s.t.Fatal(err)
	}
	if _, err := store.Commit(s.t.Context(), authority.CommitRequest{Expected: now.Revision, OperationID: operation, Events: []byte("[]"),
		Projection: head, Receipts: []byte("[]")}); err != nil {
		s.t.Fatal(err)
	}
	s.acknowledged = append(s.acknowledged, id)
}

// withTodo is a head with one Todo more, and a lease of it.
func withTodo(projection []byte, id string) ([]byte, error) {
	var head map[string]any
	if err := json.Unmarshal(projection, &head); err != nil {
		return nil, err
	}
	todos := append(head["todos"].([]any), map[string]any{"schema_version": "todo_item_v0", "todo_id": id, "role": "agent", "status": "open",
		"done": false, "text": "Made in the store", "archive_state": "active", "source_section": "Agent Todo", "task_class": "advancement_task"})
	lease := map[string]any{}
	for key, value := range head["leases"].([]any)[0].(map[string]any) {
		lease[key] = value
	}
	lease["todo_id"] = id
	head["todos"], head["leases"] = todos, append(head["leases"].([]any), lease)
	model := head["todo_read_model"].(map[string]any)
	model["todo_count"], model["records_sha256"] = len(todos), fixture.SHA256(fixture.Canonical(todos))
	return fixture.Canonical(head), nil
}
