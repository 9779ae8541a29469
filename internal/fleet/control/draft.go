package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/fleet/wave"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Drafted counts the selected Goals that were added to a plan, and those that were left out.
type Drafted struct {
	Goals int            `json:"goals"`
	Left  map[string]int `json:"left_out"` // how many, by the reason
}

// Draft creates a plan for the Goals that a filter selects, or for the named ones. Their agents preview each one,
// and nothing moves.
func Draft(ctx context.Context, l *ledger.Ledger, plan fleet.Plan, filter fleet.Filter, named []fleet.Key) (Drafted, error) {
	if err := validatePlan(plan); err != nil {
		return Drafted{}, err
	}
	candidates, err := l.Candidates(ctx, filter, named)
	if err != nil {
		return Drafted{}, err
	}
	if len(candidates) == 0 && filter.Host != "" {
		if known, err := l.Knows(ctx, filter.Host); err != nil || !known {
			return Drafted{}, cmp.Or(err, error(failure.Refuse(failure.KindRefused, "host_unknown", "the fleet has no host %q; nothing was planned", filter.Host)))
		}
	}
	for _, key := range named {
		if !slices.ContainsFunc(candidates, func(c fleet.Candidate) bool { return c.Key == key }) {
			return Drafted{}, failure.Refuse(failure.KindRefused, "goal_unknown", "the fleet has no Goal %s; nothing was planned", key)
		}
	}
	var goals []fleet.Key
	d := Drafted{Left: map[string]int{}}
	for _, c := range candidates {
		why := exclusionReason(c, plan.Target)
		switch {
		case why == "":
			goals = append(goals, c.Key)
		case named != nil:
			return Drafted{}, failure.Refuse(failure.KindRefused, "goal_unfit", "%s cannot be in this plan: it is %s; nothing was planned", c.Key, why)
		default:
			d.Left[why]++
		}
	}
	if d.Goals = len(goals); d.Goals == 0 {
		return d, failure.Refuse(failure.KindRefused, "no_goals", "no Goal is left for this plan%s; nothing was planned", d.Without())
	}
	return d, l.Draft(ctx, plan, goals)
}

// validatePlan refuses an invalid name or invalid wave sizes.
func validatePlan(plan fleet.Plan) error {
	if !fleet.Name(plan.Name) {
		return failure.Refuse(failure.KindUsage, "argument_value", "%q cannot name a plan: write up to 60 lower-case letters and digits, with single dots and hyphens between them", plan.Name)
	}
	if _, err := wave.Sizes(cmp.Or(plan.Limits.Waves, wave.Default), 1); err != nil {
		return failure.Refuse(failure.KindUsage, "waves_invalid", "--waves: %v", err)
	}
	return nil
}

// exclusionReason says why a Goal cannot be in a plan, or returns "" if it can.
func exclusionReason(c fleet.Candidate, target string) string {
	switch {
	case c.Standing == fleet.GoalOrphan:
		return "orphaned"
	case c.Standing == fleet.GoalElsewhere:
		return "with another host or runtime root"
	case c.Authority == target:
		return "in " + target + " already"
	case c.Plan != "":
		return "in plan " + c.Plan
	}
	return ""
}

// Without returns a clause that says which Goals were left out, or "" if none were.
func (d Drafted) Without() string {
	if len(d.Left) == 0 {
		return ""
	}
	return ", without " + formatCounts(d.Left)
}

// formatCounts lists counts with their labels, the highest first.
func formatCounts(counts map[string]int) string {
	words := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(counts[b]-counts[a], strings.Compare(a, b))
	})
	for i, what := range words {
		words[i] = fmt.Sprintf("%d %s", counts[what], what)
	}
	return strings.Join(words, ", ")
}

// Look returns a plan with the results of its previews. Its digest is the current one for a draft, and otherwise
// the one that it was started with.
func Look(ctx context.Context, l *ledger.Ledger, name string) (plan fleet.Plan, found fleet.Forecast, err error) {
	err = l.View(ctx, name, func(v *ledger.View) (err error) {
		if plan = v.Plan; plan.Began == nil {
			if plan.Digest, err = planDigest(ctx, v); err != nil {
				return err
			}
			if plan.Digest != v.Digest {
				plan.Approved = "" // the approval was of an earlier version
			}
		}
		found, err = v.Forecast(ctx)
		return err
	})
	return plan, found, err
}

// Again has the agents preview a draft again.
func Again(ctx context.Context, l *ledger.Ledger, name string) error {
	return l.Change(ctx, name, func(c *ledger.Change) error {
		if err := requireDraft(c.Plan); err != nil {
			return err
		}
		if err := c.AgainAll(ctx, "previewed again"); err != nil {
			return err
		}
		return c.Note(ctx, "previewed again")
	})
}

// Limit changes the limits of a draft. Its agents preview it again.
func Limit(ctx context.Context, l *ledger.Ledger, name string, change func(fleet.Limits) (fleet.Limits, error)) error {
	return l.Change(ctx, name, func(c *ledger.Change) error {
		if err := requireDraft(c.Plan); err != nil {
			return err
		}
		limits, err := change(c.Limits)
		if err != nil {
			return err
		}
		if err := validatePlan(fleet.Plan{Name: name, Limits: limits}); err != nil {
			return err
		}
		if c.Reverts != "" && (limits.Stopped || limits.Rehearse || limits.Handoff != "") {
			return failure.Refuse(failure.KindUsage, "flag_without_effect", "--writers-stopped, --handoff-mode and --rehearse do not apply to a rollback plan")
		}
		if c.Limits.Second && !limits.Second {
			return failure.Refuse(failure.KindRefused, "second_person_stays", "plan %s was made with --second-person, and that cannot be taken back", name)
		}
		if err := c.Limit(ctx, limits); err != nil {
			return err
		}
		if err := c.AgainAll(ctx, "other limits"); err != nil {
			return err
		}
		return c.Note(ctx, "changed the limits, previewed again")
	})
}

// requireDraft refuses a plan that has been started.
func requireDraft(p fleet.Plan) error {
	if p.Phase == fleet.Draft {
		return nil
	}
	return failure.Refuse(failure.KindRefused, "plan_started", "plan %s has been started, and is %s; nothing was changed", p.Name, p.Phase)
}

// Accepted counts the holds that Accept accepted, and their Goals.
type Accepted struct {
	Holds int `json:"holds"`
	Goals int `json:"goals"`
}

// Accept accepts a plan's holds with these codes, but only those that its agents listed. They preview these Goals again.
func Accept(ctx context.Context, l *ledger.Ledger, name string, codes []string, owner, reason string) (a Accepted, err error) {
	if strings.TrimSpace(owner) == "" || strings.TrimSpace(reason) == "" {
		return a, failure.Refuse(failure.KindUsage, "acceptance_incomplete", "--accept needs --owner and --reason: both go on record")
	}
	if err := checkLabelsShareable(owner, reason); err != nil {
		return a, err
	}
	for _, code := range codes {
		if hold.ByRecord(code) {
			return a, failure.Refuse(failure.KindUsage, "hold_accepted_by_record",
				"%s may stand for lost commits, so nobody accepts it for a whole plan: read what it says, and accept it on its host, with its record, or skip the Goal", code)
		}
	}
	err = l.Change(ctx, name, func(c *ledger.Change) error {
		if c.Phase != fleet.Draft && c.Limits.Second {
			return failure.Refuse(failure.KindRefused, "plan_approved", "plan %s was approved as it is: skip the Goal and plan it again; for a held rollback, run rollback with --as", name)
		}
		if err := checkHoldsAcceptable(ctx, c, codes); err != nil {
			return err
		}
		if a.Holds, a.Goals, err = c.Accept(ctx, codes, owner, reason); err != nil {
			return err
		}
		return c.Note(ctx, "accepted %s (holds: %d, in %s) for %s: %s", strings.Join(codes, ", "), a.Holds, fleet.Goals(a.Goals), owner, reason)
	})
	return a, err
}

// checkHoldsAcceptable refuses a code for which the agents listed no acceptable hold.
func checkHoldsAcceptable(ctx context.Context, c *ledger.Change, codes []string) error {
	listed, err := c.Acceptable(ctx)
	if err != nil {
		return err
	}
	found, err := c.Forecast(ctx)
	if err != nil {
		return err
	}
	waiting := found.States[fleet.Waiting]
	for _, code := range codes {
		may, known := listed[code]
		switch {
		case known && !may:
			return failure.Refuse(failure.KindRefused, "hold_not_acceptable", "the hold %s cannot be accepted; see loopx-migrate explain %[1]s", code)
		case !known && waiting > 0:
			return failure.Refuse(failure.KindRefused, "not_seen_yet", "no Goal is known to be held by %s, and %s must still be seen; try again then", code, fleet.Goals(waiting))
		case !known && !isObsoleteHold(code):
			return failure.Refuse(failure.KindUsage, "acceptance_without_hold", "no Goal of the plan is held by %s", code)
		}
	}
	return nil
}

// isObsoleteHold reports whether only earlier releases raised a hold. loopx-migrate allows accepting such a hold
// even if it is absent.
func isObsoleteHold(code string) bool {
	_, err := hold.Accept(nil, []manifest.Accepted{{Hold: code}})
	return err == nil
}

// checkLabelsShareable refuses placeholders, and labels with data that evidence must not contain. Agents pass the labels
// to loopx-migrate, which would refuse them only later.
func checkLabelsShareable(labels ...string) error {
	for _, label := range labels {
		if slices.Contains([]string{human.OwnerToFill, human.ReasonToFill}, strings.ToUpper(strings.TrimSpace(label))) {
			return failure.Refuse(failure.KindUsage, "placeholder_unfilled", "%q is a placeholder: replace it, because it goes on record; nothing was changed", label)
		}
	}
	text, err := json.Marshal(labels)
	if err != nil {
		return err
	}
	var private *evidence.PrivateError
	if err := (evidence.Private{}).Scan("plan.json", text); !errors.As(err, &private) {
		return err
	}
	return failure.Refuse(failure.KindUsage, "label_private", "--owner and --reason go on record and into evidence, and one of them holds %s; nothing was changed", private.What)
}
