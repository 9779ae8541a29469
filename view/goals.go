package view

import (
	"cmp"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/screen"
)

// Goals lists Goals with their health.
func Goals(found []goals.State) screen.Table {
	b := screen.Table{Title: "GOALS", Head: []string{"goal", "store", "agents can work", "reason"}}
	for _, one := range found {
		h := cmp.Or(one.Health, &cutover.Health{})
		reason := h.Reason
		if err := h.Err(); err != nil {
			reason = cmp.Or(reason, hold.AsRefusal(err).Reason)
		} else if len(h.Warnings) > 0 {
			reason = cmp.Or(reason, h.Warnings[0].Reason)
		}
		b.Mark(h.Err() != nil || h.Answer == "no", one.Goal, one.Authority, h.Answer, reason)
	}
	return b
}
