package control

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

// planDigest returns the digest of what a plan would do now. It is the SHA-256 of lines of JSON: the target with
// the limits, then each Goal with its findings and accepted holds, ordered by key.
func planDigest(ctx context.Context, v *ledger.View) (string, error) {
	sum := sha256.New()
	lines := json.NewEncoder(sum)
	if err := lines.Encode([]any{v.Target, v.Limits}); err != nil {
		return "", err
	}
	err := v.Listed(ctx, func(item fleet.Item) error {
		return lines.Encode([]any{item.Key, normalizeFindings(item.Progress.Findings), normalizeFindings(item.Accepted)})
	})
	return fmt.Sprintf("sha256:%x", sum.Sum(nil)), err
}

// normalizeFindings returns findings sorted by code and record, without their descriptions.
func normalizeFindings(findings []fleet.Finding) []fleet.Finding {
	all := slices.SortedFunc(slices.Values(findings), func(a, b fleet.Finding) int {
		return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(a.Record, b.Record))
	})
	for i := range all {
		all[i].Detail = ""
	}
	return all
}

// checkPlanDigest returns the plan's current digest, and a refusal if given differs from it.
func checkPlanDigest(ctx context.Context, c *ledger.Change, given string) (string, error) {
	today, err := planDigest(ctx, &c.View)
	if err != nil {
		return "", err
	}
	return today, checkDigest(given, today, "plan "+c.Name)
}

// checkDigest refuses to execute something that has changed since its preview.
func checkDigest(given, today, what string) error {
	if given == today {
		return nil
	}
	return failure.Refuse(failure.KindConflict, "plan_changed", "%s is not what it was: its digest is %s today; look at it again, nothing was changed", what, today)
}

// Approve records that the session user approves a plan as it is. Neither its author nor anyone who changed it can.
func Approve(ctx context.Context, l *ledger.Ledger, name, digest string) error {
	return l.Change(ctx, name, func(c *ledger.Change) error {
		if err := requireDraft(c.Plan); err != nil {
			return err
		}
		if c.MadeBy == c.Me {
			return failure.Refuse(failure.KindRefused, "author_cannot_approve", "%s made this plan, so somebody else has to approve it", c.Me)
		}
		if edited, err := c.Edited(ctx); err != nil {
			return err
		} else if edited {
			return failure.Refuse(failure.KindRefused, "editor_cannot_approve", "%s changed this plan's limits or waves or accepted its holds, so somebody else has to approve it", c.Me)
		}
		today, err := checkPlanDigest(ctx, c, digest)
		if err != nil {
			return err
		}
		if err := c.Approve(ctx, today); err != nil {
			return err
		}
		return c.Note(ctx, "approved %s", today)
	})
}
