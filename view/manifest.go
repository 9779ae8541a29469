package view

import (
	"fmt"
	"strconv"

	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Accepted shows which holds were accepted, by whom and why.
func Accepted(m *manifest.Manifest) screen.Table {
	table := screen.Table{Title: "accepted holds"}
	for _, h := range m.Accepted {
		table.Add(fmt.Sprintf("%s (%s). Accepted by %s: %s", codeWithMeaning(h.Hold), h.Record, h.Owner, h.Reason))
	}
	return table
}

// RecordSides shows the result of verifying a manifest against its source and target, for JSON
// output and as a table. problem describes the last store that failed, and is empty if none did.
func RecordSides(proof side.RecordProof) (sides []map[string]any, table screen.Table, problem string) {
	table = screen.Table{Title: "MANIFEST " + proof.Manifest.MigrationID, Head: []string{"side", "verified prefix", "later rows", "intact", "where"}}
	for _, s := range proof.Sides {
		facts := map[string]any{"side": s.Side, "kind": s.Kind, "where": s.Where, "retained_prefix": s.RetainedPrefix.String(), "later_rows": s.Later}
		intact := "yes"
		if s.Pruned {
			facts["pruned"] = true
			sides = append(sides, facts)
			table.Add(s.Side, "", "", "pruned", s.Where)
			continue
		}
		if s.Problem != "" {
			facts["problem"] = s.Problem
			problem = s.Side + ": " + s.Problem
			intact = "NO: " + s.Problem
		}
		sides = append(sides, facts)
		table.Mark(s.Problem != "", s.Side, "1.."+s.RetainedPrefix.String(), fmt.Sprint(s.Later), intact, s.Where)
	}
	return sides, table, problem
}

// Grants shows who may run the commands that change a Goal.
func Grants(owner string, holders []manifest.GrantChange) screen.Table {
	table := screen.Table{Title: "GRANTS", Head: []string{"principal", "basis", "granted by", "at"}}
	table.Add(manifest.DescribePrincipal(owner), "owns the runtime root", "", "")
	for _, h := range holders {
		table.Add(manifest.DescribePrincipal(h.Principal), "change "+strconv.Itoa(h.Seq), manifest.DescribePrincipal(h.By), h.At.Format(screen.TimeLayout))
	}
	return table
}

// GrantChanges shows every grant that was given or withdrawn.
func GrantChanges(changes []manifest.GrantChange) screen.Table {
	table := screen.Table{Title: "all changes", Head: []string{"change", "grant", "principal", "by", "operation", "at"}}
	for _, c := range changes {
		table.Add(strconv.Itoa(c.Seq), c.Change, c.Principal, c.By, c.OperationID, c.At.Format(screen.TimeLayout))
	}
	return table
}
