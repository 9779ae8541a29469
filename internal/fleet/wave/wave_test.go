package wave

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
)

func TestSizes(t *testing.T) {
	for _, c := range []struct {
		text  string
		goals int
		want  []int
		wrong string // part of the refusal
	}{
		{text: "1,10,25%,rest", goals: 200, want: []int{1, 10, 50, 139}},
		{text: "1,10,25%,rest", goals: 12, want: []int{1, 10, 1}},
		{text: "1,10,25%,rest", goals: 1, want: []int{1}},
		{text: "25%,75%", goals: 3, want: []int{1, 2}},
		{text: "rest", goals: 7, want: []int{7}},
		{text: "100%", goals: 7, want: []int{7}},
		{text: "2,3", goals: 5, want: []int{2, 3}},
		{text: "1,10%", goals: 100, wrong: "leaves out 89 of 100 Goals"},
		{text: "rest,1", goals: 5, wrong: "a wave after the rest"},
		{text: "", goals: 5, wrong: `"" is no size`},
		{text: "1,,rest", goals: 5, wrong: `"" is no size`},
		{text: "0,rest", goals: 5, wrong: `"0" is no size`},
		{text: "101%,rest", goals: 5, wrong: `"101%" is no size`},
		{text: "-1,rest", goals: 5, wrong: `"-1" is no size`},
		{text: "+1,rest", goals: 5, wrong: `"+1" is no size`},
		{text: "1, 2,rest", goals: 5, wrong: `" 2" is no size`},
		{text: "99999999999,rest", goals: 5, wrong: `"99999999999" is no size`},
	} {
		got, err := Sizes(c.text, c.goals)
		if c.wrong == "" && (err != nil || !slices.Equal(got, c.want)) || c.wrong != "" && (err == nil || !strings.Contains(err.Error(), c.wrong)) {
			t.Errorf("%q of %d: %v, %v", c.text, c.goals, got, err)
		}
	}
}

func TestNext(t *testing.T) {
	noon := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	type states = map[fleet.State]int
	night := fleet.Limits{From: 22 * 60, Until: 5 * 60}
	for name, c := range map[string]struct {
		phase   fleet.Phase
		limits  fleet.Limits
		begun   states
		waiting int
		want    Step // that it waits, where none is given
	}{
		"the first wave":     {phase: fleet.Moving, waiting: 1, want: Step{Act: Release, Wave: 1}},
		"after one":          {phase: fleet.Moving, begun: states{fleet.Settled: 3}, waiting: 2, want: Step{Act: Release, Wave: 2}},
		"one is not settled": {phase: fleet.Moving, begun: states{fleet.Settled: 3, fleet.Moved: 1}, waiting: 2},
		"a person has to":    {phase: fleet.Moving, begun: states{fleet.Held: 2, fleet.Running: 1}, waiting: 2},
		"a surprise":         {phase: fleet.Moving, begun: states{fleet.Returned: 1, fleet.Running: 1}, waiting: 2, want: Step{Act: Stop, Why: "1 reverted"}},
		"not its hours":      {phase: fleet.Moving, limits: night, waiting: 2},
		"all are settled":    {phase: fleet.Moving, limits: night, want: Step{Act: Finish}},
		"paused":             {phase: fleet.Paused, waiting: 1},
		"done":               {phase: fleet.Done},
	} {
		if got := Next(fleet.Plan{Phase: c.phase, Limits: c.limits}, c.begun, c.waiting, noon); got != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// goal is one of a pretended plan.
type goal struct {
	wave     int
	released bool
	state    fleet.State
}

func (g *goal) over() bool { return g.state == fleet.Settled || g.state == fleet.Skipped }

// pretend is a plan whose agents and people do anything at any time.
type pretend struct {
	plan  fleet.Plan
	goals []goal
}

// step does what Next says, and checks that it may be done.
func (p *pretend) step(t *rapid.T) {
	begun, waiting := map[fleet.State]int{}, 0
	for _, g := range p.goals {
		switch {
		case g.released:
			begun[g.state]++
		case !g.over() && (waiting == 0 || g.wave < waiting):
			waiting = g.wave
		}
	}
	next := Next(p.plan, begun, waiting, time.Time{})
	if next.Act != Wait && p.plan.Phase != fleet.Moving {
		t.Fatalf("%+v in a plan that is %s", next, p.plan.Phase)
	}
	switch next.Act {
	case Stop:
		p.plan.Phase = fleet.Stopped
	case Finish:
		p.plan.Phase = fleet.Done
	case Release:
		for i := range p.goals {
			g := &p.goals[i]
			if g.wave < next.Wave && !g.over() {
				t.Fatalf("wave %d begins, and a Goal of wave %d is %s", next.Wave, g.wave, g.state)
			}
			g.released = g.released || g.wave == next.Wave && !g.over()
		}
	}
}

func TestWavesComeOneAfterAnother(t *testing.T) {
	said := []fleet.State{fleet.Running, fleet.Later, fleet.Held, fleet.Moved, fleet.Settled, fleet.Returned, fleet.Differs, fleet.Incident}
	rapid.Check(t, func(t *rapid.T) {
		p := &pretend{plan: fleet.Plan{Phase: fleet.Moving}}
		count := rapid.IntRange(1, 30).Draw(t, "goals")
		sizes, err := Sizes(rapid.SampledFrom([]string{"rest", "1,rest", "1,3,25%,rest", "50%,50%"}).Draw(t, "waves"), count)
		if err != nil {
			t.Fatal(err)
		}
		for i, size := range sizes {
			p.goals = append(p.goals, slices.Repeat([]goal{{wave: i + 1, state: fleet.Waiting}}, size)...)
		}
		if len(p.goals) != count {
			t.Fatalf("%v are not %d Goals", sizes, count)
		}
		for range rapid.IntRange(0, 60).Draw(t, "steps") {
			g := &p.goals[rapid.IntRange(0, count-1).Draw(t, "goal")]
			switch what := rapid.IntRange(0, 9).Draw(t, "what"); {
			case p.plan.Phase == fleet.Done:
			case what == 0:
				p.plan.Phase = rapid.SampledFrom([]fleet.Phase{fleet.Moving, fleet.Paused, fleet.Stopped}).Draw(t, "phase")
			case what == 1 && !g.over():
				g.state = fleet.Skipped
			case what < 7 && g.released && !g.over():
				g.state = rapid.SampledFrom(said).Draw(t, "state")
			default:
				p.step(t)
			}
		}
		// Each plan ends once people skip what went wrong and agents do their work.
		for range 2*len(sizes) + 1 {
			for i := range p.goals {
				if g := &p.goals[i]; g.released && !g.over() {
					g.state = fleet.Settled
				}
			}
			if p.plan.Phase != fleet.Done {
				p.plan.Phase = fleet.Moving
			}
			p.step(t)
		}
		if p.plan.Phase != fleet.Done {
			t.Fatalf("the plan does not end: %+v", p)
		}
	})
}
