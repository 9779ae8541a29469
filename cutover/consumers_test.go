package cutover_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// after is what a consumer gets from a store that goes on behind its cursor.
func (r *rig) after(kind authority.Kind, cursor authority.Cursor) (operations []string) {
	r.Helper()
	s := r.openStore(kind, side.AccessUntouched)
	page, err := s.Scan(context.Background(), cursor, 100)
	if err = errors.Join(err, s.Close()); err != nil {
		r.Fatal(err)
	}
	for _, t := range page.Transactions {
		operations = append(operations, t.OperationID)
	}
	return operations
}

// A consumer of a Goal's commits continues at the same cursor in the next store, and the manifest
// records that cursor. A state file that lacks commits causes a hold only if LoopX cannot show them
// later.
func TestConsumersGoOn_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	are := func(display, planned authority.Cursor) {
		t.Helper()
		want := []manifest.Consumer{{Name: side.Display, Cursor: display}}
		if planned != 0 {
			want = append(want, manifest.Consumer{Name: side.RunHistory, Cursor: planned})
		}
		m := r.readManifest()
		if !slices.Equal(m.Fence.Consumers, want) || !slices.Equal(m.Promotion.Consumers, want) {
			t.Fatalf("the record has %+v at the freeze and %+v at the promotion, want %+v", m.Fence.Consumers, m.Promotion.Consumers, want)
		}
	}
	are(1, 0) // the state file is what was imported
	project := func() {
		t.Helper()
		show := cutover.Request{OperationID: "show"}
		preview, err := beside.Project(context.Background(), r.flow, show)
		if err != nil {
			t.Fatal(err)
		}
		show.Execute, show.PlanDigest = true, preview.PlanDigest
		if _, err := beside.Project(context.Background(), r.flow, show); err != nil {
			t.Fatal(err)
		}
	}
	project()

	s := r.openSQLite(side.AccessWrite)
	r.commitTodoChanges(s, "unseen", 3)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	// As LoopX 2.1.1 writes it, shortened; a run that planned over no store has no source.
	runs := filepath.Join(r.flow.Place.Root(), "goals", r.flow.Place.GoalID(), "runs", "index.jsonl")
	if err := os.MkdirAll(filepath.Dir(runs), 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, runs, []byte(`{"goal_id":"a"}`+"\n"+`{"todo_source":{"cursor":"2","provider_revision":"sqlite:0:2"}}`+"\n"+`{"goal_id":"a"}`+"\n"))
	before := r.after(authority.KindSQLite, 2)
	r.migrateToJournal()
	are(1, 2)
	if now := r.after(authority.KindFile, 2); len(now) != 2 || !slices.Equal(now, before) {
		t.Errorf("behind cursor 2 the journal has %q, the database had %q", now, before)
	}

	r.addServer()
	refused, err := r.tryRun(requestToServer(r.rig, cutover.CommandFreeze))
	if left := hold.Standing(hold.AsRefusal(err).Holds); len(left) != 1 || left[0].Code != hold.ConsumerBehind || left[0].Record != side.Display || !left[0].Acceptable {
		t.Errorf("it is held by %+v", left)
	}
	if next := refused.Next; len(next) != 2 || next[0].Do.Command != cutover.CommandFreeze || next[1].Do.Command != beside.CommandProject {
		t.Errorf("the ways on are %+v", next)
	}
	project()
	r.migrateToServer()
	are(4, 2)
}

// A state file that has not been written since its import shows that import, even after that
// migration's manifest is closed.
func TestFileOfAnEarlierImportStaysBehind(t *testing.T) {
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	s := r.openSQLite(side.AccessWrite)
	r.commitTodoChanges(s, "unseen", 1)
	require.NoError(t, s.Close())
	r.run(freezeToFile())
	if got, want := r.readManifest().Fence.Consumers, []manifest.Consumer{{Name: side.Display, Cursor: 1}}; !slices.Equal(got, want) {
		t.Errorf("the record has %+v at the freeze, want %+v", got, want)
	}
}

// The search through earlier migrations grows with their number, so it must be over when agents start to wait.
func TestConsumersOfAQuietGoalAreReadBeforeTheFreeze(t *testing.T) {
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	r.duringStall(func() error { return os.RemoveAll(filepath.Join(r.flow.Folder.Dir(), "closed")) })
	r.run(cutoverTo(authority.KindFile))
	if got, want := r.readManifest().Fence.Consumers, []manifest.Consumer{{Name: side.Display, Cursor: 1}}; !slices.Equal(got, want) {
		t.Errorf("the record has %+v at the freeze, want %+v", got, want)
	}
}

func TestConsumersAreReadAgainAfterALateCommit(t *testing.T) {
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	r.asSoonAs(r.hasBegun(cutover.CommandCutover), func() { r.appendCommits(authority.KindSQLite, "late", 1) }) // it changes no Todo
	r.run(cutoverTo(authority.KindFile))
	if got, want := r.readManifest().Fence.Consumers, []manifest.Consumer{{Name: side.Display, Cursor: 2}}; !slices.Equal(got, want) {
		t.Errorf("the record has %+v at the freeze, want %+v", got, want)
	}
}
