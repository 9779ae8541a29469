package view

import (
	"cmp"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/wording"
)

// Goals lists Goals with their health.
func Goals(found []goals.State) screen.Table {
	b := screen.Table{Head: []string{"goal", "store", "agents can work", "reason"}}
	for _, one := range found {
		h := cmp.Or(one.Health, &cutover.Health{})
		reason := h.Reason
		if err := h.Err(); err != nil {
			reason = cmp.Or(reason, hold.AsRefusal(err).Reason)
		} else if len(h.Warnings) > 0 {
			reason = cmp.Or(reason, h.Warnings[0].Reason)
		}
		store := wording.Store(authority.Kind(one.Authority))
		if h.Joined { // its selector names PostgreSQL, whatever the serving host has
			store = "another host"
		}
		b.Mark(h.Err() != nil || h.Answer == "no", one.Goal, store, h.Answer, reason)
	}
	return b
}
