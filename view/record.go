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
	b := screen.Table{Title: "accepted holds"}
	for _, h := range m.Accepted {
		b.Add(fmt.Sprintf("%s (%s). Accepted by %s: %s", explained(h.Hold), h.Record, h.Owner, h.Reason))
	}
	return b
}

// RecordSides are both sides of a record as they were proved, for programs and for people, and what is
// wrong with the last one that does not hold.
func RecordSides(proof side.RecordProof) (sides []map[string]any, b screen.Table, problem string) {
	b = screen.Table{Title: "MANIFEST " + proof.Manifest.MigrationID, Head: []string{"side", "retained prefix", "later rows", "intact", "where"}}
	for _, s := range proof.Sides {
		facts := map[string]any{"side": s.Side, "kind": s.Kind, "where": s.Where, "retained_prefix": s.RetainedPrefix.String(), "later_rows": s.Later}
		holds := "yes"
		if s.Pruned {
			facts["pruned"] = true
			sides = append(sides, facts)
			b.Add(s.Side, "", "", "pruned", s.Where)
			continue
		}
		if s.Problem != "" {
			facts["problem"] = s.Problem
			problem = s.Side + ": " + s.Problem
			holds = "NO: " + s.Problem
		}
		sides = append(sides, facts)
		b.Mark(s.Problem != "", s.Side, "1.."+s.RetainedPrefix.String(), fmt.Sprint(s.Later), holds, s.Where)
	}
	return sides, b, problem
}

// Grants shows who may run the commands that change a Goal.
func Grants(owner string, holders []manifest.GrantChange) screen.Table {
	b := screen.Table{Title: "GRANTS", Head: []string{"principal", "holds by", "given by", "at"}}
	b.Add(manifest.DescribePrincipal(owner), "owns the runtime root", "", "")
	for _, h := range holders {
		b.Add(manifest.DescribePrincipal(h.Principal), "change "+strconv.Itoa(h.Seq), manifest.DescribePrincipal(h.By), h.At.Format(screen.TimeLayout))
	}
	return b
}

// GrantChanges shows every grant that was given or withdrawn.
func GrantChanges(changes []manifest.GrantChange) screen.Table {
	b := screen.Table{Title: "all changes", Head: []string{"change", "grant", "principal", "by", "operation", "at"}}
	for _, c := range changes {
		b.Add(strconv.Itoa(c.Seq), c.Change, c.Principal, c.By, c.OperationID, c.At.Format(screen.TimeLayout))
	}
	return b
}
