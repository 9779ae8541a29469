package control

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

func TestWhichGoalsAPlanTakes(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 1, 1)
	ctx := t.Context()
	draft := func(name string, f fleet.Filter, named ...fleet.Key) (Drafted, error) {
		return Draft(ctx, w.operator, fleet.Plan{Name: name, Target: "sqlite"}, f, named)
	}
	_, err := draft("first", fleet.Filter{Host: "south"})
	w.must(err)
	w.agents.Report(t, "north",
		fleet.Goal{Key: goal("north", 1), Authority: "file", Live: true}, fleet.Goal{Key: goal("north", 2), Authority: "sqlite", Live: true},
		fleet.Goal{Key: goal("north", 3), Authority: "file", Orphan: fleet.OrphanEntry}, fleet.Goal{Key: goal("north", 4), Authority: "file", Elsewhere: "west"})
	for reason, err := range map[string]error{
		"argument_value": second(draft("Spring", fleet.Filter{})),
		"plan_exists":    second(draft("first", fleet.Filter{Host: "north"})),
		"no_goals":       second(draft("spring", fleet.Filter{Host: "south"})),
		"host_unknown":   second(draft("spring", fleet.Filter{Host: "nroth"})),
		"goal_unknown":   second(draft("spring", fleet.Filter{}, goal("north", 9))),
		"goal_unfit":     second(draft("spring", fleet.Filter{}, goal("north", 1), goal("north", 3))),
	} {
		w.refused(err, reason, "")
	}
	d, err := draft("spring", fleet.Filter{})
	w.must(err)
	if want := ", without 1 in plan first, 1 in sqlite already, 1 orphaned, 1 with another host or runtime root"; d.Goals != 1 || d.Without() != want {
		t.Errorf("%d Goals%s", d.Goals, d.Without())
	}
}

func second[T any](_ T, err error) error { return err }

func TestWhatHoldsAPlanIsAccepted_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 3, 1)
	ctx := t.Context()
	_, err := Draft(ctx, w.operator, fleet.Plan{Name: "spring", Target: "sqlite"}, fleet.Filter{}, nil)
	w.must(err)
	long := func(record string) fleet.Finding {
		return fleet.Finding{Code: "text_over_500", Record: record, Acceptable: true}
	}
	stall := int64(40)
	w.say(fleet.Progress{State: fleet.Ready, Bytes: 5e6, Expected: &stall}, is("north", 1))
	w.say(fleet.Progress{State: fleet.Held, Findings: []fleet.Finding{long("todo-1"), long("todo-2"), {Code: "no_space", Record: "disk"}, {Code: "consumer_behind", Record: "a", Acceptable: true}}}, is("north", 2))
	w.say(fleet.Progress{State: fleet.Held, Findings: []fleet.Finding{long("todo-1")}}, is("north", 3))

	p, found, err := Look(ctx, w.operator, "spring")
	w.must(err)
	if found.Goals != 4 || found.States[fleet.Held] != 2 || found.States[fleet.Waiting] != 1 || found.Bytes != 5e6 || *found.Stall != 40 || len(found.Holds) != 3 ||
		found.Holds[0] != (fleet.HoldCount{Code: "text_over_500", Acceptable: true, Goals: 2, Records: 3}) {
		t.Errorf("found %+v", found)
	}
	_, err = Preview(ctx, w.operator, "spring", "rest")
	w.refused(err, "goals_not_ready", "not ready: 3 of 4 Goals (2 with text_over_500, 1 not seen yet, 1 with consumer_behind, 1 with no_space)")

	accept := func(code, owner, reason string) error {
		return second(Accept(ctx, w.operator, "spring", []string{code}, owner, reason))
	}
	w.refused(accept("text_over_500", "", "they are notes"), "acceptance_incomplete", "")
	w.refused(accept("text_over_500", "Ada", "see /home/ada/notes"), "label_private", "an absolute path")
	w.refused(accept("commits_missing", "Ada", "no"), "hold_accepted_by_record", "may stand for lost commits")
	w.refused(accept("no_space", "Ada", "no"), "hold_not_acceptable", "")
	w.refused(accept("lease_active", "Ada", "no"), "not_seen_yet", "1 Goal must still be seen")
	a, err := Accept(ctx, w.operator, "spring", []string{"text_over_500"}, "Ada", "they are notes")
	if err != nil || a != (Accepted{Holds: 3, Goals: 2}) {
		t.Fatal(a, err)
	}
	items := w.open()
	if got := items["north/harbour/g2"]; got.Progress.State != fleet.Waiting || len(got.Accepted) != 2 || got.Accepted[1] != (fleet.Finding{Code: "text_over_500", Record: "todo-2", Owner: "Ada", Reason: "they are notes"}) {
		t.Errorf("after accepting %+v", got)
	}
	// A second line that is pasted at once counts as well: these Goals were listed, and are being looked at again.
	if a, err := Accept(ctx, w.operator, "spring", []string{"consumer_behind"}, "Ada", "they follow"); err != nil || a != (Accepted{Holds: 1, Goals: 1}) {
		t.Error(a, err)
	}
	if got := w.open()["north/harbour/g2"]; len(got.Accepted) != 3 {
		t.Errorf("after accepting once more %+v", got.Accepted)
	}
	if got := items["north/harbour/g1"]; got.Progress.State != fleet.Ready {
		t.Errorf("a Goal that was ready is asked again: %+v", got)
	}
	// What was accepted stays so when the plan is previewed again, and the digest is of it.
	w.must(Again(ctx, w.operator, "spring"))
	if got := w.open()["north/harbour/g3"]; len(got.Accepted) != 1 || got.Progress.State != fleet.Waiting {
		t.Errorf("previewed again: %+v", got)
	}
	if now, _, err := Look(ctx, w.operator, "spring"); err != nil || now.Digest == p.Digest {
		t.Error("the digest did not change:", now.Digest, err)
	}
}

func TestASecondPersonApproves(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 2, 0)
	ctx, other := t.Context(), w.site.As(t, ledgertest.Second)
	_, err := Draft(ctx, w.operator, fleet.Plan{Name: "spring", Target: "sqlite", Limits: fleet.Limits{Second: true}}, fleet.Filter{}, nil)
	w.must(err)
	w.say(fleet.Progress{State: fleet.Ready}, all)
	s, err := Preview(ctx, w.operator, "spring", "rest")
	w.refused(err, "approval_missing", "second person")
	w.refused(Approve(ctx, w.operator, "spring", s.Digest), "author_cannot_approve", "somebody else")
	w.refused(Approve(ctx, other, "spring", "sha256:00"), "plan_changed", s.Digest)
	w.must(Approve(ctx, other, "spring", s.Digest))

	alone := func(l fleet.Limits) (fleet.Limits, error) { l.Second = false; return l, nil }
	w.refused(Limit(ctx, w.operator, "spring", alone), "second_person_stays", "")
	// The program checks first, and the database does not rely on it.
	for statement, part := range map[string]string{
		"UPDATE loopx_fleet.plan SET digest = 'x'":                          "the author of a plan cannot approve it",
		"UPDATE loopx_fleet.plan SET approved_by = NULL, phase = 'running'": "nobody approved this plan",
		"UPDATE loopx_fleet.plan SET limits = '{}'":                         "cannot be changed",
		"INSERT INTO loopx_fleet.request (plan, verb, host, registry, goal_id) VALUES ('spring', 'cutover', 'north', 'harbour', 'other')":                 "policy",
		"INSERT INTO loopx_fleet.accepted (request, code, record, owner, reason) SELECT id, 'text_over_500', 'r', 'Ada', 'late' FROM loopx_fleet.request": "policy",
	} {
		_, err := w.operator.Pool.Exec(ctx, statement)
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("%s: %v, want a refusal with %q", statement, err, part)
		}
	}
	w.say(fleet.Progress{State: fleet.Held}, is("north", 2))
	if n, err := SkipHeld(ctx, w.operator, "spring", "not this time"); err != nil || n != 1 {
		t.Fatal(n, err)
	}
	s, err = Preview(ctx, w.operator, "spring", "rest")
	w.refused(err, "approval_outdated", "has changed since")
	w.must(Approve(ctx, other, "spring", s.Digest))
	_, err = Execute(ctx, w.operator, "spring", "rest", s.Digest)
	w.must(err)
	w.refused(Approve(ctx, other, "spring", s.Digest), "plan_started", "")
	w.refused(Limit(ctx, w.operator, "spring", alone), "plan_started", "")
	w.refused(second(Accept(ctx, w.operator, "spring", []string{"text_over_500"}, "Ada", "late")), "plan_approved", "")
}

func TestStartRefuses(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 2, 0)
	ctx := t.Context()
	for _, name := range []string{"spring", "summer"} { // both plans were drafted before either was seen
		w.must(w.operator.Draft(ctx, fleet.Plan{Name: name, Target: "sqlite", Limits: fleet.Limits{Stall: time.Second}}, []fleet.Key{goal("north", 1)}))
	}
	stall := int64(1001)
	w.say(fleet.Progress{State: fleet.Ready, Expected: &stall}, all)
	_, err := Preview(ctx, w.operator, "spring", "rest")
	w.refused(err, "stall_over_limit", "1 Goal would")
	stall = 1000
	w.say(fleet.Progress{State: fleet.Ready, Expected: &stall}, all)
	_, err = Preview(ctx, w.operator, "spring", "2,1")
	w.must(err)
	_, err = Preview(ctx, w.operator, "spring", "none")
	w.refused(err, "waves_invalid", "none")
	_, err = Execute(ctx, w.operator, "spring", "rest", "sha256:00")
	w.refused(err, "plan_changed", "")
	s, err := Preview(ctx, w.operator, "spring", "rest")
	w.must(err)
	_, err = Execute(ctx, w.operator, "spring", "rest", s.Digest)
	w.must(err)
	_, err = Preview(ctx, w.operator, "spring", "rest")
	w.refused(err, "plan_started", "")
	_, err = Preview(ctx, w.operator, "summer", "rest")
	w.refused(err, "goal_in_other_plan", "already: 1 in plan spring;")
	w.refused(Pause(ctx, w.operator, "summer"), "plan_phase", "it is draft")
	// A plan that is given up frees its Goals.
	n, err := SkipRest(ctx, w.operator, "summer", "a mistake")
	if err != nil || n != 1 || w.phase("summer") != fleet.Done {
		t.Error(n, err, w.phase("summer"))
	}
}

// Goals that were skipped before the plan had waves are of no wave, also where one Goal goes back by itself.
func TestRollbackOfOneGoal(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 2, 0)
	ctx, one := t.Context(), goal("north", 1)
	w.must(w.operator.Draft(ctx, fleet.Plan{Name: "spring", Target: "sqlite"}, []fleet.Key{one, goal("north", 2)}))
	w.say(fleet.Progress{State: fleet.Ready}, all)
	w.must(Skip(ctx, w.operator, "spring", goal("north", 2), "not this time"))
	s, err := Preview(ctx, w.operator, "spring", "rest")
	w.must(err)
	w.must(second(Execute(ctx, w.operator, "spring", "rest", s.Digest)))
	w.say(fleet.Progress{State: fleet.Moved}, all)
	if b, err := LookBack(ctx, w.operator, "spring", Part{Goal: &one}); err != nil || !slices.Equal(b.Goals, []fleet.Key{one}) || len(b.Stay) > 0 {
		t.Error(b, err)
	}
}

func TestRollbackOfAWave_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 2, 2)
	ctx := t.Context()
	w.started("spring", "3,rest")
	w.say(fleet.Progress{State: fleet.Settled}, is("north", 1))
	w.tick() // its request is closed
	w.say(fleet.Progress{State: fleet.Moved}, is("south", 1))
	w.say(fleet.Progress{State: fleet.Running}, is("north", 2))
	want := []fleet.Key{goal("north", 1), goal("south", 1)}
	w.refused(Skip(ctx, w.operator, "spring", goal("north", 2), "it is slow"), "goal_running", "")
	w.refused(Skip(ctx, w.operator, "spring", goal("south", 1), "nobody uses it"), "goal_moved", "stays moved")
	b, err := LookBack(ctx, w.operator, "spring", Part{Wave: 1})
	if err != nil || !slices.Equal(b.Goals, want) || b.Stay[fleet.Running] != 1 || w.phase("spring") != fleet.Moving {
		t.Fatal(b, err)
	}
	_, err = LookBack(ctx, w.operator, "spring", Part{Wave: 2})
	w.refused(err, "nothing_moved", "of wave 2 ")
	w.say(fleet.Progress{State: fleet.Moved}, is("north", 2))
	_, err = Rollback(ctx, w.operator, "spring", Part{Wave: 1}, b.Digest)
	w.refused(err, "plan_changed", "the rollback of wave 1 is not what it was")
	if len(w.open()) != 3 || w.phase("spring") != fleet.Moving {
		t.Fatal("a Goal that moved after the preview:", w.open(), w.phase("spring"))
	}
	w.say(fleet.Progress{State: fleet.Running}, is("north", 2))
	b, err = Rollback(ctx, w.operator, "spring", Part{Wave: 1}, b.Digest)
	if err != nil || !slices.Equal(b.Goals, want) || w.phase("spring") != fleet.Stopped {
		t.Fatal(b, err)
	}
	for _, key := range want {
		if got := w.open()[key.String()]; got.Verb != fleet.Rollback || got.Released == nil || got.Wave != 1 {
			t.Errorf("%s: %+v", key, got)
		}
	}
	if n := w.count("loopx_fleet_river.river_job WHERE priority = 1"); n != 2 {
		t.Errorf("%d jobs come before all others, want those of the 2 ways back", n)
	}
	_, err = Rollback(ctx, w.operator, "spring", Part{Wave: 1}, b.Digest)
	w.refused(err, "nothing_moved", "")
	// A way back that was held and skipped has moved nothing, and can be asked for again.
	w.say(fleet.Progress{State: fleet.Held}, is("south", 1))
	w.must(Skip(ctx, w.operator, "spring", goal("south", 1), "not now"))
	if s, err := w.operator.Snapshot(ctx, "spring"); err != nil || s.Plans[0].States()[fleet.TakenBack] != 0 { // neither is back yet
		t.Errorf("taken back: %+v, %v", s.Plans, err)
	}
	one := goal("south", 1)
	b, err = LookBack(ctx, w.operator, "spring", Part{Goal: &one})
	w.must(err)
	w.must(second(Rollback(ctx, w.operator, "spring", Part{Goal: &one}, b.Digest)))
	// The next wave waits for the way back too.
	w.say(fleet.Progress{State: fleet.Settled}, is("north", 2))
	w.must(second(Continue(ctx, w.operator, "spring")))
	w.tick()
	if got := w.begun(); !slices.Equal(got, []string{"north/harbour/g1", "south/harbour/g1"}) {
		t.Error("begun:", got)
	}
	// A host that is lost while a Goal moves keeps the plan waiting until somebody says otherwise.
	w.say(fleet.Progress{State: fleet.Running}, is("north", 1))
	w.refused(SkipAnyway(ctx, w.operator, "spring", goal("north", 1), "it burnt"), "goal_running", "")
	_, err = w.site.As(t, ledgertest.Owner).Pool.Exec(ctx, "UPDATE loopx_fleet.agent SET seen_at = now() - interval '11 minutes'")
	w.must(err)
	w.refused(Skip(ctx, w.operator, "spring", goal("north", 1), "it burnt"), "agent_silent", "may be in either store")
	w.must(SkipAnyway(ctx, w.operator, "spring", goal("north", 1), "it burnt"))
}

// A Goal cannot move back while another plan is about to move it on: the refusal says which one.
func TestRollbackOfAGoalInAnotherPlan_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 2, 0)
	ctx := t.Context()
	w.started("spring", "rest")
	w.say(fleet.Progress{State: fleet.Settled}, all)
	w.tick()
	w.started("autumn", "1,rest")
	b, err := LookBack(ctx, w.operator, "spring", Part{Wave: 1})
	w.refused(err, "goal_in_other_plan", "north/harbour/g2 waits in plan autumn")
	if len(b.Waiting) != 1 || b.Waiting[0].Plan != "autumn" || b.Waiting[0].Key != goal("north", 2) {
		t.Errorf("%+v", b.Waiting)
	}
	w.refused(second(Rollback(ctx, w.operator, "spring", Part{Wave: 1}, b.Digest)), "goal_in_other_plan", "")
	w.must(Skip(ctx, w.operator, "autumn", goal("north", 2), "it goes back"))
	b, err = LookBack(ctx, w.operator, "spring", Part{Wave: 1})
	w.must(err)
	b, err = Rollback(ctx, w.operator, "spring", Part{Wave: 1}, b.Digest)
	if want := []fleet.Key{goal("north", 2)}; err != nil || !slices.Equal(b.Goals, want) { // autumn moves the other one
		t.Error(b, err)
	}
}

func TestServersRunUntilTheyAreToldTo_Slow(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2, 1)
	w.must(w.operator.Draft(t.Context(), fleet.Plan{Name: "spring", Target: "sqlite"}, []fleet.Key{goal("north", 1)}))
	w.say(fleet.Progress{State: fleet.Ready}, all)
	s, err := Preview(t.Context(), w.operator, "spring", "rest")
	if err != nil || s.Served {
		t.Fatal(s, err)
	}
	_, err = Execute(t.Context(), w.operator, "spring", "rest", s.Digest)
	w.must(err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 2)
	for range 2 {
		l := w.site.As(t, ledgertest.Operator)
		go func() { ended <- Run(ctx, l, slog.New(slog.DiscardHandler)) }()
	}
	for len(w.begun()) == 0 {
		select {
		case err := <-ended:
			t.Fatal("a server ended by itself:", err)
		case <-time.After(10 * time.Millisecond):
		}
	}
	stop()
	w.must(<-ended)
	w.must(<-ended)
	if n := w.count("loopx_fleet.event WHERE what LIKE 'released%'"); n != 1 {
		t.Errorf("released %d times", n)
	}
}
