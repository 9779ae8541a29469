package render

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Facts adds one row for each fact to a table, sorted by name.
func Facts(table screen.Table, facts map[string]string) screen.Table {
	for _, name := range slices.Sorted(maps.Keys(facts)) {
		table.Add(human.Label(name), facts[name])
	}
	return table
}

// Plan shows a preview: first what the operator needs for the decision, then the holds. With
// details it adds the steps, and the store identities and cursors that the plan depends on.
func Plan(p cutover.Plan, digest string, details bool) []screen.Table {
	if !details {
		p.Notes = GroupNotes(p.Notes)
	}
	tables := []screen.Table{planOverviewTable(p)}
	// A hold about lost commits is shown in full even when it is accepted: it says what is lost.
	holds := slices.DeleteFunc(slices.Clone(p.Holds), func(h hold.Hold) bool { return h.Accepted && !hold.ByRecord(h.Code) })
	if details && len(p.Holds) > 0 {
		tables = append(tables, Holds(p.Holds, true))
	} else if len(holds) > 0 {
		tables = append(tables, Holds(holds, false))
	}
	tables = append(tables, CommandTables(p)...)
	if !details {
		for _, note := range Effects(p) {
			tables[0].Add(note.Label, note.Text)
		}
		return tables
	}
	numbered := screen.Table{Title: "Steps"}
	for i, effect := range p.Effects {
		numbered.Add(fmt.Sprintf("%d.", i+1), effect)
	}
	source, target := describeStoreInPlan(p.Source, "at"), describeStoreInPlan(p.Target, "at")
	if p.Target.Copied != 0 {
		source = describeStoreInPlan(p.Source, "followed since")
	}
	return append(tables, numbered, screen.Pairs("Plan", "Migration", p.MigrationID, "Operation", p.OperationID,
		"Phase", string(p.Phase), "Source", source, "Target", target, "Digest", digest))
}

func planOverviewTable(p cutover.Plan) screen.Table {
	t := screen.Pairs(Title(p), human.DataLabel, Data(p),
		human.TenantLabel, cmp.Or(p.Target.Tenant, p.Source.Tenant), "Principal", p.Principal)
	if text := LeadingWarning(p); text != "" {
		var first screen.Table
		first.Mark(true, human.WarningLabel, text)
		t.Rows = append(first.Rows, t.Rows...)
	}
	if p.Target.Copied != 0 {
		t.Add("Copy", "copied through commit "+p.Target.Copied.String())
	}
	for _, note := range p.Notes {
		if note.Label == human.LastMoveLabel { // the whole plan may be unwanted
			t.Rows = append(screen.Pairs("", note.Label, note.Text).Rows, t.Rows...)
		} else if !IsCommand(note) {
			t.Add(note.Label, note.Text)
		}
	}
	var accepted []string
	for _, group := range hold.ByKind(p.Holds) {
		if group.Holds[0].Accepted && group.Code != hold.WritersRunning && group.Code != hold.OldRelease { // accepting either one only confirms that old writers are stopped
			meaning, _, _ := strings.Cut(codeWithMeaning(group.Code), ". ") // the rest helps to decide, and that is done
			accepted = append(accepted, meaning+" ("+group.Examples()+")")
		}
	}
	t.Rows = append(t.Rows, screen.Pairs("", human.DowntimeLabel, Downtime(p),
		HandoffLabel, Handoff(p), "Changes", Changes(p),
		"Rollback", Rollback(p), human.AcceptedLabel, strings.Join(accepted, "; ")).Rows...)
	return t
}

func describeStoreInPlan(s cutover.PlanSide, preposition string) string {
	if s.Kind == "" {
		return ""
	}
	text := cmp.Or(string(s.Identity), string(s.Kind))
	if s.Cursor != 0 {
		text += " " + preposition + " cursor " + s.Cursor.String()
	}
	if s.Elsewhere {
		text += ", at the path given by --to"
	}
	return text
}
