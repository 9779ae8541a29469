package check

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// MayBeHealedByMove reports whether LoopX may call Markdown files unhealthy only for what a move leaves behind: a
// repeated section, a malformed status or exclusion, or exclusions under a heading that LoopX lists but its health
// check does not know.
func MayBeHealedByMove(goal *markdown.Goal) bool {
	if slices.ContainsFunc(goal.Findings, failsHealthCheck) {
		return true
	}
	return slices.ContainsFunc(goal.Listing.Rows, func(row *markdown.Row) bool {
		heading := strings.ToLower(row.Section)
		return row.Fields["excluded_agents"] != nil && !strings.Contains(heading, "agent todo") && heading != "completed work archive"
	})
}

// HasRepeatedSection reports whether the state file repeats a section. LoopX's status then fails also in a store.
func HasRepeatedSection(goal *markdown.Goal) bool {
	isRepeated := func(f markdown.Finding) bool { return f.Code == markdown.CodeSectionRepeated }
	return slices.ContainsFunc(goal.Findings, isRepeated)
}

func failsHealthCheck(f markdown.Finding) bool {
	switch f.Code {
	case markdown.CodeSectionRepeated:
		return true
	case markdown.CodeValueInvalid, markdown.CodeValueDropped, markdown.CodeKeyUnknown:
		return slices.Contains([]string{"status", "excluded_agents", "excluded_agent"}, f.Key)
	}
	return false
}

// dropBetterHealth drops the differences that arise when the reference is unhealthy for one of those causes, and
// the other copy is rid of them. Counts are still compared if LoopX gives any. Todos, claims, leases and readiness
// are in the answers of other readers, which have no such exception.
func (c *Comparison) dropBetterHealth(reader Reader, p Pair, want, got answer) {
	if reader != Status && reader != Quota || want.valueAt("ok") != false || got.isError() {
		return
	}
	isHealedByMove := p.Across == FromMarkdown && got.valueAt("ok") == true
	isHealedByRemoval := p.Across == WithoutStateFile && p.HasRepeatedSection && want.isError()
	if !isHealedByMove && !isHealedByRemoval {
		return
	}
	c.keepOnlyCounts()
	if want.isError() {
		c.Differences = nil
	}
	if isHealedByMove {
		c.noteException(exceptHealed)
		c.nameBetterHealth(reader, want, got)
	} else {
		c.noteException(exceptStillRepeated)
	}
}

// nameBetterHealth lists what the move heals.
func (c *Comparison) nameBetterHealth(reader Reader, files, store answer) {
	files.refusal = "" // its members say more than the refusal does
	files.partial = false
	for _, d := range compareAnswers(reader, FromMarkdown, files, store).Differences {
		if !d.isCount() {
			c.addExcusedChange(d, BetterHealth)
		}
	}
}

// isUnhealthyOnlyIn reports whether LoopX finds the Goal unhealthy in one answer, and healthy in another.
func isUnhealthyOnlyIn(a, other answer, reader Reader) bool {
	isAboutHealth := reader == Status || reader == Quota
	return isAboutHealth && a.valueAt("ok") == false && !a.isError() && other.valueAt("ok") == true
}

// isError reports whether LoopX answered with an error in place of the Goal's state.
func (a answer) isError() bool { return a.refusal != "" || a.valueAt("error_code") != nil }
