package findings

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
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
	text := fmt.Sprintf("%s: %d applied, %d refused",
		human.Count(total, "operation"), w.Outcomes.Applied, w.Outcomes.Refused)
	switch answered := w.Outcomes.Applied + w.Outcomes.Refused; {
	case total == answered+1:
		text += ", 1 replay or read"
	case total > answered:
		text += fmt.Sprintf(", %d replays or reads", total-answered)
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

// SummarizeProbes counts the requests that must not commit, and that the installed LoopX has handled so. It returns ""
// if there were none.
func SummarizeProbes(r *evidence.Rehearsal) string {
	sum := countProbes(r)
	if sum.Refused+sum.Repeated == 0 {
		return ""
	}
	repeated := human.Count(sum.Repeated, "repeated request")
	return fmt.Sprintf("%d wrong and %s to LoopX changed nothing", sum.Refused, repeated)
}

// DescribeProbes is SummarizeProbes, and also counts the turns, and the requests that only a strict rehearsal sends.
func DescribeProbes(r *evidence.Rehearsal) string {
	text := SummarizeProbes(r)
	for _, v := range r.Verdicts {
		if turns := findNotes(v, JudgedTurns); text != "" && len(turns) > 0 {
			text += "; " + JudgedTurns + turns[0]
		}
	}
	if omitted := countProbes(r).Omitted; text != "" && omitted > 0 {
		text += fmt.Sprintf("; --strict sends %d more", omitted)
	}
	return text
}

func countProbes(r *evidence.Rehearsal) (sum evidence.ProbedRequests) {
	for _, v := range r.Verdicts {
		if v.Requests != nil {
			sum.Refused += v.Requests.Refused
			sum.Repeated += v.Requests.Repeated
			sum.Omitted += v.Requests.Omitted
		}
	}
	return sum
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
