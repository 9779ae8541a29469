package rehearsal

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// isEndedBy reports whether a hold cannot be ignored on this arm. Agents will never use the store of an added one.
func (a *arm) isEndedBy(h hold.Hold) bool {
	isUnusableByLoopX := h.Code == loopx.TooOld || h.Code == loopx.HookMismatch
	return !h.Acceptable || isUnusableByLoopX && !a.isAdded
}

// checkMarkdownHasHead refuses Markdown files from which no head can be built, with the holds that say why.
func checkMarkdownHasHead(goal *markdown.Goal) error {
	_, err := goal.Projection()
	held, isHeld := errors.AsType[*markdown.HoldError](err)
	if !isHeld {
		return err
	}
	var holds []hold.Hold
	for _, finding := range held.Holds {
		h := hold.OfFinding(finding, goal.Files.Goal)
		if finding.File == "" && finding.Line > 0 {
			h.Local = strings.TrimSpace(reason.LineRecord(finding.Line) + " of the state file " + h.Local)
		}
		holds = append(holds, h)
	}
	return &failure.Refusal{
		Kind:     failure.KindRefused,
		Reason:   string(authority.ReasonDefect),
		Sentence: "the Markdown files cannot be migrated as they are",
		Holds:    hold.OncePerRecord(holds),
	}
}

// reportHolds adds the holds that ended an arm to the report. Their paths become those of the source, where the
// owner has to act.
func (r *run) reportHolds(ctx context.Context, a *arm, holds []hold.Hold) {
	for _, h := range holds {
		if !a.isEndedBy(h) {
			continue
		}
		h.Local = strings.ReplaceAll(h.Local, a.goalCopy.place.Root(), r.Place.Root())
		if h.Code == loopx.TooOld {
			h.Remedy = reason.Options(ctx).UpgradeLoopX()
		}
		h.Acceptable = false // rehearse takes no --accept
		if !slices.Contains(r.report.Holds, h) {
			r.report.Holds = append(r.report.Holds, h)
		}
	}
}
