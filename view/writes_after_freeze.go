package view

import (
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/side"
)

// TripFacts is the JSON form of [Tripped].
func TripFacts(trips []side.Violation) []map[string]any {
	facts := make([]map[string]any, len(trips))
	for i, t := range trips {
		facts[i] = map[string]any{"where": t.Where, "cursor": t.Cursor.String(), "operation_id": t.OperationID, "detail": t.Detail}
	}
	return facts
}

// Tripped lists what happened to a fenced or retired source, which should not have changed: writes,
// damage or its removal.
func Tripped(trips []side.Violation) screen.Table {
	table := screen.Table{Title: "UNEXPECTED WRITES", Head: []string{"where", "cursor", "operation", "detail"}}
	for _, t := range trips {
		table.Mark(true, t.Where, t.Cursor.String(), t.OperationID, t.Detail)
	}
	return table
}
