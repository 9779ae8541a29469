package cutover

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// nameCheckedMove returns the history's name of the move that a result ends, or "" if it is only replayed.
func nameCheckedMove(result Result) string {
	switch {
	case result.Status == "replayed":
		return ""
	case result.Phase == manifest.PhaseRolledBack && !fact.HasExported(result.Facts):
		return history.Rollback
	}
	return history.Migration
}

// stoppedCheckError wraps the signal or timeout that ended the LoopX check after a move had succeeded.
type stoppedCheckError struct{ error }

func (c stoppedCheckError) Unwrap() error { return c.error }

// describeMove says in a clause what a finished migration or rollback did.
func (f *Flow) describeMove(result Result) string {
	if result.Phase == manifest.PhaseRolledBack && !fact.HasExported(result.Facts) {
		return "rolled " + f.Place.GoalID() + " back to " + result.Authority().Called()
	}
	return "migrated " + f.Place.GoalID() + " to " + result.Authority().Called()
}

// addLoopXCompatibility adds to the result of a migration or rollback whether the installed LoopX can use the
// Goal. A preview gets a prediction. An execution gets a real check, which runs after the outcome is stored
// and all locks are released. The check is not part of the outcome, so a retry of the command checks again.
func (f *Flow) addLoopXCompatibility(ctx context.Context, r request.Request, result Result, err error) (Result, error) {
	_, moves := movingCommands[r.Command]
	switch {
	case f.LoopX == nil || !moves && r.Command != request.CommandResume:
		return result, err
	case !r.Execute:
		if result.Plan != nil && moves {
			result.LoopX = f.predictLoopXCompatibility(ctx, *result.Plan)
			result.Plan.Notes = append(result.Plan.Notes, warnOfLongJournal(*result.Plan)...)
		}
		return result, err
	case err != nil || !f.isLatestMove(result):
		return result, err
	}
	return f.checkLoopXAfterMove(ctx, result)
}

// checkLoopXAfterMove adds LoopX's check to the result of a finished move. Each error says that the Goal has moved.
func (f *Flow) checkLoopXAfterMove(ctx context.Context, result Result) (_ Result, err error) {
	const onlyCheckRemains = "do not repeat this move; only the check remains"
	result.LoopX, err = health.RunLoopXCheck(ctx, f.env())
	switch {
	case result.LoopX != nil:
	case errors.Is(ctx.Err(), context.Canceled):
		err = &failure.Refusal{
			Kind:     failure.KindInterrupted,
			Reason:   "interrupted",
			Sentence: f.describeMove(result) + "; the LoopX check was interrupted",
			Remedy:   onlyCheckRemains,
			Err:      stoppedCheckError{ctx.Err()},
		}
	case ctx.Err() != nil:
		err = &failure.Refusal{
			Kind:     failure.KindUnproved,
			Reason:   "timeout",
			Sentence: f.describeMove(result) + "; --timeout ended the LoopX check",
			Remedy:   onlyCheckRemains,
			Err:      stoppedCheckError{ctx.Err()},
		}
	default:
		why := "the Goal cannot be read"
		if err != nil {
			why = failure.FirstLine(err)
		}
		result.LoopX = &loopx.Report{
			Status:  loopx.Failed,
			Reason:  loopx.CheckFailed,
			Summary: "the check with LoopX failed: " + why,
		}
	}
	if result.LoopX != nil && result.LoopX.TimedOut {
		err = &failure.Refusal{
			Kind:     failure.KindUnproved,
			Reason:   loopx.CheckFailed,
			Sentence: f.describeMove(result) + "; " + result.LoopX.Doubt,
			Err:      stoppedCheckError{err},
		}
	}
	if why := f.explainFailedCheck(result.LoopX); why != "" {
		health.RecordFailedCheck(f.env(), result.MigrationID, nameCheckedMove(result), result.LoopX)
		err = failure.Refuse(failure.KindUnproved, loopx.CheckFailed, "the Goal was moved with all its data, but %s", why)
		result.Next = f.adviseAfterFailedCheck(context.WithoutCancel(ctx), result)
	}
	if err != nil {
		result.Status = ""
		result.Idle = false
	}
	return result, err
}

// explainFailedCheck says why a finished move ends with an error, or returns "". A missing turn is no error, except
// after an accepted section_repeated, where scripts rely on the exit status.
func (f *Flow) explainFailedCheck(report *loopx.Report) string {
	if report.Unusable() {
		return report.Summary
	}
	if report == nil || report.Turn.Refusal == "" {
		return ""
	}
	now, err := f.Folder.Load()
	isPromoted := err == nil && now.Phase() == manifest.PhasePromoted
	if isPromoted && reconcile.Accepts(now.Manifest.Accepted, markdown.CodeSectionRepeated) {
		return report.Turn.Refusal
	}
	return ""
}

// isLatestMove reports whether result belongs to the Goal's latest migration or rollback. A
// replayed result may belong to an older one.
func (f *Flow) isLatestMove(result Result) bool {
	if result.Phase != manifest.PhasePromoted && result.Phase != manifest.PhaseRolledBack {
		return false
	}
	if result.Status != "replayed" {
		return true
	}
	now, err := f.Folder.Load()
	return err == nil && now.Phase() == result.Phase && now.Manifest.MigrationID == result.MigrationID
}

// destinationKind returns the kind of store that has the Goal after the planned move.
func (p Plan) destinationKind() authority.Kind {
	if p.Command == request.CommandRollback {
		return p.Source.Kind
	}
	return p.Target.Kind
}

// warnOfLongJournal returns a warning if a move ends in a journal on which agents' commands may run out of time.
func warnOfLongJournal(p Plan) []Note {
	size := loopx.SizeOfHistory(p.Summary.Commits, int(p.Summary.HeadBytes))
	if !loopx.IsLongJournal(p.destinationKind(), size) {
		return nil
	}
	const text = "LoopX verifies this long journal whenever its background process starts, and agents' commands may time out until it has finished; SQLite avoids that"
	return []Note{{human.WarningLabel, text}}
}

// predictLoopXCompatibility says, for a preview, whether the installed LoopX will be able to use
// the Goal after plan p.
func (f *Flow) predictLoopXCompatibility(ctx context.Context, p Plan) *loopx.Report {
	c, err := f.env().FindLoopX(ctx)
	if err != nil {
		return nil
	}
	if c.Release == "" {
		files := reconcile.Traits(c.Goal, p.Source.Kind).IsMarkdown
		if files && (p.Command == request.CommandCutover || p.Command == request.CommandFreeze) {
			return c.NotChecked(notchecked.WithRemark(c.Missing, "the Goal will need LoopX 1.4 or later"))
		}
		return c.NotChecked(c.Missing)
	}
	if i := slices.IndexFunc(p.Holds, func(h hold.Hold) bool { return loopx.IsProblem(h.Code) }); i >= 0 {
		return c.Report(loopx.Incompatible, p.Holds[i].Code, p.Holds[i].Detail)
	}
	to := p.destinationKind()
	switch lacks, _ := c.Installation.Lacks(ctx, c.Program); {
	case lacks != "":
		return c.Report(loopx.Incompatible, loopx.NotUsable, lacks)
	case c.Release.Known():
		return c.Report(loopx.Compatible, "", c.Name()+" can use the Goal afterwards"+check.Through(to))
	case c.Tries(to) && CheckHolds(p) == nil:
		return c.Report(loopx.Compatible, "", c.Release.Untested()+", but worked on a disposable copy")
	}
	return c.NotChecked(c.Release.Untested())
}

// adviseAfterFailedCheck returns the next steps after a move whose check has failed. A rollback does not mend this
// command's environment.
func (f *Flow) adviseAfterFailedCheck(ctx context.Context, result Result) []states.NextStep {
	current, err := f.env().ReadState(ctx)
	switch {
	case err != nil:
	case loopx.BlamesEnvironment(result.LoopX) && result.LoopX.Remedy != "":
		return []states.NextStep{current.Remedy(result.LoopX.Remedy, request.Request{Command: "status", CheckLoopX: true})}
	case len(result.Next) == 0 || result.Status == "replayed":
		return current.NextSteps()
	}
	return result.Next
}
