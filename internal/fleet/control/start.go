package control

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/fleet/wave"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Start describes how a plan starts.
type Start struct {
	Digest string      `json:"digest"`
	Waves  []fleet.Lot `json:"waves"`
	Served bool        `json:"served"` // a server runs, which releases waves
	Layout string      `json:"layout"` // the wave sizes, as --waves takes them
	sizes  []int
}

// Preview describes how a plan would start, and refuses one that cannot. If waves is empty, the plan's own sizes apply.
func Preview(ctx context.Context, l *ledger.Ledger, name, waves string) (s Start, err error) {
	err = l.View(ctx, name, func(v *ledger.View) (err error) {
		if s.Digest, err = planDigest(ctx, v); err != nil {
			return err
		}
		return s.checkPlanAndLayOutWaves(ctx, v, waves)
	})
	return s, err
}

// Waves lays out the waves of a draft for its approver, whether or not it can start yet.
func Waves(ctx context.Context, l *ledger.Ledger, name string) (lots []fleet.Lot, err error) {
	err = l.View(ctx, name, func(v *ledger.View) error {
		var s Start
		if _, err := s.computeWaveSizes(ctx, v, ""); err != nil {
			return err
		}
		lots, err = v.Lots(ctx, s.sizes)
		return err
	})
	return lots, err
}

// RehearsedChanges returns, by Goal, what LoopX will answer differently after a plan's moves, as far as the agents have
// rehearsed them.
func RehearsedChanges(ctx context.Context, l *ledger.Ledger, name string) (map[string][]string, error) {
	changes := map[string][]string{}
	err := l.View(ctx, name, func(v *ledger.View) error {
		if !v.Limits.Rehearse {
			return nil
		}
		return v.Listed(ctx, func(item fleet.Item) error {
			for _, f := range item.Progress.Findings {
				if f.Code == reason.AdviceDiffers {
					changes[item.String()] = append(changes[item.String()], f.Record)
				}
			}
			return nil
		})
	})
	return changes, err
}

// Execute starts a plan if it still has this digest. The server then releases its first wave.
func Execute(ctx context.Context, l *ledger.Ledger, name, waves, digest string) (s Start, err error) {
	err = l.Change(ctx, name, func(c *ledger.Change) (err error) {
		if s.Digest, err = checkPlanDigest(ctx, c, digest); err != nil {
			return err
		}
		if err := s.checkPlanAndLayOutWaves(ctx, &c.View, waves); err != nil {
			return err
		}
		if err := c.Begin(ctx, s.sizes, s.Digest); err != nil {
			return err
		}
		return c.Note(ctx, "started in waves %s", s.Layout)
	})
	return s, err
}

// computeWaveSizes works out how many Goals each wave of a draft has.
func (s *Start) computeWaveSizes(ctx context.Context, v *ledger.View, waves string) (found fleet.Forecast, err error) {
	if err := requireDraft(v.Plan); err != nil {
		return found, err
	}
	if found, err = v.Forecast(ctx); err != nil {
		return found, err
	}
	s.Layout = cmp.Or(waves, v.Limits.Waves, wave.Default)
	if s.sizes, err = wave.Sizes(s.Layout, found.Goals); err != nil {
		return found, failure.Refuse(failure.KindUsage, "waves_invalid", "--waves: %v", err)
	}
	return found, nil
}

// checkPlanAndLayOutWaves refuses a plan that cannot start, and otherwise lays out its waves.
func (s *Start) checkPlanAndLayOutWaves(ctx context.Context, v *ledger.View, waves string) error {
	found, err := s.computeWaveSizes(ctx, v, waves)
	if err != nil {
		return err
	}
	if err := checkGoalsReady(found); err != nil {
		return err
	}
	if moved, err := v.Overtaken(ctx); err != nil {
		return err
	} else if len(moved) > 0 {
		return failure.Refuse(failure.KindRefused, "goal_unfit", "%s has moved since this rollback was planned (%s in all): skip it; nothing was changed", moved[0], fleet.Goals(len(moved)))
	}
	plans, err := v.Rivals(ctx)
	if err != nil {
		return err
	}
	rivals := map[string]int{}
	for plan, goals := range plans {
		rivals["in plan "+plan] = goals
	}
	switch {
	case len(rivals) > 0:
		return failure.Refuse(failure.KindRefused, "goal_in_other_plan", "other plans move some of these Goals already: %s; skip them here, nothing was changed", formatCounts(rivals))
	case v.Limits.Second && v.Approved == "":
		return failure.Refuse(failure.KindRefused, "approval_missing", "plan %s asks for a second person, and nobody has approved it; nothing was changed", v.Name)
	case v.Limits.Second && v.Digest != s.Digest:
		return failure.Refuse(failure.KindRefused, "approval_outdated", "plan %s has changed since %s approved it; nothing was changed", v.Name, v.Approved)
	}
	if v.Approved != "" && v.Digest == s.Digest && v.Limits.Waves != "" {
		if approved, err := wave.Sizes(v.Limits.Waves, found.Goals); err != nil || !slices.Equal(approved, s.sizes) {
			return failure.Refuse(failure.KindRefused, "waves_not_approved", "%s approved the waves %s, not %s; other waves need plan --waves and a new approval", v.Approved, v.Limits.Waves, s.Layout)
		}
	}
	if s.Served, err = v.Served(ctx); err != nil {
		return err
	}
	s.Waves, err = v.Lots(ctx, s.sizes)
	return err
}

// checkGoalsReady refuses to start while a Goal is not ready, clashes with another, or is expected to exceed the
// stall limit.
func checkGoalsReady(found fleet.Forecast) error {
	missing := found.Goals - found.States[fleet.Ready]
	switch {
	case len(found.Clashes) > 0:
		return failure.Refuse(failure.KindRefused, "goal_id_clash", "%s and %s have the same id and would move to the same PostgreSQL tenant; skip one, or give its agent another --tenant",
			found.Clashes[0], found.Clashes[1])
	case missing == 0 && found.Slow > 0:
		return failure.Refuse(failure.KindRefused, "stall_over_limit", "%s would keep writers waiting for longer than the plan allows, and so undo the move; "+
			"skip what is slow, and plan it with a longer --max-stall", fleet.Goals(found.Slow))
	case missing == 0:
		return nil
	}
	why := map[string]int{}
	for _, h := range found.Holds {
		why["with "+h.Code] += h.Goals
	}
	if n := found.States[fleet.Waiting]; n > 0 {
		why["not seen yet"] = n
	}
	return failure.Refuse(failure.KindRefused, "goals_not_ready", "not ready: %d of %s (%s); accept what holds them, or skip them; nothing was changed", missing, fleet.Goals(found.Goals), formatCounts(why))
}
