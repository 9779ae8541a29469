package failures

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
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
	return fmt.Sprintf("%s, of which the simulator applied %d and refused %d",
		screen.Count(total, "operation"), w.Outcomes.Applied, w.Outcomes.Refused)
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

// DescribeProbes says how the installed LoopX answered the requests that must not commit, or "" if it got none.
func DescribeProbes(r *evidence.Rehearsal) string {
	var sum evidence.ProbedRequests
	for _, v := range r.Verdicts {
		if v.Requests != nil {
			sum.Refused += v.Requests.Refused
			sum.Repeated += v.Requests.Repeated
			sum.Omitted += v.Requests.Omitted
		}
	}
	if sum.Refused+sum.Repeated == 0 {
		return ""
	}
	text := fmt.Sprintf("LoopX refused %s, and %s changed nothing",
		screen.Count(sum.Refused, "wrong request"), screen.Count(sum.Repeated, "repeated request"))
	if sum.Omitted > 0 {
		text += fmt.Sprintf("; --strict sends %d more", sum.Omitted)
	}
	return text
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
