package control

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

// Pause keeps any further move in a plan from starting. Running migrations finish.
func Pause(ctx context.Context, l *ledger.Ledger, name string) error {
	return changePhase(ctx, l, name, fleet.Paused, fleet.Moving)
}

// Stop is like Pause, but waiting jobs are dropped. They are created again after Continue.
func Stop(ctx context.Context, l *ledger.Ledger, name string) error {
	return changePhase(ctx, l, name, fleet.Stopped, fleet.Moving, fleet.Paused)
}

// changePhase sets a plan's phase to to, provided that it is in one of the phases from.
func changePhase(ctx context.Context, l *ledger.Ledger, name string, to fleet.Phase, from ...fleet.Phase) error {
	return l.Change(ctx, name, func(c *ledger.Change) error {
		if slices.Contains(from, c.Phase) {
			return setPhaseAndLog(ctx, c, to, c.Me+" "+string(to)+" it")
		}
		return failure.Refuse(failure.KindRefused, "plan_phase", "plan %s is not running: it is %s; nothing was changed", name, c.Phase)
	})
}

func setPhaseAndLog(ctx context.Context, c *ledger.Change, phase fleet.Phase, why string) error {
	if err := c.Become(ctx, phase, why); err != nil {
		return err
	}
	return c.Note(ctx, "%s: %s", phase, why)
}

// Continue resumes a paused or stopped plan. Goals that failed must be retried or skipped first; otherwise it
// refuses, and returns the first of them.
func Continue(ctx context.Context, l *ledger.Ledger, name string) (first *fleet.Item, err error) {
	err = l.Change(ctx, name, func(c *ledger.Change) error {
		if c.Phase != fleet.Paused && c.Phase != fleet.Stopped {
			return failure.Refuse(failure.KindRefused, "plan_phase", "plan %s is neither paused nor stopped: it is %s; nothing was changed", name, c.Phase)
		}
		surprises, err := c.Open(ctx, nil, fleet.Returned, fleet.Differs, fleet.Incident)
		if err != nil {
			return err
		}
		unchecked, err := c.Unchecked(ctx)
		if err != nil {
			return err
		}
		surprises = append(surprises, slices.DeleteFunc(unchecked, func(i fleet.Item) bool { return i.Health.Pending })...)
		if len(surprises) > 0 {
			first = &surprises[0]
			return failure.Refuse(failure.KindRefused, "surprise_open", "%s (%s): %s. Find out why, then retry it or skip it. Others like it: %d",
				first.Key, fleet.Word(first.State), cmp.Or(first.Health.Sentence, first.Progress.Sentence), len(surprises)-1)
		}
		if err := c.Become(ctx, fleet.Moving, ""); err != nil {
			return err
		}
		return c.Note(ctx, "continued")
	})
	return first, err
}

// Retry repeats the request of a Goal that was held or failed. It begins once its plan runs. A Goal that failed
// its health check is checked again at once.
func Retry(ctx context.Context, l *ledger.Ledger, name string, goal fleet.Key) error {
	return l.Change(ctx, name, func(c *ledger.Change) error {
		item, err := findOpenRequest(ctx, c, goal)
		if err != nil {
			return err
		}
		if item.Health.Failed || item.Health.Pending {
			if err := c.Check(ctx, item.ID); err != nil {
				return err
			}
			return c.Note(ctx, "requested a new health check of %s", goal)
		}
		if state := item.Progress.State; state != fleet.Held && !state.Surprise() {
			return failure.Refuse(failure.KindRefused, "nothing_to_retry", "%s is %s: only what is held or went wrong can be retried; nothing was changed", goal, state)
		}
		if err := c.Again(ctx, "retried", item.ID); err != nil {
			return err
		}
		return c.Note(ctx, "retried %s", goal)
	})
}

// RetryHeld repeats the requests of all held Goals, and returns their number. Failed Goals must be retried one by one.
func RetryHeld(ctx context.Context, l *ledger.Ledger, name string) (goals int, err error) {
	err = l.Change(ctx, name, func(c *ledger.Change) error {
		ids, err := heldRequestIDs(ctx, c)
		if err != nil {
			return err
		}
		goals = len(ids)
		if err := c.Again(ctx, "retried", ids...); err != nil {
			return err
		}
		return c.Note(ctx, "retried what was held: %s", fleet.Goals(goals))
	})
	return goals, err
}

// Skip takes a Goal out of its plan and leaves it as it is. It refuses a Goal that has moved and is still being
// checked, and one whose agent stopped reporting during its move; use SkipAnyway for those.
func Skip(ctx context.Context, l *ledger.Ledger, name string, goal fleet.Key, reason string) error {
	return skipGoal(ctx, l, name, goal, reason, false)
}

// SkipAnyway is like Skip, but also skips a Goal that is still being checked or whose agent is silent. The next
// wave may then begin without it.
func SkipAnyway(ctx context.Context, l *ledger.Ledger, name string, goal fleet.Key, reason string) error {
	return skipGoal(ctx, l, name, goal, reason, true)
}

func skipGoal(ctx context.Context, l *ledger.Ledger, name string, goal fleet.Key, reason string, anyway bool) error {
	if err := checkReason(reason); err != nil {
		return err
	}
	return l.Change(ctx, name, func(c *ledger.Change) error {
		item, err := findOpenRequest(ctx, c, goal)
		if err != nil {
			return err
		}
		silent, err := c.Silent(ctx, goal.Host)
		if err != nil {
			return err
		}
		switch state := item.Progress.State; {
		case state == fleet.Running && !silent:
			return failure.Refuse(failure.KindRefused, "goal_running", "%s moves right now; wait until it has, nothing was changed", goal)
		case state == fleet.Running && !anyway:
			return failure.Refuse(failure.KindRefused, "agent_silent",
				"the agent of %s fell silent while %s moved: it may be in either store, or frozen until the agent is back; nothing was changed", goal.Host, goal)
		case (state == fleet.Moved || item.Health.Pending) && !item.Health.Failed && !anyway:
			return failure.Refuse(failure.KindRefused, "goal_moved", "%s has moved, and is still being checked: the next wave may begin without the rest of that, and %s stays moved; nothing was changed", goal, goal.Goal)
		}
		if err := c.Skip(ctx, reason, item.ID); err != nil {
			return err
		}
		if state := item.Progress.State; state == fleet.Moved || state == fleet.Settled {
			if err := c.Waive(ctx, item.ID, reason); err != nil {
				return err
			}
		}
		return logSkipAndFinishIfEmpty(ctx, c, goal.String(), reason)
	})
}

// SkipRest takes all Goals that have not begun to move out of a plan, and returns their number. A plan with no
// Goals left is done, and other plans can take them.
func SkipRest(ctx context.Context, l *ledger.Ledger, name, reason string) (goals int, err error) {
	return skipGoals(ctx, l, name, reason, func(c *ledger.Change) (int, error) {
		if c.Phase == fleet.Moving {
			return 0, failure.Refuse(failure.KindRefused, "plan_phase", "plan %s is running; pause it first, nothing was changed", name)
		}
		return c.SkipRest(ctx, reason)
	})
}

// SkipHeld takes all held Goals out of a plan, and returns their number.
func SkipHeld(ctx context.Context, l *ledger.Ledger, name, reason string) (goals int, err error) {
	return skipGoals(ctx, l, name, reason, func(c *ledger.Change) (int, error) {
		ids, err := heldRequestIDs(ctx, c)
		if err != nil {
			return 0, err
		}
		return len(ids), c.Skip(ctx, reason, ids...)
	})
}

func skipGoals(ctx context.Context, l *ledger.Ledger, name, reason string, skip func(*ledger.Change) (int, error)) (goals int, err error) {
	if err := checkReason(reason); err != nil {
		return 0, err
	}
	err = l.Change(ctx, name, func(c *ledger.Change) error {
		if goals, err = skip(c); err != nil {
			return err
		}
		return logSkipAndFinishIfEmpty(ctx, c, fleet.Goals(goals), reason)
	})
	return goals, err
}

// heldRequestIDs returns the ids of the plan's held requests, and refuses if there are none.
func heldRequestIDs(ctx context.Context, c *ledger.Change) ([]string, error) {
	items, err := c.Open(ctx, nil, fleet.Held)
	if err != nil {
		return nil, err
	}
	if len(items) == 0 {
		return nil, failure.Refuse(failure.KindRefused, "nothing_held", "plan %s has no Goal that is held; nothing was changed", c.Name)
	}
	ids := make([]string, len(items))
	for i, item := range items {
		ids[i] = item.ID
	}
	return ids, nil
}

func checkReason(reason string) error {
	if strings.TrimSpace(reason) == "" {
		return failure.Refuse(failure.KindUsage, "reason_missing", "--reason is needed: it goes on record")
	}
	return checkLabelsShareable(reason)
}

func logSkipAndFinishIfEmpty(ctx context.Context, c *ledger.Change, what, reason string) error {
	if err := c.Note(ctx, "skipped %s: %s", what, reason); err != nil {
		return err
	}
	if left, err := c.Left(ctx); err != nil || left || c.Phase == fleet.Done {
		return err
	}
	// A running plan ends through its last gate, and no plan ends while a check is open.
	if gate, err := c.Gate(ctx); err != nil || gate.Failed+gate.Pending > 0 || gate.Goals > 0 && c.Phase == fleet.Moving {
		return err
	}
	return setPhaseAndLog(ctx, c, fleet.Done, "no Goal is left")
}

// findOpenRequest returns the plan's open request for a Goal, or else the one whose health check has not passed.
func findOpenRequest(ctx context.Context, c *ledger.Change, goal fleet.Key) (fleet.Item, error) {
	items, err := c.Open(ctx, &goal)
	if err == nil && len(items) == 0 {
		items, err = c.Unchecked(ctx)
		items = slices.DeleteFunc(items, func(i fleet.Item) bool { return i.Key != goal })
	}
	if err != nil {
		return fleet.Item{}, err
	}
	if len(items) == 0 {
		return fleet.Item{}, failure.Refuse(failure.KindRefused, "goal_not_open", "plan %s has nothing to do for %s; nothing was changed", c.Name, goal)
	}
	return items[0], nil
}
