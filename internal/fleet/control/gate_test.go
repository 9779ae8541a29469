package control

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/riverqueue/river"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

func (w *world) snapshot(plan string) fleet.Snapshot {
	w.Helper()
	s, err := w.operator.Snapshot(w.Context(), plan)
	w.must(err)
	return s
}

func (w *world) shut(why string) {
	w.Helper()
	if w.tick(); len(w.begun()) > 0 {
		w.Fatalf("a wave was released %s: %v", why, w.begun())
	}
}

var dead = fleet.Health{Failed: true, Code: "selected_store_missing", Sentence: "its store is gone"}

func TestAGateNeedsFreshChecksOfAllEarlierGoals_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 2, 1)
	ctx, canary := t.Context(), goal("north", 1)
	w.started("spring", "1,1,rest")
	request := w.open()[canary.String()].ID
	w.say(fleet.Progress{State: fleet.Settled}, released)
	w.shut("without a check")
	w.refused(w.agents["south"].ReportHealth(ctx, request, fleet.Health{Round: 1}), "permission_denied", "")
	w.agents.Check(t, fleet.Health{Pending: true, Code: "lock_timeout"})
	w.shut("on a check without a result")
	w.agents.Check(t, fleet.Health{})
	w.site.DB.Exec(t, "UPDATE loopx_fleet.health SET checked_at = checked_at - interval '1 hour'", "UPDATE loopx_fleet.plan SET gate_at = gate_at - interval '1 hour'")
	w.shut("on an old check")
	w.must(w.agents["north"].ReportHealth(ctx, request, fleet.Health{Round: 1}))
	w.shut("on the late answer to an earlier round")
	w.pass()
	w.say(fleet.Progress{State: fleet.Settled}, released)
	w.shut("on the checks of the gate before")

	ledgertest.Agents{"north": w.agents["north"]}.Check(t, dead)
	w.agents.Check(t, fleet.Health{})
	s := w.snapshot("spring")
	if p := s.Plans[0]; p.Phase != fleet.Stopped || !strings.Contains(p.Why, "north/harbour/g1") || p.States()[fleet.Unhealthy] != 1 || len(s.Trouble) != 1 || s.Trouble[0].Goal != canary {
		t.Fatalf("%+v, %+v", p, s.Trouble)
	}
	w.refused(second(Continue(ctx, w.operator, "spring")), "surprise_open", "north/harbour/g1 (unhealthy): its store is gone")
	w.must(Retry(ctx, w.operator, "spring", canary))
	w.must(second(Continue(ctx, w.operator, "spring")))
	w.shut("by a retry alone")
	w.agents.Check(t, dead)
	w.must(Skip(ctx, w.operator, "spring", canary, "its owner restores it"))
	w.must(second(Continue(ctx, w.operator, "spring")))
	w.pass()
	w.say(fleet.Progress{State: fleet.Settled}, released)
	if w.tick(); w.phase("spring") != fleet.Moving {
		t.Fatal("the plan ended without its last gate")
	}
	w.pass()
	if s := w.snapshot("spring"); s.Plans[0].Phase != fleet.Done || len(s.Trouble) > 0 || !maps.Equal(s.Plans[0].States(), map[fleet.State]int{fleet.Settled: 2, fleet.Unhealthy: 1}) {
		t.Fatalf("%+v, %+v", s.Plans, s.Trouble)
	}
	// A Goal that breaks later is checked as soon as the inventory shows it.
	w.agents.Report(t, "south", fleet.Goal{Key: goal("south", 1), Problem: "selected_store_missing"})
	if w.tick(); w.agents.Check(t, dead) != 1 || len(w.snapshot("").Trouble) != 1 {
		t.Error("a broken Goal of a finished plan is not reported")
	}
}

func TestApprovalCoversWavesAndExcludesEditors_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 3, 0)
	ctx, editor, acceptor := t.Context(), w.site.As(t, ledgertest.Second), w.site.As(t, ledgertest.Viewer)
	w.site.DB.Exec(t, "GRANT loopx_fleet_operator TO "+w.site.Role(ledgertest.Viewer))
	w.must(second(Draft(ctx, w.operator, fleet.Plan{Name: "spring", Target: "sqlite", Limits: fleet.Limits{Second: true}}, fleet.Filter{}, nil)))
	w.must(Limit(ctx, editor, "spring", func(l fleet.Limits) (fleet.Limits, error) { l.Waves = "1,rest"; return l, nil }))
	w.say(fleet.Progress{State: fleet.Held, Findings: []fleet.Finding{{Code: "text_over_500", Record: "a", Acceptable: true}}}, all)
	for owner, reason := range map[string]string{"YOUR NAME": "notes", "Ada": "THE REASON"} {
		w.refused(second(Accept(ctx, acceptor, "spring", []string{"text_over_500"}, owner, reason)), "placeholder_unfilled", "")
	}
	w.must(second(Accept(ctx, acceptor, "spring", []string{"text_over_500"}, "Ada", "notes")))
	w.say(fleet.Progress{State: fleet.Ready}, all)
	p, found, err := Look(ctx, w.operator, "spring")
	if want := (fleet.Acceptance{Code: "text_over_500", Goals: 3, Owner: "Ada", Reason: "notes", By: w.site.Role(ledgertest.Viewer)}); err != nil || !slices.Equal(found.Accepted, []fleet.Acceptance{want}) {
		t.Fatal(found.Accepted, err)
	}
	for _, l := range []*ledger.Ledger{editor, acceptor} {
		w.refused(Approve(ctx, l, "spring", p.Digest), "editor_cannot_approve", "")
		w.refused(l.Change(ctx, "spring", func(c *ledger.Change) error { return c.Approve(ctx, p.Digest) }), "fleet_refuses", "whoever changed")
	}
	w.must(Approve(ctx, w.site.As(t, ledgertest.Owner), "spring", p.Digest))
	w.refused(second(Execute(ctx, w.operator, "spring", "rest", p.Digest)), "waves_not_approved", "1,rest")
	w.must(second(Execute(ctx, w.operator, "spring", "1,2", p.Digest))) // the same waves
}

func TestARollbackPlanTakesOverWhatIsHeld_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 2, 0)
	ctx, wave := t.Context(), Part{Wave: 1}
	w.started("spring", "rest")
	w.say(fleet.Progress{State: fleet.Moved}, all)
	b, err := LookBack(ctx, w.operator, "spring", wave)
	w.must(err)
	w.must(second(Rollback(ctx, w.operator, "spring", wave, b.Digest)))
	w.say(fleet.Progress{State: fleet.Settled}, is("north", 1))
	w.say(fleet.Progress{State: fleet.Held, Findings: []fleet.Finding{{Code: "legacy_read_only_in_loopx_2_1", Acceptable: true}}}, is("north", 2))
	if n := w.snapshot("spring").Plans[0].States()[fleet.TakenBack]; n != 1 {
		t.Errorf("%d are counted as rolled back, and 1 is", n)
	}
	b, err = DraftRollback(ctx, w.operator, "spring", wave, "undo")
	if err != nil || !slices.Equal(b.Goals, []fleet.Key{goal("north", 2)}) || b.Holds["legacy_read_only_in_loopx_2_1"] != 1 {
		t.Fatal(b, err)
	}
	w.must(second(DraftRollback(ctx, w.operator, "spring", wave, "twice")))
	w.shut("by a draft")
	w.say(fleet.Progress{State: fleet.Ready}, all)
	s, err := Preview(ctx, w.operator, "undo", "")
	w.must(err)
	w.must(second(Execute(ctx, w.operator, "undo", "", s.Digest)))
	w.tick()
	w.say(fleet.Progress{State: fleet.Settled}, released)
	if w.pass(); w.phase("undo") != fleet.Done || w.snapshot("spring").Plans[0].States()[fleet.TakenBack] != 2 {
		t.Errorf("%+v", w.snapshot("").Plans)
	}
	w.refused(second(Preview(ctx, w.operator, "twice", "")), "goal_unfit", "north/harbour/g2 has moved")
}

func TestRiversPauseAndCancel_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 3, 0)
	ctx := t.Context()
	w.started("spring", "rest")
	w.say(fleet.Progress{State: fleet.Running}, is("north", 2))
	w.say(fleet.Progress{State: fleet.Moved}, is("north", 3))
	client, err := w.operator.Client(river.Config{})
	w.must(err)
	list, err := client.JobList(ctx, river.NewJobListParams())
	w.must(err)
	for _, job := range list.Jobs {
		w.must(second(client.JobCancel(ctx, job.ID)))
	}
	w.site.DB.Exec(t, "INSERT INTO loopx_fleet_river.river_queue (name, updated_at) VALUES ('host_north', now())") // as its agent would
	w.must(client.QueuePause(ctx, "host_north", nil))
	w.tick()
	w.tick()
	s := w.snapshot("spring")
	if want := (map[fleet.State]int{fleet.Held: 1, fleet.Running: 1, fleet.Unhealthy: 1}); !maps.Equal(s.Plans[0].States(), want) || !slices.Equal(s.Paused, []string{"host_north"}) {
		t.Error(s.Plans[0].States(), s.Paused)
	}
	// Only the Goal that may be frozen gets a new job.
	if goals := w.site.DB.Text(t, "SELECT string_agg(args->>'goal', ' ') FROM loopx_fleet_river.river_job WHERE state = 'available'"); goals != "north/harbour/g2" {
		t.Error("new jobs:", goals)
	}
}

func TestOneIDForOneTenant(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 2, 1)
	w.must(second(Draft(t.Context(), w.operator, fleet.Plan{Name: "spring", Target: "postgresql"}, fleet.Filter{}, nil)))
	w.say(fleet.Progress{State: fleet.Ready, Destination: "a"}, all)
	w.refused(second(Preview(t.Context(), w.operator, "spring", "")), "goal_id_clash", "north/harbour/g1 and south/harbour/g1")
	w.say(fleet.Progress{State: fleet.Ready, Destination: "b"}, is("south", 1))
	w.must(second(Preview(t.Context(), w.operator, "spring", "")))
}

func TestEveryAttemptsStallCounts_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 1, 0)
	w.started("spring", "rest")
	w.say(fleet.Progress{State: fleet.Returned, Stalls: []int64{660_000}}, all)
	w.must(Retry(t.Context(), w.operator, "spring", goal("north", 1)))
	w.say(fleet.Progress{State: fleet.Settled, Stall: new(int64(180)), Stalls: []int64{1200, 180}}, all)
	r, err := w.operator.Record(t.Context(), "spring")
	if err != nil || r.Stalls.Total() != 3 || r.Stalls.Longest != 660_000 || *r.Goals[0].Move.Stall != 660_000 {
		t.Errorf("%+v, %v", r.Stalls, err)
	}
}

func TestAWaveWithoutAWriteWaitsForAnOperator_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 2, 1)
	idle := fleet.Progress{State: fleet.Settled, Code: "not_used_yet"}
	w.started("spring", "1,rest")
	w.say(idle, released)
	w.shut("although nothing was written")
	if p := w.snapshot("spring").Plans[0]; p.Phase != fleet.Paused || !strings.Contains(p.Why, "loopx-migrate exec") {
		t.Fatalf("%+v", p)
	}
	w.must(second(Continue(t.Context(), w.operator, "spring")))
	w.pass()
	w.say(fleet.Progress{State: fleet.Settled, Code: "done"}, is("south", 1))
	w.say(idle, is("north", 2))
	if w.pass(); w.phase("spring") != fleet.Done {
		t.Error("one write in a wave is enough:", w.snapshot("spring").Plans[0].Why)
	}
}

func TestAMovedGoalIsWatchedAfterItsPlan_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 1, 0)
	w.started("spring", "rest")
	w.say(fleet.Progress{State: fleet.Settled}, released)
	w.pass()
	checked := func(g fleet.Goal, h fleet.Health) bool {
		g.Key = goal("north", 1)
		w.agents.Report(t, "north", g)
		w.tick()
		return w.agents.Check(t, h) == 1
	}
	if checked(fleet.Goal{Authority: "sqlite", Live: true}, dead) ||
		checked(fleet.Goal{Authority: "sqlite", Live: true, AgentsCanWork: "unknown", Problem: "inventory_outdated"}, dead) {
		t.Error("a Goal in its target was checked again")
	}
	if !checked(fleet.Goal{Authority: "legacy", Live: true}, fleet.Health{Pending: true, Failed: true}) || len(w.snapshot("").Trouble) != 1 {
		t.Error("a Goal outside its target is no problem")
	}
	if w.agents.Check(t, fleet.Health{Pending: true}); len(w.snapshot("").Trouble) != 1 {
		t.Error("a check without a result ended the problem")
	}
	if w.agents.Check(t, fleet.Health{}); len(w.snapshot("").Trouble) != 0 {
		t.Error("the end of an outage needs an operator")
	}
}

// A survey during a move sees the Goal in its old store. The agent corrects that just after it has reported the move.
func TestTheInventoryGetsTimeToShowAMove_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 1, 0)
	w.started("spring", "rest")
	w.agents.Report(t, "north", fleet.Goal{Key: goal("north", 1), Authority: "legacy", Phase: "planned", Live: true})
	w.say(fleet.Progress{State: fleet.Moved}, released)
	if w.tick(); w.agents.Check(t, dead) != 0 {
		t.Error("a survey from before the move caused a check")
	}
	w.site.DB.Exec(t, "UPDATE loopx_fleet.progress SET changed_at = changed_at - interval '1 minute'",
		"UPDATE loopx_fleet.goal SET changed_at = changed_at - interval '1 minute'",
		"UPDATE loopx_fleet.request SET released_at = released_at - interval '1 minute'")
	if w.tick(); w.agents.Check(t, dead) != 1 {
		t.Error("a Goal that stays outside its target is not checked")
	}
}
