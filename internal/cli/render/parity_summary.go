package render

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/parity"
)

// ParitySummary shows which arms were compared, and how much of their heads, receipts and scans. Checks of the same name are
// added up.
func ParitySummary(arms []string, checks []parity.Check) screen.Table {
	table := screen.Pairs("", "Stores", strings.Join(arms, ", "))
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
		count := human.Count(compared, row.unit) + " compared: "
		switch {
		case hasFailed:
			table.Add(row.label, "a store could not be read")
		case differences > 0:
			table.Add(row.label, count+human.Count(differences, "difference"))
		case compared == 0:
			table.Add(row.label, "not compared; that takes two stores with a history")
		default:
			table.Add(row.label, count+"identical")
		}
	}
	return table
}

// ParityWithMarkdown replaces Parity for a copy that matches the Markdown files, where the counts say nothing.
func ParityWithMarkdown() screen.Table {
	return screen.Pairs("", "Head", "every Todo and lease is identical",
		"Receipts", "not compared, nor scans: Markdown files have no history")
}

// FirstDifference shows the diff of a comparison.
func FirstDifference(diff string) screen.Table { return screen.Verbatim("First difference", diff) }

// Arm names a compared store by its kind, and says which side it is and where it ends.
func Arm(arm parity.ArmFacts) string {
	var facts []string
	if arm.Name != string(arm.Kind) {
		facts = append(facts, arm.Name)
	}
	if arm.Kind != authority.KindLegacy {
		facts = append(facts, human.Count(arm.Transactions, "commit"))
	}
	if len(facts) == 0 {
		return StoreName(arm.Kind)
	}
	return StoreName(arm.Kind) + " (" + strings.Join(facts, ", ") + ")"
}

// CommonHistory says through which commit the arms agree, and how many more each has. It returns "" if none has more,
// or if the histories were not compared.
func CommonHistory(r parity.Report) string {
	if outcome := r.Check(parity.CheckScans).Outcome; outcome != parity.Equal && outcome != parity.Differs {
		return ""
	}
	common := lastCommonCursor(r)
	var more []string
	for _, arm := range r.Arms {
		if end := authority.Cursor(arm.Transactions); end > common {
			name := arm.Name
			if name == string(arm.Kind) {
				name = arm.Kind.Called()
			}
			more = append(more, name+" has "+(end-common).String()+" more")
		}
	}
	switch {
	case len(more) == 0:
		return ""
	case common == 0:
		return "different from the first commit"
	}
	return "same through commit " + common.String() + "; " + strings.Join(more, ", ")
}

func lastCommonCursor(r parity.Report) (last authority.Cursor) {
	for _, arm := range r.Arms {
		last = max(last, arm.Cursor)
	}
	// Each check lists its first differences in the order of the history.
	for _, d := range slices.Concat(r.Check(parity.CheckScans).Differences, r.Check(parity.CheckReceipts).Differences) {
		if d.Code == "row_missing" || d.Code == "row_differs" {
			last = min(last, d.Cursor-1)
		}
	}
	return last
}
