package board

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// frozenAlarmAfter is how long a Goal may be frozen before that raises an alarm. A move normally takes less than a
// second.
const frozenAlarmAfter = time.Minute

// Notice is a message about a fleet that an operator should see.
type Notice struct {
	Title string        // in a few words
	Text  string        // sentences
	Wrong bool          // a problem that will not clear by itself
	See   *fleet.Filter // the Goals that it is about
	Next  [][]string    // suggested next commands, without the program's name
	Alarm string        // the reason code with which status fails, "" if this can wait
}

// Notices returns a snapshot's notices, the most urgent first. There is always at least one.
func Notices(s fleet.Snapshot) []Notice {
	all := frozenNotices(s)
	for _, t := range s.Trouble {
		n := Notice{Wrong: true, See: &fleet.Filter{Plan: t.Plan, State: string(t.State)}}
		switch t.State {
		case fleet.Incident:
			n.Title, n.Alarm = countWithVerb(t.Goals, "is in an incident", "are in incidents"), "incident_open"
			n.Text = fmt.Sprintf("%s could be neither moved nor reverted: %s. Run loopx-migrate status --all there.", t.Goal, t.Sentence)
		case fleet.Unhealthy:
			n.Title, n.Alarm = countWithVerb(t.Goals, "failed its health check", "failed their health checks"), "goal_unhealthy"
			n.Text = fmt.Sprintf("%s: %s (%s). Repair it on its host and retry, or skip it.", t.Goal, strings.TrimSuffix(t.Sentence, "."), t.Code)
			n.Next = retryOrSkipCommands(t.Plan, t.Goal)
		default:
			continue
		}
		all = append(all, n)
	}
	for _, standing := range []fleet.Standing{fleet.GoalUnreadable, fleet.GoalBlocked} {
		if n := countGoals(s, standing); n > 0 {
			all = append(all, Notice{Title: countWithVerb(n, "is ", "are ") + string(standing), Wrong: true, See: &fleet.Filter{State: string(standing)},
				Text: "The list gives the reason of loopx-migrate status, which says more on the host."})
		}
	}
	for _, queue := range s.Paused {
		n := Notice{Title: "The queue " + queue + " is paused", Text: "Its host starts no migration, rollback or check.", Wrong: true}
		if queue == ledger.ControlQueue {
			n.Text = "No wave begins."
		}
		n.Text += " Resume it on the server's page, under Queue."
		all = append(all, n)
	}
	for _, p := range s.Plans {
		if p.Phase == fleet.Stopped || p.Phase == fleet.Paused {
			all = append(all, haltNotice(s, p))
		} else if p.Phase == fleet.Moving && p.States()[fleet.Running] == 0 {
			all = append(all, waitNotice(p, s.At))
		}
	}
	if moves := slices.ContainsFunc(s.Plans, func(p fleet.PlanState) bool { return p.Phase == fleet.Moving }); moves && !s.Served {
		all = append(all, Notice{Title: "No server runs", Text: "Without one no wave begins. Start it: loopx-fleet serve", Wrong: true})
	}
	if n, some := agentNotice(s); some {
		all = append(all, n)
	}
	slices.SortStableFunc(all, func(a, b Notice) int { // problems come first
		switch {
		case a.Wrong == b.Wrong:
			return 0
		case a.Wrong:
			return -1
		}
		return 1
	})
	return all
}

// Alarm returns the refusal with which `status` exits if a notice is urgent, and nil otherwise.
func Alarm(s fleet.Snapshot) error {
	for _, n := range Notices(s) {
		if n.Alarm != "" {
			return failure.Refuse(failure.KindUnproved, n.Alarm, "%s. %s", n.Title, n.Text)
		}
	}
	return nil
}

// retryOrSkipCommands returns the two commands between which an operator chooses after a failure.
func retryOrSkipCommands(plan string, goal fleet.Key) [][]string {
	return [][]string{{"retry", plan, goal.String()}, {"skip", plan, goal.String(), "--reason", human.ReasonToFill}}
}

// waitNotice says what a running plan is waiting for while none of its Goals moves.
func waitNotice(p fleet.PlanState, now time.Time) Notice {
	n := Notice{Title: "The plan " + p.Name + " is running", Text: "It waits for " + describeWait(p, now) + "."}
	if p.States()[fleet.Held] > 0 {
		n.See, n.Next = &fleet.Filter{Plan: p.Name, State: string(fleet.Held)}, [][]string{{"retry", p.Name, "held"}}
	}
	return n
}

// haltNotice says why a plan is paused or stopped. If a Goal failed, an operator must retry or skip it before the
// plan can continue.
func haltNotice(s fleet.Snapshot, p fleet.PlanState) Notice {
	n := Notice{Title: fmt.Sprintf("The plan %s is %s", p.Name, p.Phase), Text: "No further Goal starts to move.", Next: [][]string{{"continue", p.Name}}}
	if p.Why != "" {
		n.Text = p.Why + ". " + n.Text
	}
	for _, t := range s.Trouble {
		if t.Plan == p.Name && t.State.Surprise() {
			n.Wrong, n.See = true, &fleet.Filter{Plan: p.Name, State: string(t.State)}
			n.Next = retryOrSkipCommands(p.Name, t.Goal)
			if t.State == fleet.Unhealthy { // the unhealthy Goal's own notice has the commands
				n.See, n.Next = nil, nil
			}
			break
		}
	}
	return n
}

// frozenNotices says which Goals are frozen, or may be. It says that none is only if no Goal's state is unknown.
func frozenNotices(s fleet.Snapshot) (all []Notice) {
	if len(s.Frozen) > 0 {
		all = append(all, frozenNotice(s))
	}
	n := Notice{Wrong: true, See: &fleet.Filter{State: string(fleet.GoalUnknown)}, Text: "Their agents have stopped reporting, or cannot tell whether LoopX can work on them."}
	if unknown := max(countGoals(s, fleet.GoalUnknown), len(s.Unknown)); unknown > 0 {
		n.Title = "The state of " + fleet.Goals(unknown) + " is unknown"
		if len(s.Unknown) > 0 {
			var names []string
			for _, key := range s.Unknown[:min(len(s.Unknown), 10)] {
				names = append(names, key.String())
			}
			n.Alarm = "goal_state_unknown"
			n.Text += " Among those that were being moved or checked, and may be frozen: " + strings.Join(names, ", ") + ". Start the agents again."
		}
		all = append(all, n)
	}
	if len(all) == 0 {
		return []Notice{{Title: "No Goal is frozen"}}
	}
	return all
}

func frozenNotice(s fleet.Snapshot) Notice {
	n := countGoals(s, fleet.GoalFrozen)
	first := s.Frozen[0]
	long := since(s.At, *first.Frozen)
	if long < frozenAlarmAfter {
		return Notice{Title: countWithVerb(n, "is frozen", "are frozen") + " while moving", Text: fmt.Sprintf("The longest for %s.", human.Span(long))}
	}
	text := fmt.Sprintf("Nobody can write to %s.", first.Key)
	if n > 1 {
		text = fmt.Sprintf("Nobody can write there. The longest is %s.", first.Key)
	}
	text += fmt.Sprintf(" On %s, loopx-migrate status --all leads to the recovery commands.", first.Host)
	moves := first.Move != nil && (first.Move.State == fleet.Running || first.Move.State == fleet.Incident) // its agent is working on it
	for _, h := range s.Hosts {
		h.Problem = "" // an agent that reports a problem is still running
		switch left := h.FrozenAtMost - long; {
		case h.Host != first.Host:
		case HostProblem(h, s.At) != "":
			text += fmt.Sprintf(" Start the agent of %s: it finishes or reverts the move.", h.Host)
		case left > 0 && !moves:
			text += fmt.Sprintf(" In %s the agent of %s unfreezes it.", human.Span(left), h.Host)
		}
	}
	return Notice{Title: countWithVerb(n, "is FROZEN", "are FROZEN") + " for " + human.Span(long), Text: text, Wrong: true, Alarm: "goal_frozen", See: &fleet.Filter{State: string(fleet.GoalFrozen)}}
}

// agentNotice returns one notice about all agents that are silent or report a problem.
func agentNotice(s fleet.Snapshot) (n Notice, some bool) {
	const named = 5
	var problems []string
	for _, h := range s.Hosts {
		if problem := HostProblem(h, s.At); problem != "" {
			if h.Moving > 0 {
				problem += ", and " + countWithVerb(h.Moving, "was moving there, which may be frozen", "were moving there, which may be frozen")
			}
			problems = append(problems, "The agent of "+h.Host+" "+problem)
		}
	}
	const effect = "Its Goals may not move, and their state may be out of date."
	switch {
	case len(problems) == 0:
		return n, false
	case len(problems) == 1:
		return Notice{Title: problems[0], Text: effect, Wrong: true}, true
	}
	text := strings.Join(problems[:min(named, len(problems))], ". ") + "."
	if more := len(problems) - named; more > 0 {
		text += fmt.Sprintf(" And %d more.", more)
	}
	return Notice{Title: fmt.Sprintf("%d agents do not work", len(problems)), Text: text, Wrong: true}, true
}

// HostProblem returns the end of a sentence that begins "The agent of HOST", or "" if the agent works.
func HostProblem(h fleet.HostState, now time.Time) string {
	switch {
	case h.Seen.IsZero():
		return "has never reported"
	case h.Silent(now):
		return "has been silent for " + human.Span(now.Sub(h.Seen))
	case h.Problem != "":
		return "reports a problem: " + h.Problem
	}
	return ""
}

func countWithVerb(n int, one, several string) string {
	if n == 1 {
		return "1 Goal " + one
	}
	return fmt.Sprintf("%s Goals %s", human.Thousands(uint64(n)), several) // #nosec G115 -- a count
}

// countGoals counts the Goals of one standing.
func countGoals(s fleet.Snapshot, standing fleet.Standing) int {
	return s.Count(func(c fleet.GoalCount) bool { return c.Standing == standing })
}

// since returns the time since then. It is never negative, although then may come from another clock.
func since(now, then time.Time) time.Duration { return max(now.Sub(then), 0) }
