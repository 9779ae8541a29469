package render

import (
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Holds shows holds, the blocking ones first: grouped by code or, with details, one row for
// each hold.
func Holds(holds []hold.Hold, details bool) screen.Table {
	if !details {
		return Kinds("Holds", holds)
	}
	table := screen.Table{Title: "Holds", Head: []string{"hold", "record", "blocks", "detail"}}
	for _, h := range holds {
		table.Mark(!h.Accepted, h.Code, h.Record, describeHoldAcceptance(h, "yes; --accept "+h.Code+":"+h.Record, "yes"), Hold(hold.Group{Code: h.Code, Holds: []hold.Hold{h}})+formatHoldAdvice(h))
	}
	return table
}

// Kinds shows holds grouped by code. The table has only two columns, so that a terminal need not
// wrap a code or a Todo's id.
func Kinds(title string, holds []hold.Hold) screen.Table {
	table := screen.Table{Title: title, Summarizes: HoldKeys(holds)}
	for _, kind := range hold.ByKind(holds) {
		h := kind.Holds[0]
		isQuestion, needs := reason.Of(h.Code).Question, "must be resolved"
		if isQuestion {
			needs = "needs your answer"
		}
		blocks := !h.Accepted && !isQuestion
		table.Mark(blocks, h.Code, describeHoldAcceptance(h, "may be accepted", needs)+": "+kind.Means())
		for _, subject := range HoldSubjects(kind) {
			table.Mark(blocks, "", subject)
		}
		if remedy := advice.ForHold(h); remedy != "" {
			table.Mark(blocks, "", Sentence(remedy))
		}
	}
	return table
}

// formatHoldAdvice returns the remedy for a hold, to be appended to its row. An
// accepted hold gets none.
func formatHoldAdvice(h hold.Hold) string {
	if remedy := advice.ForHold(h); remedy != "" {
		return ". " + Sentence(remedy)
	}
	return ""
}

// describeHoldAcceptance returns "accepted" for an accepted hold, the text acceptable for a hold
// that may be accepted, and the text final for any other.
func describeHoldAcceptance(h hold.Hold, acceptable, final string) string {
	switch {
	case h.Accepted:
		return "accepted"
	case h.Acceptable:
		return acceptable
	}
	return final
}

// Findings shows what reading the Markdown files found. By default it lists only the notes, because
// the findings that block a migration are shown as holds. With details it lists every finding and
// its value.
func Findings(g *markdown.Goal, goalID string, details bool) screen.Table {
	if details {
		table := screen.Table{Title: "Findings", Head: []string{"finding", "severity", "where", "value", "detail"}}
		for _, f := range g.Findings {
			table.Add(f.Code, f.Weight.String(), formatFindingLocation(f), f.Value, f.Detail)
		}
		return table
	}
	var notes []hold.Hold
	for _, f := range g.Findings {
		if f.Weight == markdown.Note {
			notes = append(notes, hold.OfFinding(f, goalID))
		}
	}
	return notesTable(notes)
}

// notesTable shows the findings that block nothing, one row for each code.
func notesTable(notes []hold.Hold) screen.Table {
	table := screen.Table{Title: "Notes"}
	for _, kind := range hold.ByKind(notes) {
		table.Add(kind.Code, kind.Means()+" ("+kind.Examples()+")")
	}
	return table
}
