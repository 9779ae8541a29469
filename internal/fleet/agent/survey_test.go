package agent

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// Goals without a store and stores without an entry are named. What a person froze is left to them for a
// time, and then given back.
func TestSurvey_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	a, folder := surveyor(t)
	a.Registries = map[string]string{"harbour": filepath.Join(folder, "registry.json"), "empty": filepath.Join(folder, "empty.json")}
	enter(t, a.Registries["harbour"], a.Registries["harbour"], "ghost")
	enter(t, a.Registries["harbour"], a.Registries["empty"])
	crane, _ := a.findGoal("harbour", fixture.HistoryGoal)
	if answer, line := crane.Preview(t.Context(), "freeze", "--to", "sqlite:"); crane.Execute(t.Context(), line).Exit != 0 {
		t.Fatal(answer)
	}
	for _, atMost := range []time.Duration{0, time.Hour, time.Nanosecond} {
		a.FrozenAtMost = atMost
		a.surveyGoals(t.Context(), true)
		a.inspectGoal(t.Context(), fleet.Goal{Key: fleet.Key{Registry: "harbour", Goal: "ghost"}, Authority: "legacy", Phase: "none"})
		seen := map[string]fleet.Goal{}
		for _, g := range a.inventory.allGoals() {
			seen[g.Registry+"/"+g.Key.Goal] = g
		}
		freed := atMost == time.Nanosecond
		if g := seen["harbour/"+fixture.HistoryGoal]; g.Live != freed || (g.Frozen == nil) != freed || g.Orphan != "" {
			t.Errorf("with %s the Goal is %+v", atMost, g)
		}
		if g := seen["harbour/ghost"]; g.Orphan != fleet.OrphanEntry {
			t.Errorf("an entry without a store is %+v", g)
		}
		if g, isListed := seen["empty/"+fixture.HistoryGoal]; isListed {
			t.Errorf("a store with an entry in another registry of its runtime root is %+v", g)
		}
	}
	harbour := a.Registries["harbour"]
	a.Registries["harbour"] = filepath.Join(folder, "vacant.json")
	enter(t, harbour, a.Registries["harbour"])
	a.surveyGoals(t.Context(), true)
	if all := a.inventory.allGoals(); len(all) != 1 || all[0].Registry != "empty" || all[0].Orphan != fleet.OrphanStore {
		t.Errorf("a store with an entry in neither registry is listed as %+v", all)
	}
	a.Registries["harbour"] = harbour
	// An entry that is new since the last search for strays: the database takes no list that names a Goal twice.
	enter(t, a.Registries["harbour"], a.Registries["empty"], "other")
	a.surveyGoals(t.Context(), false)
	times := 0
	for _, g := range a.inventory.allGoals() {
		if g.Key == (fleet.Key{Registry: "empty", Goal: fixture.HistoryGoal}) {
			times++
		}
	}
	if times != 1 {
		t.Errorf("a Goal that was entered is listed %d times", times)
	}
	if crane.Run(t.Context(), "status").Facts.Authority.Kind != "file" {
		t.Error("the Goal was not given back")
	}
}

// One entry that cannot be looked at hides no other Goal, nor does a registry that is being written.
func TestSurveyOfABrokenRegistry(t *testing.T) {
	t.Parallel()
	a, folder := surveyor(t)
	file := filepath.Join(folder, "registry.json")
	a.Registries = map[string]string{"harbour": file}
	enter(t, file, filepath.Join(folder, "copy.json"), "quay")
	enter(t, file, file, "not/a/name")
	for range 2 {
		a.surveyGoals(t.Context(), false)
		seen := a.inventory.goalsOfRegistry("harbour")
		crane, odd := seen[fleet.Key{Registry: "harbour", Goal: fixture.HistoryGoal}], seen[fleet.Key{Registry: "harbour", Goal: "not/a/name"}]
		if !crane.Live || crane.Authority != "file" || crane.Phase != "none" || odd.Live || odd.Problem != "goal_id_not_one_segment" {
			t.Fatalf("%+v, %+v", crane, odd)
		}
		if err := os.Truncate(file, 100); err != nil {
			t.Fatal(err)
		}
	}
	if a.inventory.problem != "the registry harbour cannot be read" {
		t.Error(a.inventory.problem)
	}
	enter(t, filepath.Join(folder, "copy.json"), file, "quay")
	a.program.Path = "/nowhere"
	if a.surveyGoals(t.Context(), false); a.inventory.problem != "loopx-migrate cannot be run: no such file or directory" {
		t.Error(a.inventory.problem)
	}
}

// Goals are freed while the database is away, and not by an agent that the database refuses.
func TestWhoFreesGoals_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	a, folder := surveyor(t)
	a.Registries = map[string]string{"harbour": filepath.Join(folder, "registry.json")}
	a.Program, a.FrozenAtMost = a.program.Path, time.Nanosecond
	crane, _ := a.findGoal("harbour", fixture.HistoryGoal)
	if answer, line := crane.Preview(t.Context(), "freeze", "--to", "sqlite:"); crane.Execute(t.Context(), line).Exit != 0 {
		t.Fatal(answer)
	}
	for _, kind := range []failure.Kind{failure.KindRefused, failure.KindUnreachable} {
		want := kind == failure.KindUnreachable
		ctx, cancel := context.WithCancel(t.Context())
		_ = Run(ctx, a.Settings, func(context.Context) (*ledger.Ledger, error) {
			if crane.Run(t.Context(), "status").Facts.Live {
				cancel()
			}
			return nil, failure.Refuse(kind, "test", "")
		})
		cancel()
		if live := crane.Run(t.Context(), "status").Facts.Live; live != want {
			t.Errorf("with %d it is live: %v", kind, live)
		}
	}
}

// A Goal whose disk hangs keeps no other one from being read.
func TestADiskThatHangs(t *testing.T) {
	a, _, _ := newFakeAgent(t, "inspect 7 hangs")
	crane, quay := fleet.Key{Host: "north", Registry: "harbour", Goal: "crane"}, fleet.Key{Host: "north", Registry: "harbour", Goal: "quay"}
	a.inventory.finishSurvey(map[fleet.Key]fleet.Goal{crane: {Key: crane, Authority: "file"}, quay: {Key: quay, Authority: "file"}}, "")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	hung, _ := a.inventory.nextToInspect()
	a.inspectGoal(ctx, hung)
	if ctx.Err() != nil {
		t.Error("it waited for the disk")
	}
	for range 20 { // any that is unread may come next
		if next, is := a.inventory.nextToInspect(); !is || next.Key == hung.Key {
			t.Fatalf("after %s comes %+v", hung.Key, next)
		}
	}
}

// A journal that nobody has written to is not read again while its Goal is watched after a move.
func TestAnIdleJournal(t *testing.T) {
	t.Parallel()
	a, folder := surveyor(t)
	a.Registries = map[string]string{"harbour": filepath.Join(folder, "registry.json")}
	key := fleet.Key{Registry: "harbour", Goal: fixture.HistoryGoal}
	a.inspectGoal(t.Context(), fleet.Goal{Key: key, Authority: "file"})
	p, ended := a.ledger.(*fakeLedger), a.now().Add(-time.Minute)
	p.kept, p.plan.Target, p.plan.Limits.Soak, p.item.Key = true, "file", time.Hour, key
	p.item.Progress = fleet.Progress{Request: "r1", State: fleet.Moved, Cursor: "231", Ended: &ended, Missing: []fleet.Check{fleet.CheckUse}}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	script := filepath.Join(a.Folder, "script")
	a.program.Env = []string{fakeScript + "=" + script}
	a.program.Path = self
	const reading = "status 0 file\ncutover 0 plan"
	for i, commands := range []string{reading, "", reading} {
		if err := os.WriteFile(script, []byte(commands), 0o600); err != nil {
			t.Fatal(err)
		}
		a.processRequest(t.Context(), "r1", 1)
		if left, err := os.ReadFile(script); err != nil || len(left) > 0 || p.item.Progress.Code != "not_used_yet" {
			t.Fatalf("look %d: %+v; the script has left %q, %v", i, p.item.Progress, left, err)
		}
		if i == 1 { // now somebody writes
			if err := os.Chtimes(a.inventory.inspections[key].journal, ended, ended); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// surveyor is an agent with the real program and the folder of a registry.
func surveyor(t *testing.T) (*agent, string) {
	t.Helper()
	program := fixture.Program(t, "loopx-migrate")
	a, _, _ := newFakeAgent(t, "")
	a.program = child.Program{Path: program}
	return a, filepath.Join(fixture.Copy(t, "goal-file-v1"), "project", ".loopx")
}

// enter writes a registry again under a name: with one more Goal, or without any.
func enter(t *testing.T, from, to string, more ...string) {
	t.Helper()
	text, err := os.ReadFile(from)
	if err != nil {
		t.Fatal(err)
	}
	var registry map[string]any
	if err := json.Unmarshal(text, &registry); err != nil {
		t.Fatal(err)
	}
	if len(more) == 0 {
		registry["goals"] = []any{}
	}
	for _, id := range more {
		registry["goals"] = append(registry["goals"].([]any), map[string]any{"id": id, "status": "active"})
	}
	if text, err = json.Marshal(registry); err == nil {
		err = os.WriteFile(to, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// A state folder belongs to one host, and the reason of an error is in the line that is logged.
func TestTheFolderOfAnotherHost(t *testing.T) {
	folder := t.TempDir()
	if err := (turnRecord{Host: "north", Turn: 7}).save(filepath.Join(folder, "turn.json")); err != nil {
		t.Fatal(err)
	}
	err := (&hostClaim{host: "south", folder: folder}).incrementTurnCounter(t.Context())
	if refusal := failure.AsRefusal(err); refusal.Kind != failure.KindRefused || refusal.Reason != "state_folder" {
		t.Error(err)
	}
	if got := oneLineError(errors.New("failed to connect:\n\tdb: no TLS\n\tdb: refused")); got != "failed to connect: db: refused" {
		t.Errorf("%q", got)
	}
}

// One agent has a state folder, and a database that refuses it ends it.
func TestAnAgentThatMayNotWork(t *testing.T) {
	fixture.SkipIfShort(t)
	program := fixture.Program(t, "loopx-migrate")
	s := Settings{Folder: t.TempDir(), Program: program, Slots: 1, Log: slog.New(slog.DiscardHandler)}
	half := filepath.Join(s.Folder, "evidence-r1", "summary.json") // an agent was killed here
	if err := errors.Join(os.Mkdir(filepath.Dir(half), 0o700), os.WriteFile(half, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	want := failure.Refuse(failure.KindRefused, "host_unknown", "")
	err := Run(t.Context(), s, func(ctx context.Context) (*ledger.Ledger, error) {
		second := failure.AsRefusal(Run(ctx, s, nil))
		if second.Reason != "agent_running" {
			t.Error("the second agent ended with", second)
		}
		return nil, want
	})
	if !errors.Is(err, want) || there(filepath.Dir(half)) {
		t.Error(err, "and what was half written is there:", there(filepath.Dir(half)))
	}
}
