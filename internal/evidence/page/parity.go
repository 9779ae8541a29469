package page

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/parity"
)

// parityRow is the result of one comparison of a rehearsal's arms.
type parityRow struct {
	Name, Outcome, Compared string
	Arms                    []string
	Class                   string // of the outcome, in the style sheet
}

// buildParityRows has a row for each comparison of heads, receipts and scans, and one for any that was not made.
func buildParityRows(r *evidence.Rehearsal) (rows []parityRow) {
	for _, kind := range []struct {
		check      parity.CheckName
		name, unit string
	}{
		{parity.CheckHead, "Head", "current state"},
		{parity.CheckReceipts, "Receipts", "lookup"},
		{parity.CheckScans, "Scans", "history read"},
	} {
		before := len(rows)
		for _, v := range r.Verdicts {
			if v.By == "parity" && v.Check == string(kind.check) {
				row := parityRow{Name: kind.name, Arms: v.Arms, Compared: pluralize(v.Compared, kind.unit)}
				row.Outcome, row.Class = describeParity(v)
				rows = addParityRow(rows, row)
			}
		}
		if len(rows) == before {
			rows = append(rows, parityRow{Name: kind.name, Outcome: "not compared", Class: "so"})
		}
	}
	return rows
}

// addParityRow merges a row into the previous one if both found the same thing identical, and have a store in common.
func addParityRow(rows []parityRow, row parityRow) []parityRow {
	if len(rows) == 0 {
		return append(rows, row)
	}
	last := &rows[len(rows)-1]
	further := slices.DeleteFunc(slices.Clone(row.Arms), func(a string) bool { return slices.Contains(last.Arms, a) })
	areIdentical := last.Class == "yes" && row.Class == "yes"
	if last.Name != row.Name || !areIdentical || len(further) == len(row.Arms) {
		return append(rows, row)
	}
	last.Arms = slices.Concat(last.Arms, further)
	return rows
}

func describeParity(v evidence.CheckVerdict) (outcome, class string) {
	switch {
	case v.Outcome == parity.Failed:
		return "could not be read", "no"
	case v.Outcome == parity.Differs && v.Total > 0 && v.Accepted >= v.Total:
		return pluralize(v.Total, "accepted difference"), "so"
	case v.Outcome == parity.Differs:
		return pluralize(max(1, v.Total), "difference"), "no"
	case v.Outcome == parity.NotCompared || v.Compared == 0:
		return "not compared", "so"
	}
	return "identical", "yes"
}

// commandRow has the state of one of LoopX's commands on each arm.
type commandRow struct {
	Command string
	Cells   []commandCell
}

type commandCell struct{ Arm, State, Class string }

func buildCommandRows(r *evidence.Rehearsal) (rows []commandRow) {
	classes := map[string]string{
		findings.CommandChecked:      "yes",
		findings.CommandDiffers:      "no",
		findings.CommandNotChecked:   "so",
		findings.CommandDoesNotApply: "dim",
	}
	for _, coverage := range findings.Coverage(r) {
		row := commandRow{Command: coverage.Command}
		for i, state := range coverage.States {
			row.Cells = append(row.Cells, commandCell{r.Arms[i].Name, state, classes[state]})
		}
		rows = append(rows, row)
	}
	return rows
}
