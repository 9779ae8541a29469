package board

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Gate says in a few words whether a wave has been released, or what it waits for.
func Gate(p fleet.PlanState, w fleet.Wave, now time.Time) string {
	at, released := p.Released[w.Number]
	switch {
	case w.Verb == fleet.Rollback && p.Reverts == "":
		return "none"
	case released:
		return "opened " + formatTime(now, at)
	case w.States[fleet.Skipped] == w.Goals():
		return "none"
	case p.Phase == fleet.Draft:
		return "waits for the plan to start"
	}
	for _, earlier := range slices.Backward(p.Waves) {
		if _, released := p.Released[earlier.Number]; !released && earlier.Number < w.Number && earlier.States[fleet.Skipped] < earlier.Goals() {
			return "waits for " + WaveName(earlier)
		}
	}
	return "waits for " + describeWait(p, now)
}

// describeWait says what the plan's next wave, or its end, is waiting for.
func describeWait(p fleet.PlanState, now time.Time) string {
	begun := map[fleet.State]int{}
	for _, w := range p.Waves {
		if _, released := p.Released[w.Number]; released {
			for state, n := range w.States {
				begun[state] += n
			}
		}
	}
	moving := begun[fleet.Waiting] + begun[fleet.Ready] + begun[fleet.Running] + begun[fleet.Later]
	switch g := p.Gate; {
	case g.Failed > 0:
		return "an operator: " + g.Blocker + " failed its health check"
	case p.Phase != fleet.Moving:
		return "an operator: the plan is " + string(p.Phase)
	case begun[fleet.Held] > 0:
		return "an operator: " + countWithVerb(begun[fleet.Held], "is held", "are held")
	case moving > 0:
		return fleet.Goals(moving) + " to move"
	case g.Pending > 0:
		return strings.TrimSuffix(fmt.Sprintf("the health check of %s (%d of %d outstanding): %s", g.Blocker, g.Pending, g.Goals, g.Sentence), ": ")
	case begun[fleet.Moved] > 0 && p.Watched != nil && p.Watched.Add(p.Limits.Soak).After(now):
		return fmt.Sprintf("a write to %s, or the end of the soak at %s UTC", fleet.Goals(begun[fleet.Moved]), p.Watched.Add(p.Limits.Soak).UTC().Format("2 Jan 15:04"))
	case begun[fleet.Moved] > 0:
		return "the checks of " + fleet.Goals(begun[fleet.Moved])
	case p.Limits.Opens(now) > 0:
		return fmt.Sprintf("its hours, %s UTC, which begin in %s", p.Limits.Hours(), human.Span(p.Limits.Opens(now)))
	}
	return "the server"
}

// Terms returns what an approval covers besides the Goals, as names and values: waves, limits and accepted holds.
func Terms(p fleet.Plan, accepted []fleet.Acceptance) (terms [][2]string) {
	add := func(applies bool, name, value string) {
		if applies {
			terms = append(terms, [2]string{name, value})
		}
	}
	l := p.Limits
	add(p.Reverts != "", "rolls back", p.Reverts)
	add(p.Target == "postgresql", "LoopX needs", "the hook, loopx-migrate exec or the gateway to reach PostgreSQL")
	add(p.Began == nil || p.Approved != "", "waves", cmp.Or(l.Waves, "chosen at the start"))
	add(l.Stall > 0, "stall limit", human.FlagDuration(l.Stall))
	add(l.Soak > 0, "soak", human.FlagDuration(l.Soak)+" for each wave, or until its Goals are written to")
	add(l.Soak == 0, "soak", "none")
	add(l.Hours() != "", "hours", l.Hours()+" UTC")
	add(l.Second, "second person", "required")
	add(l.Rehearse, "rehearsal", "for each Goal")
	add(l.Stopped, "legacy writers", "declared stopped")
	mode := strings.Replace(l.Handoff, "auto", "auto (hard_lease if agents took leases, else soft_claim)", 1)
	add(l.Handoff != "", "handoff mode", mode+" where a Goal has not chosen one")
	for _, a := range accepted {
		add(true, "accepted", fmt.Sprintf("%s in %s, by %s (%s): %s", a.Code, fleet.Goals(a.Goals), a.Owner, a.By, a.Reason))
	}
	return terms
}
