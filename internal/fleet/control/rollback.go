package control

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

// Part is a wave of a plan, or one Goal.
type Part struct {
	Wave int
	Goal *fleet.Key
}

// ParsePart reads the number of a wave, or HOST/REGISTRY/GOAL.
func ParsePart(text string) (Part, error) {
	if wave, err := strconv.Atoi(text); err == nil && wave > 0 {
		return Part{Wave: wave}, nil
	}
	goal, err := fleet.ParseKey(text)
	if err != nil {
		return Part{}, failure.Refuse(failure.KindUsage, "argument_value", "%q is neither the number of a wave nor HOST/REGISTRY/GOAL", text)
	}
	return Part{Goal: &goal}, nil
}

// String is what ParsePart reads.
func (p Part) String() string {
	if p.Goal != nil {
		return p.Goal.String()
	}
	return strconv.Itoa(p.Wave)
}

// displayName returns "wave N" or the Goal's key, for messages.
func (p Part) displayName() string {
	if p.Goal != nil {
		return p.Goal.String()
	}
	return "wave " + strconv.Itoa(p.Wave)
}

// Back is the preview of a rollback.
type Back struct {
	Digest string      `json:"digest"` // of the requests that it rolls back
	Goals  []fleet.Key `json:"goals"`
	// Stay counts the wave's other Goals by state: they have not moved, or are already rolled back.
	Stay map[fleet.State]int `json:"stay,omitempty"`
	// Waiting are requests of other plans that wait to move some of the Goals. If there are any, the rollback is
	// refused.
	Waiting []fleet.Item `json:"waiting,omitempty"`
	// Holds counts the Goals for each hold that their agents found when they last previewed a rollback.
	Holds map[string]int `json:"holds,omitempty"`
	// Plan is an unused name for DraftRollback.
	Plan string `json:"plan,omitempty"`
}

// LookBack previews a rollback. It lists the Goals that moved and that no other plan has touched since.
func LookBack(ctx context.Context, l *ledger.Ledger, name string, part Part) (b Back, err error) {
	err = l.View(ctx, name, func(v *ledger.View) error {
		_, err := b.selectGoals(ctx, v, part)
		return err
	})
	return b, err
}

// Rollback asks the agents to roll back a wave or a Goal at once, provided that digest still matches the preview.
// It stops the plan if that is running or paused.
func Rollback(ctx context.Context, l *ledger.Ledger, name string, part Part, digest string) (b Back, err error) {
	err = l.Change(ctx, name, func(c *ledger.Change) error {
		requests, err := b.selectGoals(ctx, &c.View, part)
		if err != nil {
			return err
		}
		if err := checkDigest(digest, b.Digest, "the rollback of "+part.displayName()); err != nil {
			return err
		}
		if c.Phase == fleet.Moving || c.Phase == fleet.Paused {
			if err := setPhaseAndLog(ctx, c, fleet.Stopped, fmt.Sprintf("%s rolls back %s", c.Me, part.displayName())); err != nil {
				return err
			}
		}
		if err := c.Return(ctx, requests); err != nil {
			return err
		}
		return c.Note(ctx, "rollback of %s: %s", part.displayName(), fleet.Goals(len(requests)))
	})
	return b, err
}

// DraftRollback makes a new plan that rolls back a part of another one, which is stopped if it runs. The new plan is
// previewed, approved and started like any other, and needs a second person if the other one did.
func DraftRollback(ctx context.Context, l *ledger.Ledger, name string, part Part, as string) (b Back, err error) {
	plan := fleet.Plan{Name: as, Target: "source", Reverts: name, Limits: fleet.Limits{Waves: "rest"}}
	if err := validatePlan(plan); err != nil {
		return b, err
	}
	err = l.Change(ctx, name, func(c *ledger.Change) error {
		requests, err := b.selectGoals(ctx, &c.View, part)
		if err != nil {
			return err
		}
		b.Plan, plan.Limits.Second = as, c.Limits.Second
		if err := c.DraftRollback(ctx, plan, requests, b.Goals); err != nil {
			return err
		}
		why := fmt.Sprintf("%s planned the rollback of %s as %s", c.Me, part.displayName(), as)
		if c.Phase == fleet.Moving || c.Phase == fleet.Paused {
			return setPhaseAndLog(ctx, c, fleet.Stopped, why)
		}
		return c.Note(ctx, "%s", why)
	})
	return b, err
}

// countRollbackHolds counts the Goals by the holds of their rollbacks. The findings of an attempted rollback
// replace those of an older preview.
func countRollbackHolds(moved, held []fleet.Item) map[string]int {
	found := map[fleet.Key][]string{}
	for _, item := range held {
		for _, f := range item.Progress.Findings {
			found[item.Key] = append(found[item.Key], f.Code)
		}
	}
	counts := map[string]int{}
	for _, item := range moved {
		codes, tried := found[item.Key]
		if !tried {
			codes = item.Progress.RollbackHolds
		}
		for _, code := range slices.Compact(slices.Sorted(slices.Values(codes))) {
			counts[code]++
		}
	}
	return counts
}

func (b *Back) selectGoals(ctx context.Context, v *ledger.View, part Part) (requests []string, err error) {
	items, err := v.Returning(ctx, part.Wave, part.Goal)
	if err != nil {
		return nil, err
	}
	if len(items) == 0 {
		return nil, failure.Refuse(failure.KindRefused, "nothing_moved", "plan %s has moved nothing of %s that could be rolled back; nothing was changed", v.Name, part.displayName())
	}
	for _, item := range items {
		requests, b.Goals = append(requests, item.ID), append(b.Goals, item.Key)
	}
	b.Digest = fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(strings.Join(requests, "\n"))))
	if b.Waiting, err = v.Waiting(ctx, requests); err != nil {
		return nil, err
	}
	if len(b.Waiting) > 0 {
		first := b.Waiting[0]
		return nil, failure.Refuse(failure.KindRefused, "goal_in_other_plan", "%s waits in plan %s, which would move it on: skip it there first. Others like it: %d; nothing was changed",
			first.Key, first.Plan, len(b.Waiting)-1)
	}
	held, err := v.Open(ctx, nil, fleet.Held)
	if err != nil {
		return nil, err
	}
	b.Holds = countRollbackHolds(items, held)
	if b.Plan, err = v.RollbackName(ctx); err != nil {
		return nil, err
	}
	b.Stay, err = v.Staying(ctx, part.Wave, requests)
	return requests, err
}
