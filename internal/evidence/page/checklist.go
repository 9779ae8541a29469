package page

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// evidenceRow is one row of the table of a promotion's evidence.
type evidenceRow struct {
	Name, State, Detail string
	Class               string // of the state, in the style sheet
}

func buildEvidenceRows(m *manifest.Manifest, items []evidence.ChecklistItem) (rows []evidenceRow) {
	for _, item := range items {
		cells := item.Cells()
		row := evidenceRow{Name: cells[0], State: cells[1], Detail: cells[2], Class: "so"}
		switch {
		case item.State == "passed":
			row.Class = "yes"
		case item.State == "failed":
			row.Class = "no"
		case item.State == "not_included" && item.Evidence == "rehearsal": // a promotion uses only one that passed
			row.Class = "dim"
		case item.State == "missing" && item.Unused == "" && wasOptional(m, item.Evidence):
			row.Class = "dim"
			row.Detail = "optional; " + row.Detail
		}
		rows = append(rows, row)
	}
	return rows
}

// wasOptional reports whether a migration neither used nor asked for a kind of evidence. m may be nil.
func wasOptional(m *manifest.Manifest, kind string) bool {
	if kind == "soak" {
		return true
	}
	waiver, canBeGiven := map[string]string{
		"rehearsal":     hold.RehearsalMissing,
		"qualification": hold.QualificationMissing,
	}[kind]
	if !canBeGiven || m == nil {
		return false
	}
	wasUsed := slices.ContainsFunc(m.Steps, func(s manifest.Step) bool { return s.Evidence[kind] != "" })
	wasWaived := slices.ContainsFunc(m.Accepted, func(a manifest.Accepted) bool { return a.Hold == waiver })
	if wasUsed || wasWaived {
		return false
	}
	if kind == "qualification" && max(m.Source.Cursor, m.Target.Cursor) < hold.LongHistory {
		return true
	}
	wasResumed := slices.ContainsFunc(m.Steps, func(s manifest.Step) bool { // it then does not record what it used
		return s.Phase == manifest.PhasePromoted && !s.ResumedAt.IsZero()
	})
	return m.Promotion != nil && m.Intent == nil && !wasResumed
}
