package render

import (
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
)

// ViolationFacts is the JSON form of [Violations].
func ViolationFacts(violations []storeops.Violation) []map[string]any {
	facts := make([]map[string]any, len(violations))
	for i, t := range violations {
		facts[i] = map[string]any{"where": t.Where, "cursor": t.Cursor.String(), "operation_id": t.OperationID, "detail": t.Detail}
	}
	return facts
}

// Violations lists what happened to a fenced or retired source, which should not have changed: writes,
// damage or its removal.
func Violations(violations []storeops.Violation) screen.Table {
	table := screen.Table{Title: "UNEXPECTED CHANGES", Head: []string{"where", "cursor", "operation", "detail"}}
	for _, t := range violations {
		table.Mark(true, t.Where, t.Cursor.String(), t.OperationID, t.Detail)
	}
	return table
}
