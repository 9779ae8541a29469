package render

import (
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// Programs lists the installed programs that a Goal depends on, and marks a Node.js on which LoopX
// cannot use SQLite.
func Programs(all []loopx.FoundProgram) screen.Table {
	table := screen.Table{Title: "Local programs"}
	for _, p := range all {
		what := p.Path
		if p.Reason != "" {
			what = p.Reason + ": LoopX cannot open a SQLite store with this Node.js (its SQLite: " + p.SQLite + "; " + p.Path + ")"
		}
		table.Mark(p.Reason != "", p.Name+" "+p.Version, what)
	}
	return table
}
