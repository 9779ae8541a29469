package health

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// checkServerForDamage leads out of a server whose damage has made an earlier check fail.
func (x examination) checkServerForDamage(ctx context.Context, head authority.Head) {
	h := &x.Health
	if x.seen.Authority().Tenant == "" || h.Joined || !x.Position.Live() {
		return
	}
	defect := h.err
	if h.Reason == loopx.CheckFailed && !diagnosis.IsDamaged(defect) {
		defect = x.readLastCommit(ctx, head)
	}
	switch {
	case diagnosis.IsDamaged(h.err): // the check of a write could not be finished
		h.Answer = Yes // so that the cause is not repeated as a warning
		h.downgradeAnswer(No, h.Reason, diagnosis.Describe(h.err))
		refusal := *failure.AsRefusal(h.err)
		refusal.Sentence = h.Cause
		h.err = &refusal
	case h.Reason == writable.Damaged().Code:
	case diagnosis.IsDamaged(defect):
	default:
		return
	}
	h.Live = false
	if h.Agents == states.AgentsWork {
		h.Agents = states.AgentsUnknown
	}
	x.Next = x.Position.WaysBack(states.Findings{Damaged: true, Defect: defect})
	x.Idle = false
}

// readLastCommit reads the tables that hold the commits, of which the head shows nothing.
func (x examination) readLastCommit(ctx context.Context, head authority.Head) error {
	if head.Cursor == 0 {
		return nil
	}
	g := x.env.Goal()
	return g.With(ctx, g.Live(x.seen.Authority(), driver.AccessReadOnly), func(s authority.History) error {
		_, err := s.Scan(ctx, head.Cursor-1, 1)
		return err
	})
}
