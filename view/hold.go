package view

import (
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/wording"
	"github.com/loopx-project/loopx-migrate/legacy"
)

// Holds shows holds, those that stand first: one row a kind, or one a hold with --details.
func Holds(holds []hold.Hold, details bool) screen.Table {
	if !details {
		return Kinds("Holds", holds)
	}
	table := screen.Table{Title: "Holds", Head: []string{"hold", "record", "blocks", "detail"}}
	for _, h := range holds {
		table.Mark(!h.Accepted, h.Code, h.Record, acceptanceText(h, "yes; --accept "+h.Code+":"+h.Record, "yes"), wording.Hold(hold.Group{Code: h.Code, Holds: []hold.Hold{h}})+adviceSuffix(h))
	}
	return table
}

// Kinds shows holds by their kinds. Few words stand in each column, so that a code and the
// name of a Todo keep to one line on a terminal.
func Kinds(title string, holds []hold.Hold) screen.Table {
	table := screen.Table{Title: title}
	for _, kind := range hold.ByKind(holds) {
		h := kind.Holds[0]
		table.Mark(!h.Accepted, h.Code, acceptanceText(h, "may be accepted", "has to be cleared")+": "+wording.Hold(kind)+" ("+kind.Examples()+")"+adviceSuffix(h))
	}
	return table
}

// adviceSuffix ends the row of a hold that still blocks.
func adviceSuffix(h hold.Hold) string {
	if text := reason.Of(h.Code).Remedy; text != "" && !h.Accepted {
		return ". " + text
	}
	return ""
}

// acceptanceText says of a hold that it was accepted, or else one of the two texts.
func acceptanceText(h hold.Hold, acceptable, final string) string {
	switch {
	case h.Accepted:
		return "accepted"
	case h.Acceptable:
		return acceptable
	}
	return final
}

// Findings shows what is worth knowing of the legacy files. What stands against a migration is
// among the holds; --details names every finding, with its value.
func Findings(g *legacy.Goal, goalID string, details bool) screen.Table {
	if details {
		table := screen.Table{Title: "findings", Head: []string{"finding", "weight", "where", "value", "what it says"}}
		for _, f := range g.Findings {
			table.Add(f.Code, f.Weight.String(), findingLocation(f), f.Value, f.Detail)
		}
		return table
	}
	var notes []hold.Hold
	for _, f := range g.Findings {
		if f.Weight == legacy.Note {
			notes = append(notes, hold.OfFinding(f, goalID))
		}
	}
	return notesTable(notes)
}

// notesTable shows what is worth knowing and holds nothing, one row a kind.
func notesTable(notes []hold.Hold) screen.Table {
	table := screen.Table{Title: "worth knowing"}
	for _, kind := range hold.ByKind(notes) {
		table.Add(kind.Code, kind.Means()+" ("+kind.Examples()+")")
	}
	return table
}
