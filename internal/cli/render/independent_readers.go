package render

import (
	"fmt"
	"strconv"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Witness shows the result of a comparison by independent readers, which share no code with the
// stores. It also shows whether they detected the differences that were planted in copies to test
// them.
func Witness(verdicts []evidence.CheckVerdict, found []evidence.Planted, notChecked []evidence.NotChecked) []screen.Table {
	checks := screen.Table{Title: "Witness", Head: []string{"check", "arms", "outcome", "compared", "differences"}}
	differences := screen.Table{Title: "Differences", Head: []string{"check", "where"}}
	for _, v := range verdicts {
		checks.Mark(v.Outcome != parity.Equal, v.Check, fmt.Sprint(v.Arms), string(v.Outcome),
			strconv.FormatUint(v.Compared, 10), strconv.FormatUint(v.Total, 10))
		for _, d := range v.Differences {
			differences.Mark(true, v.Check, Difference(d))
		}
	}
	planted := screen.Table{Title: "Differences planted in copies",
		Head: []string{"planted", "arm", "at", "found by", "field"}}
	for _, p := range found {
		by := p.FoundBy
		if !p.Found {
			by = "NOT FOUND"
		}
		planted.Mark(!p.Found, p.Name, p.Arm, p.Cursor.String(), by, p.Field)
	}
	tables := []screen.Table{checks}
	if len(differences.Rows) > 0 {
		tables = append(tables, differences)
	}
	tables = append(tables, planted)
	if len(notChecked) > 0 {
		skipped := screen.Table{Title: "Not checked"}
		for _, n := range notChecked {
			skipped.Add(n.What, n.Why)
		}
		tables = append(tables, skipped)
	}
	return tables
}
