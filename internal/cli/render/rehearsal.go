package render

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Rehearsal shows the report of a rehearsal: the result, the stores, the durations and downtimes,
// and every check, the failed ones first. The differences are in the summary above it.
func Rehearsal(r *evidence.Rehearsal) []screen.Table {
	top := screen.Pairs("Rehearsal", "Result", string(r.Result), "Id", r.RehearsalID,
		"Source", string(r.Plan.SourceIdentity)+" at cursor "+r.Plan.Cursor.String(),
		"Source untouched", yesOrNo(r.Source.LeftAlone()),
		"Workload", r.Workload.Name+", "+r.Workload.Origin, "Arm at fault", r.OddArm)
	if refusals := findings.Refusals(r.Workload); refusals != "" {
		top.Add("Simulator refused", refusals)
	}
	if n := r.Source.Meanwhile; n > 0 {
		top.Add("Concurrent commits", strconv.FormatUint(n, 10)+", by agents")
	}
	for _, reason := range r.Reasons {
		top.Mark(true, "Reason", reason)
	}
	// Digests are left out: those of equal arms differ if each has imported the Markdown files by its own plan.
	arms := screen.Table{Title: "Arms", Head: []string{"arm", "driven by", "transactions"}}
	for _, a := range r.Arms {
		transactions := strconv.FormatUint(a.Transactions, 10)
		if a.Cursor == 0 && a.Projection != "" {
			transactions = "no history"
		}
		arms.Add(a.Name, strings.TrimSpace(a.Driver+" "+a.DriverVersion), transactions)
	}
	tables := append([]screen.Table{top, arms, rehearsalDurationsTable(r)}, rehearsalVerdictTables(r)...)
	if commands := commandCoverageTable(r); len(commands.Rows) > 0 {
		tables = append(tables, commands)
	}
	left := findings.ListOmissions(r)
	if holds := slices.Concat(left.ResolveFirst, left.AcceptLater); len(holds) > 0 {
		tables = append(tables, laterHoldsTable(holds))
	}
	return append(tables, skippedChecksTable(left.NotChecked))
}

func commandCoverageTable(r *evidence.Rehearsal) screen.Table {
	table := screen.Table{Title: "Commands of LoopX", Head: []string{"command"}}
	for _, a := range r.Arms {
		table.Head = append(table.Head, a.Name)
	}
	for _, row := range findings.Coverage(r) {
		table.Mark(slices.Contains(row.States, findings.CommandDiffers), append([]string{row.Command}, row.States...)...)
	}
	return table
}

func yesOrNo(b bool) string {
	if b {
		return "yes"
	}
	return "NO"
}

func rehearsalDurationsTable(r *evidence.Rehearsal) screen.Table {
	table := screen.Table{Title: "Times", Head: []string{"arm", "phase", "ms", "what"}}
	for _, p := range r.Phases {
		what := ""
		if p.Failed {
			what = "FAILED"
		}
		table.Mark(p.Failed, p.Arm, p.Name, strconv.FormatInt(p.DurationMillis, 10), what)
	}
	for _, s := range r.Stalls {
		what := "downtime"
		if s.PredictedMillis > 0 {
			what += fmt.Sprintf(", %d ms predicted", s.PredictedMillis)
		}
		table.Add(s.Arm, s.Phase, strconv.FormatInt(s.DurationMillis, 10), what)
	}
	for _, w := range r.WayBack {
		what := fmt.Sprintf("rollback, %s, %s", human.Count(w.Exported, "transaction"), findings.OfRollback(w))
		table.Mark(!w.Proved, w.Arm, "rollback", strconv.FormatInt(w.DurationMillis, 10), what)
	}
	return table
}

func rehearsalVerdictTables(r *evidence.Rehearsal) []screen.Table {
	checks := screen.Table{Title: "Checks", Head: []string{"by", "check", "arms", "outcome", "compared", "differences"}}
	for _, v := range r.Verdicts {
		failing := (v.Outcome == parity.Differs || v.Outcome == parity.Failed) && v.Check != findings.CheckChanges
		checks.Mark(failing, strings.TrimPrefix(findings.Code(r, v), "the "), v.Check, strings.Join(v.Arms, ", "), string(v.Outcome),
			strconv.FormatUint(v.Compared, 10), strconv.FormatUint(v.Total, 10))
	}
	planted := screen.Table{Title: "Planted differences", Head: []string{"arm", "planted", "found", "by"}}
	for _, p := range r.Planted {
		planted.Mark(!p.Found, p.Arm, p.Name, yesOrNo(p.Found), p.FoundBy)
	}
	return slices.DeleteFunc([]screen.Table{checks, planted}, func(t screen.Table) bool { return len(t.Rows) == 0 })
}

func laterHoldsTable(holds []findings.Omission) screen.Table {
	table := screen.Table{Title: "Holds of the real move"}
	for _, o := range holds {
		for _, name := range o.Holds {
			table.Add(name, o.Why())
		}
	}
	return table
}

func skippedChecksTable(skipped []findings.Omission) screen.Table {
	table := screen.Table{Title: "Not checked"}
	if len(skipped) == 0 {
		table.Rows = []screen.Row{{Cells: []string{"nothing", "every check could run"}}}
	}
	for _, n := range skipped {
		table.Add(n.Title, n.Why())
	}
	return table
}
