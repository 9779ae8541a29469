package render

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Parity shows a comparison of stores: the verdict, the checks with the failed ones first, and the
// differences.
func Parity(r parity.Report) []screen.Table {
	counted := strconv.FormatUint(r.Coverage.Operations, 10) + ", the same in all arms"
	if r.Coverage.Since != 0 {
		counted += ", committed after cursor " + r.Coverage.Since.String()
	}
	verdict := screen.Pairs("COMPARISON", "verdict", string(r.Verdict), "operations", counted)
	for _, arm := range r.Arms {
		text := fmt.Sprintf("%s through cursor %s", arm.Identity, arm.Cursor)
		if arm.Logical != nil && arm.Transactions == uint64(arm.Cursor) { // otherwise the digest covers a longer history
			text += ", logical digest " + arm.Logical.String()[:12]
		}
		verdict.Add("arm "+arm.Name, text)
	}
	if missing := r.Coverage.MissingEventKinds; len(missing) > 0 {
		verdict.Mark(true, "MISSING", "event kinds "+strings.Join(missing, ", "))
	}
	checks := screen.Table{Head: []string{"check", "outcome", "compared", "differences", "notes"}}
	differences := screen.Table{Title: "differences", Head: []string{"check", "what", "arm", "where"}}
	for _, c := range r.Checks {
		failing := c.Outcome == parity.Differs || c.Outcome == parity.Failed
		checks.Mark(failing, string(c.Name), string(c.Outcome),
			strconv.FormatUint(c.Compared, 10), strconv.FormatUint(c.Total, 10), strings.Join(c.Notes, "; "))
		for _, d := range c.Differences {
			differences.Mark(true, string(c.Name), d.Code, d.Arm, Difference(d))
		}
	}
	tables := []screen.Table{verdict, checks}
	if len(differences.Rows) > 0 {
		tables = append(tables, differences)
	}
	if r.Readable != "" {
		tables = append(tables, FirstDifference(r.Readable))
	}
	return tables
}

// Difference says at which cursor, operation, Todo and field two compared stores differ.
func Difference(d parity.Difference) string {
	var parts []string
	if d.Cursor != 0 {
		parts = append(parts, "cursor "+d.Cursor.String())
	}
	for _, p := range [][2]string{{"operation", d.OperationID}, {"todo", d.TodoID}, {"field", d.Field}} {
		if p[1] != "" {
			parts = append(parts, p[0]+" "+p[1])
		}
	}
	return strings.Join(parts, ", ")
}
