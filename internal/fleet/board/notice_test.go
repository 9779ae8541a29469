package board

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

// What matters comes first, and only what does not pass by itself is an alarm.
func TestNotices(t *testing.T) {
	now := time.Date(2026, 9, 1, 3, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) *time.Time { then := now.Add(-d); return &then }
	crane := fleet.Key{Host: "north", Registry: "harbour", Goal: "crane"}
	frozen := func(d time.Duration) fleet.Snapshot {
		return fleet.Snapshot{Goals: []fleet.GoalCount{{Standing: fleet.GoalFrozen, Goals: 2}}, Frozen: []fleet.Entry{{Goal: fleet.Goal{Key: crane, Frozen: ago(d)}}}}
	}
	host := func(name string, seen time.Time, problem string) fleet.HostState {
		return fleet.HostState{Agent: fleet.Agent{Host: name, Seen: seen, Problem: problem}}
	}
	plan := func(phase fleet.Phase, trouble ...fleet.Trouble) fleet.Snapshot {
		return fleet.Snapshot{Plans: []fleet.PlanState{{Plan: fleet.Plan{Name: "spring", Phase: phase, Why: "anna wants it so"}}}, Trouble: trouble}
	}
	waiting := func(states map[fleet.State]int) fleet.Snapshot {
		limits := fleet.Limits{Soak: 24 * time.Hour, From: 4*60 + 30, Until: 5 * 60}
		return fleet.Snapshot{Served: true, Plans: []fleet.PlanState{{Plan: fleet.Plan{Name: "spring", Phase: fleet.Moving, Limits: limits, Began: &now}, Watched: ago(time.Hour), Released: map[int]time.Time{1: now},
			Waves: []fleet.Wave{{Verb: fleet.Cutover, Number: 1, States: states}}}}}
	}
	unserved := waiting(map[fleet.State]int{fleet.Running: 1})
	unserved.Served = false
	silent := frozen(time.Hour)
	silent.Hosts = []fleet.HostState{host("north", *ago(time.Hour), "")}
	freed := func(state fleet.State, problem string) fleet.Snapshot { // by an agent that waits for ten minutes
		s := frozen(4 * time.Minute)
		s.Frozen[0].Move = &fleet.Move{State: state}
		s.Hosts = []fleet.HostState{{Agent: fleet.Agent{Host: "north", Seen: now, FrozenAtMost: 10 * time.Minute, Problem: problem}}}
		return s
	}
	const longest = "!2 Goals are FROZEN for 4 min. Nobody can write there. The longest is north/harbour/crane. On north, loopx-migrate status --all leads to the recovery commands."
	for name, c := range map[string]struct {
		fleet.Snapshot
		alarm string
		want  []string // the beginnings of all notices, "!" before what is wrong
	}{
		"calm":          {fleet.Snapshot{}, "", []string{"No Goal is frozen"}},
		"moving":        {frozen(59 * time.Second), "", []string{"2 Goals are frozen while moving. The longest for 59 s."}},
		"clocks differ": {frozen(-time.Hour), "", []string{"2 Goals are frozen while moving. The longest for 0 s."}},
		"frozen":        {frozen(time.Minute), "goal_frozen", []string{"!2 Goals are FROZEN for 1 min. Nobody can write there. The longest is north/harbour/crane."}},
		"no agent": {silent, "goal_frozen", []string{"!2 Goals are FROZEN for 1 h 0 min. Nobody can write there. The longest is north/harbour/crane. On north, loopx-migrate status --all leads to the recovery commands. Start the agent of north",
			"!The agent of north has been silent for 1 h 0 min"}},
		"by a person": {freed(fleet.Settled, ""), "goal_frozen", []string{longest + " In 6 min the agent of north unfreezes it."}},
		"in trouble":  {freed(fleet.Settled, "its clock differs"), "goal_frozen", []string{longest + " In 6 min the agent of north unfreezes it.", "!The agent of north reports a problem"}},
		"by a move":   {freed(fleet.Running, ""), "goal_frozen", []string{longest}},
		"agents": {fleet.Snapshot{Hosts: []fleet.HostState{host("a", now, ""), host("b", time.Time{}, ""), host("c", now, "no LoopX is installed")}}, "",
			[]string{"!2 agents do not work. The agent of b has never reported. The agent of c reports a problem: no LoopX is installed.", "No Goal is frozen"}},
		"dead in the middle": {fleet.Snapshot{Hosts: []fleet.HostState{{Agent: fleet.Agent{Host: "north", Seen: *ago(time.Minute)}, Moving: 2}}, Unknown: []fleet.Key{crane}}, "goal_state_unknown",
			[]string{"!The state of 1 Goal is unknown", "!The agent of north has been silent for 1 min, and 2 Goals were moving there, which may be frozen."}},
		"paused queue":        {fleet.Snapshot{Paused: []string{"host_north"}}, "", []string{"!The queue host_north is paused", "No Goal is frozen"}},
		"no server":           {unserved, "", []string{"!No server runs", "No Goal is frozen"}},
		"watched":             {waiting(map[fleet.State]int{fleet.Moved: 1}), "", []string{"No Goal is frozen", "The plan spring is running. It waits for a write to 1 Goal, or the end of the soak at 2 Sep 02:00 UTC."}},
		"held":                {waiting(map[fleet.State]int{fleet.Held: 2, fleet.Moved: 1}), "", []string{"No Goal is frozen", "The plan spring is running. It waits for an operator: 2 Goals are held. [retry spring held]"}},
		"hours":               {waiting(map[fleet.State]int{fleet.Settled: 1}), "", []string{"No Goal is frozen", "The plan spring is running. It waits for its hours, 04:30-05:00 UTC, which begin in 1 h 30 min."}},
		"stopped by a person": {plan(fleet.Stopped), "", []string{"No Goal is frozen", "The plan spring is stopped. anna wants it so. No further Goal starts to move. [continue spring]"}},
		"surprise": {plan(fleet.Stopped, fleet.Trouble{Plan: "spring", State: fleet.Differs, Goals: 1, Goal: crane}), "",
			[]string{"!The plan spring is stopped. anna wants it so. No further Goal starts to move. [retry spring north/harbour/crane]", "No Goal is frozen"}},
		"incident": {plan(fleet.Paused, fleet.Trouble{Plan: "spring", State: fleet.Incident, Goals: 1, Goal: crane}), "incident_open",
			[]string{"!1 Goal is in an incident. north/harbour/crane could be neither", "!The plan spring is paused", "No Goal is frozen"}},
	} {
		c.At = now
		if got := ledgertest.Reason(Alarm(c.Snapshot)); got != c.alarm {
			t.Errorf("%s: alarm %q, want %q", name, got, c.alarm)
		}
		all := Notices(c.Snapshot)
		for i, n := range all {
			text := n.Title + ". " + n.Text
			if n.Wrong {
				text = "!" + text
			}
			if len(n.Next) > 0 {
				text += " [" + strings.Join(n.Next[0], " ") + "]"
			}
			if i >= len(c.want) || !strings.HasPrefix(text, c.want[i]) {
				t.Errorf("%s: notice %d of %d is %q, want %q", name, i, len(all), text, c.want)
			}
		}
		if len(all) != len(c.want) {
			t.Errorf("%s: %d notices, want %d", name, len(all), len(c.want))
		}
	}
}

// A line that leads on is one that the program takes: nobody accepts for a whole plan what may stand for lost commits.
func TestNextOfWhatIsHeld(t *testing.T) {
	held := fleet.Item{Request: fleet.Request{Plan: "spring", Verb: fleet.Cutover, Key: fleet.Key{Host: "north", Registry: "harbour", Goal: "crane"}}, Progress: fleet.Progress{State: fleet.Held}}
	for _, code := range []string{"text_over_500", "commits_lost", "text_over_500"} {
		held.Progress.Findings = append(held.Progress.Findings, fleet.Finding{Code: code, Acceptable: true})
	}
	const want = "[[accept spring text_over_500 --owner YOUR NAME --reason THE REASON] [skip spring north/harbour/crane --reason THE REASON]]"
	if got := fmt.Sprint(Next(held)); got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
}

// Jobs on which an agent works do not wait.
func TestJobsThatWait(t *testing.T) {
	s := fleet.Snapshot{Hosts: []fleet.HostState{{Jobs: map[string]int{"available": 3, "running": 2, "scheduled": 1}}}}
	if got := hostViews(s)[0].Waiting; got != 4 {
		t.Errorf("%d jobs wait, want 4", got)
	}
}

func TestTheReportLeavesOutReplacedPreviews(t *testing.T) {
	page, err := Report(fleet.Record{Requests: []fleet.Item{
		{Request: fleet.Request{Key: fleet.Key{Goal: "only-previewed"}, Next: "b"}},
		{Request: fleet.Request{Key: fleet.Key{Goal: "was-attempted"}, Next: "c"}, Progress: fleet.Progress{Operation: "fleet-b-1", Stalls: []int64{660_000}}},
	}}, nil)
	if text := string(page); err != nil || strings.Contains(text, "only-previewed") || !strings.Contains(text, "was-attempted") || !strings.Contains(text, "660 s") {
		t.Errorf("%v\n%s", err, page)
	}
}
