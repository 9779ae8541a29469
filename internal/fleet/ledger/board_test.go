package ledger_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// seen is a fleet on which something of everything happened: 12 Goals in the north and one in the south,
// ten of them in the plan spring.
func seen(t *testing.T) *ledger.Ledger {
	t.Helper()
	site := ledgertest.New(t, "north", "south")
	operator, north := site.As(t, ledgertest.Operator), site.As(t, "north")
	ctx := t.Context()
	var goals []fleet.Goal
	var keys []fleet.Key
	for i := range 12 {
		g := fleet.Goal{Key: fleet.Key{Host: "north", Registry: "harbour", Goal: fmt.Sprintf("crane-%02d", i)}, Authority: "file", Phase: "none", Live: true, Bytes: int64(i)}
		goals = append(goals, g)
		if i < 10 {
			keys = append(keys, g.Key)
		}
	}
	since := time.Now().Add(-time.Hour)
	goals[3].Live, goals[3].Frozen = false, &since
	goals[4].Orphan, goals[5].Problem, goals[6].Elsewhere, goals[7].Live = fleet.OrphanStore, "permission_denied", "another host", false
	goals[8].Holds = map[string]int{"lease_live": 2}
	if err := north.Report(ctx, fleet.Agent{Host: "north", Version: "1", Slots: 2, Started: since}, goals); err != nil {
		t.Fatal(err)
	}
	if err := operator.Draft(ctx, fleet.Plan{Name: "spring", Target: "sqlite", Limits: fleet.Limits{Stall: time.Second}}, keys); err != nil {
		t.Fatal(err)
	}
	stall := func(ms int64) *int64 { return &ms }
	for i, p := range []fleet.Progress{
		{State: fleet.Settled, Stall: stall(50)}, {State: fleet.Settled, Stall: stall(51)}, {State: fleet.Moved, Stall: stall(40_000)}, {State: fleet.Running},
		{State: fleet.Held, Code: "lease_live", Sentence: "an agent has a lease"}, {State: fleet.Held, Code: "lease_live"}, {State: fleet.Incident, Code: "fence_lost"},
	} {
		_, items, err := north.History(ctx, keys[i])
		if err != nil || len(items) != 1 {
			t.Fatal(items, err)
		}
		p.Request = items[0].ID
		if err := north.Say(ctx, "north", p); err != nil {
			t.Fatal(err)
		}
	}
	for _, statement := range []string{
		"UPDATE loopx_fleet.request SET wave = 1 WHERE goal_id < 'crane-05'", "UPDATE loopx_fleet.request SET wave = 2 WHERE goal_id > 'crane-05'",
		"UPDATE loopx_fleet.request SET closed_at = now() WHERE goal_id IN ('crane-00', 'crane-01', 'crane-05', 'crane-09')",
		"INSERT INTO loopx_fleet.request (plan, verb, host, registry, goal_id, wave, released_at) VALUES ('spring', 'rollback', 'north', 'harbour', 'crane-01', 1, now())",
		"INSERT INTO loopx_fleet.event (plan, what) VALUES ('spring', 'first'), ('spring', 'second')",
	} {
		if _, err := operator.Pool.Exec(ctx, statement); err != nil {
			t.Fatal(err)
		}
	}
	return operator
}

func TestSnapshot(t *testing.T) {
	t.Parallel()
	operator := seen(t)
	got, err := operator.Snapshot(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	counts := fmt.Sprint(got.Goals)
	if want := "[{north file blocked 1} {north file elsewhere 1} {north file frozen 1} {north file live 7} {north file orphan 1} {north file unreadable 1}]"; counts != want {
		t.Errorf("Goals: %s\nwant   %s", counts, want)
	}
	if len(got.Holds) != 1 || got.Holds["lease_live"] != 1 {
		t.Errorf("holds: %v", got.Holds)
	}
	if len(got.Frozen) != 1 || got.Frozen[0].Goal.Goal != "crane-03" || got.Frozen[0].Move == nil || got.Frozen[0].Move.State != fleet.Running || got.At.Sub(*got.Frozen[0].Frozen).Truncate(time.Hour) != time.Hour {
		t.Errorf("frozen: %+v", got.Frozen)
	}
	if len(got.Hosts) != 2 || got.Hosts[0].Seen.IsZero() || got.Hosts[0].Jobs["available"] != 10 || !got.Hosts[1].Seen.IsZero() || got.Hosts[1].Host != "south" {
		t.Errorf("hosts: %+v", got.Hosts)
	}
	waves := fmt.Sprint(got.Plans[0].Waves)
	if want := "[{cutover 0 map[skipped:1]} {cutover 1 map[held:1 moved:1 running:1 settled:2]} {cutover 2 map[incident:1 skipped:1 waiting:2]} {rollback 1 map[waiting:1]}]"; waves != want {
		t.Errorf("waves: %s\nwant   %s", waves, want)
	}
	stalls := fmt.Sprint(got.Stalls)
	if want := "{[1 1 0 0 0 0 0 0 0 1] 40101 51 40000 40000 1 north/harbour/crane-02}"; stalls != want || got.Stalls.Total() != 3 {
		t.Errorf("stalls: %s, want %s", stalls, want)
	}
	trouble := fmt.Sprint(got.Trouble)
	if want := "[{spring incident fence_lost 1  north/harbour/crane-06} {spring held lease_live 1 an agent has a lease north/harbour/crane-04}]"; trouble != want {
		t.Errorf("trouble: %s\nwant     %s", trouble, want)
	}
	if len(got.Events) != 3 || got.Events[0].What != "second" {
		t.Errorf("events: %+v", got.Events)
	}
	if _, err := operator.Snapshot(t.Context(), "autumn"); ledgertest.Reason(err) != "plan_unknown" {
		t.Error(err)
	}
}

// A way back that goes wrong is seen, however old its plan is.
func TestAWayBackOutOfAnOldPlan(t *testing.T) {
	t.Parallel()
	site := ledgertest.New(t, "north")
	site.DB.Exec(t, `INSERT INTO loopx_fleet.plan (name, target, limits, phase, made_at) SELECT 'plan-' || i, 'sqlite', '{}', 'done', now() - i * interval '1 day' FROM generate_series(1, 8) i`,
		`INSERT INTO loopx_fleet.request (plan, verb, host, registry, goal_id, wave, released_at) VALUES ('plan-8', 'rollback', 'north', 'harbour', 'crane', 1, now())`,
		`INSERT INTO loopx_fleet.progress (request, host, state, said) SELECT id, host, 'incident', '{}' FROM loopx_fleet.request`)
	s, err := site.As(t, ledgertest.Viewer).Snapshot(t.Context(), "")
	if err != nil || len(s.Plans) != 6 || len(s.Trouble) != 1 || s.Trouble[0].Plan != "plan-8" {
		t.Errorf("%d plans, trouble %+v, %v", len(s.Plans), s.Trouble, err)
	}
}

func TestListOfGoals(t *testing.T) {
	t.Parallel()
	operator := seen(t)
	for _, c := range []struct {
		filter fleet.Filter
		order  string
		want   []string // the ends of their ids
		total  int
	}{
		{fleet.Filter{}, "goal", []string{"00", "01", "02"}, 12},
		{fleet.Filter{}, "size", []string{"11", "10", "09"}, 12},
		{fleet.Filter{Host: "north", Authority: "file", Registry: "harbour", State: "frozen"}, "frozen", []string{"03"}, 1},
		{fleet.Filter{State: "settled"}, "goal", []string{"00"}, 1},
		{fleet.Filter{State: "waiting", Plan: "spring"}, "goal", []string{"01", "07", "08"}, 3},
		{fleet.Filter{Plan: "spring"}, "changed", []string{"00", "01", "02"}, 10},
		{fleet.Filter{Hold: "lease_live"}, "goal", []string{"04", "08"}, 2},
		{fleet.Filter{Text: "HARBOUR/crane-1"}, "goal", []string{"10", "11"}, 2},
		{fleet.Filter{Text: "%"}, "goal", nil, 0},
		{fleet.Filter{Host: "' OR true --"}, "goal", nil, 0},
	} {
		list, total, err := operator.Goals(t.Context(), c.filter, c.order, 0, 3)
		var got []string
		for _, e := range list {
			got = append(got, e.Goal.Goal[len("crane-"):])
		}
		if err != nil || total != c.total || !slices.Equal(got, c.want) {
			t.Errorf("%+v by %s: %v of %d, %v", c.filter, c.order, got, total, err)
		}
	}
	if list, total, err := operator.Goals(t.Context(), fleet.Filter{}, "goal", 11, 50); err != nil || total != 12 || len(list) != 1 || list[0].Move != nil {
		t.Error("the last page:", list, total, err)
	}
	if _, _, err := operator.Goals(t.Context(), fleet.Filter{State: "lost"}, "goal", 0, 1); ledgertest.Reason(err) != "state_unknown" {
		t.Error(err)
	}
	if _, _, err := operator.Goals(t.Context(), fleet.Filter{}, "goal; DROP TABLE", 0, 1); ledgertest.Reason(err) != "sort_unknown" {
		t.Error(err)
	}
}

// Only a password that the database has asked for proves who somebody is.
func TestSignIn(t *testing.T) {
	t.Parallel()
	site := ledgertest.New(t)
	ctx := t.Context()
	db := site.DB
	host, err := ledger.Open(ctx, db.URL(pgtest.Admin, 0))
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	socket, stranger := site.As(t, ledgertest.Owner), db.Role(t, "stranger")
	viewer, operator := site.Role(ledgertest.Viewer), site.Role(ledgertest.Operator)
	for _, c := range []struct {
		at             *ledger.Ledger
		name, password string
		want           string
		operator       bool
	}{
		{host, viewer, db.Password(), "", false}, {host, operator, db.Password(), "", true},
		{host, viewer, "wrong", "sign_in_refused", false}, {host, viewer, "", "sign_in_refused", false}, {host, "nobody", db.Password(), "sign_in_refused", false},
		{host, viewer + "\x00user\x00" + operator, db.Password(), "sign_in_refused", false},
		{host, stranger, db.Password(), "permission_denied", false}, {socket, viewer, db.Password(), "sign_in_impossible", false},
	} {
		p, err := c.at.SignIn(ctx, c.name, c.password)
		if ledgertest.Reason(err) != c.want || p.Operator != c.operator || (c.want == "") != (p.Name == c.name) {
			t.Errorf("%q with %q: %+v, %v", c.name, c.password, p, err)
		}
	}
	db.Exec(t, "REVOKE loopx_fleet_viewer FROM "+viewer)
	if _, err := host.Person(ctx, viewer); ledgertest.Reason(err) != "permission_denied" {
		t.Error("who was let go still looks:", err)
	}
}

// One agent cannot keep everybody from seeing the others.
func TestAnAgentBlindsNobody(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	site := ledgertest.New(t, "north")
	operator, north := site.As(t, ledgertest.Operator), site.As(t, "north")
	key := fleet.Key{Host: "north", Registry: "harbour", Goal: "crane"}
	if err := operator.Draft(ctx, fleet.Plan{Name: "spring", Target: "sqlite"}, []fleet.Key{key}); err != nil {
		t.Fatal(err)
	}
	const goal = `INSERT INTO loopx_fleet.goal (host, registry, goal_id, authority, phase, live, bytes, transactions, elsewhere, orphan, problem, holds, frozen_since)
		VALUES ('north', 'harbour', 'crane', 'file', 'none', false, 1, 1, '', '', '', `
	for _, statement := range []string{
		goal + `'[1]', NULL)`, goal + `'{"a": "b"}', NULL)`, goal + `'{"a": 1.0}', NULL)`, goal + `'{}', 'infinity')`,
		`INSERT INTO loopx_fleet.agent VALUES ('north', '', '', '', '', 1, '', 'infinity')`,
	} {
		if _, err := north.Pool.Exec(ctx, statement); err == nil {
			t.Error("the database takes", statement)
		}
	}
	for said, taken := range map[string]bool{
		`[]`: false, `{"stall_ms": "x"}`: false, `{"stall_ms": 9223372036854775807}`: false, `{"bytes": 1e30}`: false, `{"ended_at": "infinity"}`: false,
		`{"stalls_ms": [-1]}`: false, `{"stalls_ms": [[1]]}`: false, `{"stalls_ms": [null]}`: false,
		`{"findings": {}}`: false, `{"STALL_MS": "x", "bytes": "7", "sentence": [1], "findings": null, "missing": ["use"]}`: true,
	} {
		_, err := north.Pool.Exec(ctx, `INSERT INTO loopx_fleet.progress (request, host, state, said) SELECT id, 'north', 'moved', $1 FROM loopx_fleet.request
			ON CONFLICT (request) DO UPDATE SET said = excluded.said`, said)
		if (err == nil) != taken {
			t.Errorf("%s: %v", said, err)
		}
	}
	if _, err := operator.Snapshot(ctx, ""); err != nil {
		t.Error(err)
	}
	if _, items, err := operator.History(ctx, key); err != nil || len(items) != 1 || items[0].Progress.Bytes != 7 || len(items[0].Progress.Missing) != 1 {
		t.Error(items, err)
	}
}
