package view

import (
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/qualify"
)

// Qualification shows the result of qualify: the store and machine that were measured, and each
// performance budget, the failed ones first and with their likely cause.
func Qualification(l *qualify.Ledger) []screen.Table {
	p := l.Profile
	budgets := screen.Table{Title: "budgets, for a head of 64 KiB", Head: []string{"outcome", "what", "limit", "measured"}}
	if l.Result == qualify.Failed {
		budgets.Head = append(budgets.Head, "likely cause")
	}
	for _, b := range l.Budgets {
		cells := []string{string(b.Outcome), b.About, b.Figure(b.Limit), b.Found(), l.LikelyCause(b)}
		budgets.Mark(b.Outcome == qualify.Failed, cells[:len(budgets.Head)]...)
	}
	return []screen.Table{screen.Pairs("QUALIFICATION", "result", string(l.Result), "store", p.Store, "program", p.Program,
		"measures", qualify.Scope, "machine", p.Machine, "file system", p.FileSystem,
		"page", qualify.PageName+", in the folder of --dir"), budgets}
}
