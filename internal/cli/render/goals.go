package render

import (
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
)

// Goals lists Goals and whether agents can work on each. Listing does not run LoopX, so a column
// shows when LoopX last checked each Goal, if there is a LoopX to check with.
func Goals(found []GoalState) screen.Table {
	table := screen.Table{Head: []string{"goal", "store", "agents can work", "LoopX checked"}}
	if !slices.ContainsFunc(found, func(goal GoalState) bool { return goal.Health != nil && formatLastLoopXCheckTime(goal.Health) != "" }) {
		table.Head = table.Head[:3]
	}
	for _, goal := range found {
		h := cmp.Or(goal.Health, &health.Health{})
		store := StoreName(authority.Kind(goal.Authority))
		if h.Joined { // a joined host's selector names PostgreSQL, whichever store the serving host uses
			store = "another host"
		}
		table.Mark(h.Answer == "no", []string{goal.Goal, store, h.Answer, formatLastLoopXCheckTime(h)}[:len(table.Head)]...)
	}
	return table
}

// formatLastLoopXCheckTime formats the time at which LoopX last checked a Goal. It returns "" if
// there is no LoopX to check with.
func formatLastLoopXCheckTime(h *health.Health) string {
	switch r := h.LoopX; {
	case r == nil || r.Version == "":
		return ""
	case r.CheckedAt.IsZero():
		return "not recorded"
	default:
		return r.CheckedAt.Local().Format("2006-01-02 15:04")
	}
}
