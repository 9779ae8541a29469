package findings

import (
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// DescribeRendering says from which commit the legacy arm of a Goal in a store was made. It is "" for any other arm.
func DescribeRendering(r *evidence.Rehearsal, arm evidence.RehearsedArm) string {
	if arm.Kind != authority.KindLegacy || r.Plan.SourceKind == authority.KindLegacy {
		return ""
	}
	return "rendered from commit " + r.Plan.Cursor.String()
}

// separateLostTurns returns a rehearsal's ranked findings without those that the hold for lost turns explains, and one
// cause in their place. The cause is nil if there are no such findings.
func separateLostTurns(r *evidence.Rehearsal) ([]finding, *Cause) {
	all := rankFindings(r.Verdicts)
	blameNamedChanges(r, all)
	if r.Plan.SourceKind != authority.KindLegacy {
		return separateStoresWithoutTurns(r, all)
	}
	var records []string
	for _, n := range r.NotChecked {
		record, isHold := strings.CutPrefix(n.What, notchecked.Hold(reason.NoTurn+":"))
		if isHold && !reason.IsLineRecord(record) { // a line is the record of the rollback's hold
			records = append(records, record)
		}
	}
	if len(records) == 0 || !slices.ContainsFunc(all, finding.comparesTurnsWithMarkdown) {
		return all, nil
	}
	cause := &Cause{
		Title: "LoopX would give agents no turn after the move",
		Lines: [][2]string{{"cause", "in a store, its health check refuses " + shorten(strings.Join(records, ", "))}},
	}
	return slices.DeleteFunc(all, finding.comparesTurnsWithMarkdown), cause
}

// separateStoresWithoutTurns is separateLostTurns for a Goal that gets a turn only in its rendered files.
func separateStoresWithoutTurns(r *evidence.Rehearsal, all []finding) ([]finding, *Cause) {
	i := slices.IndexFunc(all, func(f finding) bool {
		decidesTurn := strings.HasSuffix(f.Field, ": ok") || strings.HasSuffix(f.Field, ": should_run")
		return f.comparesTurnsWithMarkdown() && decidesTurn && f.Values["loopx"] == "false" && f.Arm == ""
	})
	if i < 0 {
		return all, nil
	}
	f := all[i]
	cause := &Cause{
		Title: "LoopX " + r.Environment.LoopX + " gives agents no turn in a store, but does in the Markdown files",
		Lines: [][2]string{
			{"field", f.Field},
			{f.valueLabel("expected"), f.Values["expected"]},
			{f.valueLabel("loopx"), cmp.Or(shorten(f.Readable["loopx"]), f.Values["loopx"])},
			{"at fault", "LoopX, unless the stored Goal has a fault that Markdown does not show"},
		},
	}
	return slices.DeleteFunc(all, finding.comparesTurnsWithMarkdown), cause
}

func (f finding) comparesTurnsWithMarkdown() bool {
	isAboutTurns := f.check.Check == "loopx_status" || f.check.Check == "loopx_quota"
	return isAboutTurns && slices.Contains(f.check.Arms, string(authority.KindLegacy))
}
