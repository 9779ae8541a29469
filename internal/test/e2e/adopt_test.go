package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// hostWithDatabase is a runtime root whose SQLite store has one commit with these Todos.
func hostWithDatabase(t *testing.T, goal, todos string) authority.Place {
	t.Helper()
	const identity = "sqlite:0123456789abcdef0123456789abcdef"
	place, err := authority.NewPlace(t.TempDir(), goal)
	if err := errors.Join(err, os.MkdirAll(place.SQLiteDir(), 0o700), os.MkdirAll(place.Transition(), 0o700)); err != nil {
		t.Fatal(err)
	}
	database, err := stores.Opener{}.Begin(t.Context(), driver.Ref{Kind: authority.KindSQLite, Goal: goal, Path: place.Database(), Identity: identity})
	if err != nil {
		t.Fatal(err)
	}
	_, err = database.Commit(t.Context(), authority.CommitRequest{OperationID: "goal-create", Events: []byte("[]"), Receipts: []byte("[]"),
		Projection: []byte(`{"leases":[],"todos":[` + todos + `]}`)})
	err = errors.Join(err, database.Close(), fence.Select(place, fence.Selection{Provider: authority.KindSQLite, GoalID: goal, StoreIdentity: identity}),
		fence.ColdImport{OperationID: "goal-create", Plan: authority.DigestOf(nil)}.Engage(place))
	if err != nil {
		t.Fatal(err)
	}
	return place
}

func TestJoiningReplacesOnlyAnUnusedStore_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	s, dir := NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.Flags(dir, "t1")
	s.MigrateToServer(t, g, "t1")
	join := func(place authority.Place) []string {
		return slices.Concat([]string{"--runtime-root=" + place.Root()}, g[1:], []string{"adopt", "--to", s.URLForRole(s.Operator)})
	}
	if got := RunJSON(t, 3, join(hostWithDatabase(t, s.Goal, `{"todo_id":"todo_1"}`))...); got.ReasonCode != "goal_is_here" {
		t.Errorf("with a Todo: %s", got.Sentence)
	}
	place := hostWithDatabase(t, s.Goal, "")
	for range 2 {
		PreviewAndExecute(t, 0, join(place)...)
		kept, err := filepath.Glob(filepath.Join(place.Migration(), "quarantine", "before-join", "*", "*.sqlite"))
		if err != nil || len(kept) != 1 || fence.ReadSelector(place).Selection.TenantID != "t1" {
			t.Fatalf("quarantined %v (%v); the selector is %s", kept, err, fence.ReadSelector(place).Text)
		}
		if err := os.Rename(kept[0], place.Database()); err != nil { // as if interrupted after the selector
			t.Fatal(err)
		}
	}
}

func TestARehearsalFromPostgreSQLCountsForTheMove_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	s, dir := NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.Flags(dir, "t1")
	s.MigrateToServer(t, g, "t1")
	const rows = "SELECT count(*) FROM loopx_control_plane.authority_commits"
	before, result := s.Text(t, rows), filepath.Join(t.TempDir(), "rehearsal.json")
	if got := RunJSON(t, 3, WithArgs(g, "rehearse", "--server", s.URLForRole(s.Operator))...); got.ReasonCode != "rehearsal_on_production" {
		t.Errorf("on the source's server: %s", got.Sentence)
	}
	RunJSON(t, 0, WithArgs(g, "rehearse", "--arms=sqlite", "--workload=recorded", "--operations=2", "--out", result)...)
	if after := s.Text(t, rows); after != before {
		t.Errorf("the source had %s commits and has %s", before, after)
	}
	RunJSON(t, 0, WithArgs(g, "cutover", "--to=sqlite:", "--require-rehearsal", "--rehearsal", result)...)
}
