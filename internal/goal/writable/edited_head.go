package writable

import (
	"cmp"
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// NeedsAdopt is the code of an obstacle that adopt removes.
const NeedsAdopt = "store_damaged"

// findEditedHead returns the obstacle of a server that refuses to commit on the given head, or nil.
func findEditedHead(ctx context.Context, g *storeops.Goal, live manifest.Binding, head authority.Head) (*Finding, error) {
	if live.Kind != authority.KindPostgreSQL || head.Cursor == 0 {
		return nil, nil
	}
	err := g.With(ctx, g.Live(live, driver.AccessReadOnly), func(store authority.History) error {
		if s, able := store.(driver.HeadVerifier); able {
			return s.VerifyHead(ctx, head)
		}
		return nil
	})
	if !diagnosis.IsDamaged(err) || diagnosis.IsUnread(err) { // a corrupt page is no edit
		return nil, err
	}
	return &Finding{
		Code:   NeedsAdopt,
		Cause:  "its head in PostgreSQL is not the state of its last commit, as after an edit of authority_heads",
		Remedy: "undo that edit, or have the Goal's owner run adopt",
	}, nil
}

// ServerWithHead is Server for a caller that has read the head, which it checks too.
func ServerWithHead(ctx context.Context, g *storeops.Goal, live manifest.Binding, head authority.Head) (Report, error) {
	var r Report
	err := checker{goal: g, report: &r}.checkHeadAndPostgres(ctx, live, head)
	return r, err
}

// checkHeadAndPostgres checks the head last, because a lock or a missing privilege would stop that query too.
func (c checker) checkHeadAndPostgres(ctx context.Context, live manifest.Binding, head authority.Head) error {
	err := c.checkPostgres(ctx, live)
	isUnread := err != nil && !diagnosis.IsDamaged(err) // a trial commit fails on an edited head
	if isUnread || c.report.Obstacle != nil {
		return err
	}
	edited, unchecked := findEditedHead(ctx, c.goal, live, head)
	if edited == nil {
		return cmp.Or(err, unchecked)
	}
	c.report.Obstacle = edited
	return nil
}
