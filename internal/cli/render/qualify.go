package render

import (
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/selftest/qualify"
)

// Qualification shows the result of qualify: the store and machine that were measured, each budget that failed with
// its likely cause, and those that are missing.
func Qualification(l *qualify.Ledger) []screen.Table {
	p := l.Profile
	t := screen.Pairs("Qualification of "+p.Store+": "+string(l.Result), "Measures", qualify.Scope,
		"Machine", p.Machine+", "+p.FileSystem, "Page", qualify.PageName+" in the folder of --dir has every figure")
	var missing []string
	for _, b := range l.Budgets {
		switch b.Outcome {
		case qualify.Failed:
			t.Mark(true, "Failed", b.About+": "+b.Found()+", and the limit is "+b.Figure(b.Limit))
			if cause := l.LikelyCause(b); cause != "" {
				t.Mark(true, "Likely cause", cause)
			}
		case qualify.Missing:
			missing = append(missing, b.About)
		}
	}
	t.Rows = append(t.Rows, screen.Pairs("", "Missing", strings.Join(missing, "; ")).Rows...)
	return []screen.Table{t}
}
