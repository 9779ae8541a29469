package health

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// warnOfRetiredStoreChanges reports a fenced or retired source that was written to, damaged or deleted.
func (x examination) warnOfRetiredStoreChanges(ctx context.Context) {
	h := &x.Health
	for _, violation := range x.Tripped {
		text := violation.Detail
		if x.isOnlyRetiredStoreGone() {
			text += ". If it was deleted on purpose, run " + spellGivingUpRollback(ctx, x.env)
			h.warn(hold.RetiredWritten, text)
		} else {
			h.warnOfWorkAtRisk(hold.RetiredWritten, text)
		}
		if h.err == nil {
			h.err = failure.Refuse(failure.KindRefused, hold.RetiredWritten, "%s", violation.Detail)
		}
	}
}

// isOnlyRetiredStoreGone reports whether the Goal has settled in its new store, and the old one is nowhere.
func (x examination) isOnlyRetiredStoreGone() bool {
	p := x.Position
	return p.Row().Idle && p.Leads == states.RoleTarget && p.A.Where == states.WhereNowhere
}

func spellGivingUpRollback(ctx context.Context, env *observe.Env) string {
	return cmdline.GoalCommand(ctx, env.Place.GoalID(), "prune --accept rollback_given_up --reason WHY --confirm")
}
