package failures

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/evidence"
)

// WorkloadOutcomes counts a workload's operations by their answers. It returns "" if the result has no counts.
func WorkloadOutcomes(w evidence.Workload) string {
	if w.Outcomes == nil {
		return ""
	}
	var total uint64
	for _, n := range w.Operations {
		total += n
	}
	applied := w.Outcomes.Applied
	refused := w.Outcomes.Refused
	noun := "operations"
	if total == 1 {
		noun = "operation"
	}
	text := fmt.Sprintf("%d %s: %d applied, %d refused", total, noun, applied, refused)
	if total > applied+refused {
		text += fmt.Sprintf(", %d replayed or read", total-applied-refused)
	}
	return text
}

// Refusals counts a workload's refused operations by reason code. It returns "" if there are none.
func Refusals(w evidence.Workload) string {
	if w.Outcomes == nil {
		return ""
	}
	var counts []string
	for _, reason := range slices.Sorted(maps.Keys(w.Outcomes.Refusals)) {
		counts = append(counts, fmt.Sprintf("%d %s", w.Outcomes.Refusals[reason], reason))
	}
	return strings.Join(counts, ", ")
}

// OfRollback says how an arm's rollback ended.
func OfRollback(w evidence.WayBack) string {
	switch {
	case w.Proved:
		return "verified"
	case w.NotCompared:
		return "not compared"
	}
	return "FAILED"
}
