package wording

import (
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Parity shows which arms were compared, and how much of their heads, receipts and scans. Checks of the same name are
// added up.
func Parity(arms []string, checks []parity.Check) screen.Table {
	table := screen.Pairs("", "Arms", strings.Join(arms, ", "))
	for _, row := range []struct {
		check       parity.CheckName
		label, unit string
	}{
		{parity.CheckHead, "Head", "current state"},
		{parity.CheckReceipts, "Receipts", "lookup"},
		{parity.CheckScans, "Scans", "history read"},
	} {
		var compared, differences uint64
		hasFailed := false
		for _, c := range checks {
			if c.Name == row.check {
				compared, differences = compared+c.Compared, differences+c.Total
				hasFailed = hasFailed || c.Outcome == parity.Failed
			}
		}
		count := screen.Count(compared, row.unit) + " compared: "
		switch {
		case hasFailed:
			table.Add(row.label, "an arm could not be read")
		case differences > 0:
			table.Add(row.label, count+screen.Count(differences, "difference"))
		case compared == 0:
			table.Add(row.label, "not compared; that takes two arms with a history")
		default:
			table.Add(row.label, count+"identical")
		}
	}
	return table
}

// FirstDifference shows the diff of a comparison.
func FirstDifference(diff string) screen.Table { return screen.Verbatim("First difference", diff) }
