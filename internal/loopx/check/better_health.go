package check

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/legacy"
)

// MayBeHealedByMove reports whether LoopX may call Markdown files unhealthy for their sections alone: one is
// repeated, or has a Todo with exclusions under a heading that LoopX lists but its health check does not know.
func MayBeHealedByMove(goal *legacy.Goal) bool {
	if slices.ContainsFunc(goal.Findings, func(f legacy.Finding) bool { return f.Code == legacy.CodeSectionRepeated }) {
		return true
	}
	return slices.ContainsFunc(goal.Listing.Rows, func(row *legacy.Row) bool {
		heading := strings.ToLower(row.Section)
		return row.Fields["excluded_agents"] != nil && !strings.Contains(heading, "agent todo") && heading != "completed work archive"
	})
}

// dropBetterHealth drops the differences that arise when the reference is unhealthy with unsound sections, and
// the other copy is rid of them. Counts are still compared if LoopX gives any. Todos, claims, leases and readiness
// are in the answers of other readers, which have no such exception.
func (c *Comparison) dropBetterHealth(reader Reader, across Across, want, got answer) {
	if reader != Status && reader != Quota || want.valueAt("ok") != false || got.isError() {
		return
	}
	isHealedByMove := across == FromMarkdown && got.valueAt("ok") == true
	isHealedByRemoval := across == WithoutStateFile && want.isError()
	if !isHealedByMove && !isHealedByRemoval {
		return
	}
	c.Differences = slices.DeleteFunc(c.Differences, func(d Difference) bool {
		return want.isError() || !strings.HasSuffix(d.Field, "_count")
	})
	if isHealedByMove {
		c.noteException(exceptHealed)
	} else {
		c.noteException(exceptStillRepeated)
	}
}

// isError reports whether LoopX answered with an error in place of the Goal's state.
func (a answer) isError() bool { return a.refusal != "" || a.valueAt("error_code") != nil }
