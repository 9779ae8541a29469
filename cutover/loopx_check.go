package cutover

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"reflect"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/records/history"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/verify/notchecked"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// LoopXStatus says whether the installed LoopX can work on the Goal, from the table of releases and
// the latest recorded check. It returns nil while the Goal has no authority.
//
// Deprecated: use Health.LoopX of [Flow.Status].
func (f *Flow) LoopXStatus(ctx context.Context) (*loopx.Report, error) {
	seen, err := f.Look(ctx)
	if err != nil || f.LoopX == nil {
		return nil, ctx.Err() // a damaged manifest is left for Status to report
	}
	return f.lookUpLoopXCompatibility(ctx, seen, nil), ctx.Err()
}

// lookUpLoopXCompatibility says whether the installed LoopX can use the Goal, without running LoopX on it. It
// uses the table of known releases and the latest saved check. head is the authority's head, or nil if it has
// not been read.
func (f *Flow) lookUpLoopXCompatibility(ctx context.Context, seen Seen, head authority.Canonical) *loopx.Report {
	c, err := f.findLoopX(ctx)
	c.Head = head
	doubt := func(reason, why string) *loopx.Report {
		report := c.NotChecked(why)
		report.Reason = reason
		report.Doubt = why
		return report
	}
	switch {
	case err != nil:
		return doubt(loopx.NotUsable, hold.AsRefusal(err).Sentence)
	case f.LoopX.Program == loopx.None:
		return c.NotChecked(c.Missing)
	case c.Release == "":
		return doubt("loopx_unreachable", c.Missing)
	case seen.Verdict.Blocked:
		return nil
	}
	problem, unread := c.Current(ctx, seen.Authority(), seen.Observation)
	last, err := c.Recorded(ctx)
	var lacks, remedy string
	if problem == nil {
		lacks, remedy = c.Installation.Lacks(ctx, c.Program)
	}
	var report *loopx.Report
	failureRemains := last != nil && (last.Reason == loopx.CheckFailed || problem != nil && problem.Code == last.Reason)
	switch here := last != nil && last.Store == seen.Verdict.Kind && last.Node == c.Installation.Node(ctx).Version; {
	case here && !last.Passed && failureRemains:
		report = c.Report(loopx.Failed, last.Reason, last.Summary)
	case problem != nil:
		return c.Report(loopx.Incompatible, problem.Code, problem.Detail)
	case lacks != "":
		report = c.Report(loopx.Incompatible, loopx.NotUsable, lacks)
		report.Remedy = remedy
		return report
	case unread != nil:
		return doubt(hold.AsRefusal(unread).Reason, hold.AsRefusal(unread).Sentence)
	case err != nil:
		return doubt("record_unreadable",
			"the record of the last check with LoopX cannot be read: "+hold.AsRefusal(err).Sentence)
	case last != nil && last.Reason == loopx.CheckFailed:
		return doubt(loopx.CheckFailed, "the last check with "+c.Name()+" failed, with another store or Node.js")
	case here && last.Passed:
		checkedAt := last.At.Format("2006-01-02 15:04 MST")
		report = c.Report(loopx.Compatible, "", c.Name()+" can use this Goal; it last checked on "+checkedAt)
	case !c.Release.Known():
		return doubt(loopx.NotUsable, c.Release.Untested()+"; status --check-loopx tests it")
	default:
		summary := c.Name() + " can use this Goal, judging by its release; no check is on record"
		return c.Report(loopx.Compatible, "", summary)
	}
	report.CheckedAt = last.At
	return report
}

// CheckLoopX has the installed LoopX read the Goal, compares its answer with the head, and records the result
// for this host. A failed check returns its report and the refusal loopx_check_failed.
func (f *Flow) CheckLoopX(ctx context.Context) (*loopx.Report, error) {
	report, err := f.runLoopXCheck(ctx)
	if report.Unusable() {
		if now, _ := f.Folder.Load(); now.Phase() == manifest.PhasePromoted { // the check has read it
			f.keepFailedCheck(now.Manifest.MigrationID, "", report)
		}
	}
	return report, err
}

// keepFailedCheck adds a failed check to the Goal's history, where no later check replaces it. move is as in
// history.FailedCheck.
func (f *Flow) keepFailedCheck(migration, move string, report *loopx.Report) {
	if !concernsGoal(report) {
		return
	}
	failed := history.FailedCheck{
		MigrationID: migration,
		Move:        move,
		Release:     string(report.Version),
		Principal:   f.Principal,
		At:          cmp.Or(report.CheckedAt, f.Now()),
	}
	_ = failed.Store(f.Folder, f.Place.GoalID()) // runLoopXCheck reports a folder that takes no record
}

// concernsGoal reports whether a check's result is to be recorded. Agents may have another environment than this
// command, and each later command examines its own.
func concernsGoal(report *loopx.Report) bool { return !loopx.BlamesEnvironment(report) }

// nameCheckedMove returns the history's name of the move that a result ends, or "" if it is only replayed.
func nameCheckedMove(result Result) string {
	switch {
	case result.Status == "replayed":
		return ""
	case result.Phase == manifest.PhaseRolledBack:
		return history.Rollback
	}
	return history.Migration
}

// runLoopXCheck is CheckLoopX without the entry in the history.
func (f *Flow) runLoopXCheck(ctx context.Context) (*loopx.Report, error) {
	if f.LoopX == nil {
		return nil, nil
	}
	c, err := f.findLoopX(ctx)
	if err != nil {
		return nil, err
	}
	if c.Release == "" {
		return c.NotChecked(c.Missing), nil
	}
	// A damaged manifest or a Goal without an authority is left for Status to report.
	seen, err := f.Look(ctx)
	if err != nil || seen.Verdict.Blocked {
		return nil, ctx.Err()
	}
	report := f.testLoopXReadsGoal(ctx, c, seen)
	if ctx.Err() != nil && report.Status != loopx.Checked { // an interrupted check has not failed
		return nil, ctx.Err()
	}
	if report.Status != loopx.NotChecked {
		report.CheckedAt = f.Now()
	}
	if report.Status != loopx.NotChecked && concernsGoal(report) {
		err := errors.Join(c.Save(ctx, seen.Verdict.Kind, report), c.SaveTurn(seen.Verdict.Kind, report))
		if err != nil {
			report.Summary += "; the result could not be recorded (" + hold.AsRefusal(err).Sentence + ")"
		}
	}
	if report.Unusable() || report.TimedOut {
		return report, hold.Refuse(hold.KindUnproved, loopx.CheckFailed, "%s", report.Summary)
	}
	return report, nil
}

func (f *Flow) testLoopXReadsGoal(ctx context.Context, c check.Checker, seen Seen) *loopx.Report {
	m := seen.Snapshot.Manifest
	problem, unread := c.Current(ctx, seen.Authority(), seen.Observation)
	switch {
	case f.LoopX.SkipCheck:
		return c.NotChecked("--no-loopx-check was given")
	case diagnosis.Of(unread).Condition.RefusesClient(): // c.List below reports any other unreadable store
		return c.NotChecked("PostgreSQL has refused this command's login")
	case problem != nil && isLoopXHoldAccepted(m, c.Release, problem.Code):
		return c.NotChecked("the hold " + problem.Code + " was accepted: " + problem.Detail)
	case problem != nil:
		return c.Report(loopx.Failed, problem.Code, problem.Detail)
	case isLoopXHoldAccepted(m, c.Release, loopx.TrialFailed):
		return c.NotChecked("the hold " + loopx.TrialFailed + " was accepted")
	}
	if f.areLocksBusy() {
		c.Installation = c.Installation.With(loopx.NoDryRun)
	}
	report := c.List(ctx, seen.Authority())
	if (report.Unusable() || report.Turn.Refusal != "") && f.changedByOtherCommand(ctx, seen) {
		return c.NotChecked("another command was changing the Goal meanwhile")
	}
	return report
}

// areLocksBusy reports whether another command is running or a lock is stuck. LoopX's dry run of a
// write would then wait, or take the lock from a holder that it cannot see.
func (f *Flow) areLocksBusy() bool {
	return lockfile.Running(f.Folder.OperatorLock()).PID != 0 || len(f.StuckLocks()) > 0
}

// changedByOtherCommand reports whether another loopx-migrate command is running, or has changed the selector
// or the manifest since oldState was read. If LoopX was refused, that command may be the reason.
func (f *Flow) changedByOtherCommand(ctx context.Context, oldState Seen) bool {
	if lockfile.Running(f.Folder.OperatorLock()).PID != 0 {
		return true
	}
	seen, err := f.Look(ctx)
	return err == nil && (!bytes.Equal(seen.Observation.Selector.Text, oldState.Observation.Selector.Text) ||
		!reflect.DeepEqual(seen.Snapshot.Manifest, oldState.Snapshot.Manifest))
}

// testLoopXCanWrite has the installed LoopX test the Goal, normally by a dry run of a write. It
// returns nil if LoopX was not run or the result is inconclusive. Of failures, only a missing turn is
// recorded, since any other may occur only in this user's environment. If LoopX may not be run, it
// reports what the files alone show.
func (f *Flow) testLoopXCanWrite(ctx context.Context, seen Seen) *loopx.Report {
	c, err := f.findLoopX(ctx)
	if err != nil || c.Release == "" || f.areLocksBusy() {
		return nil
	}
	if isLoopXHoldAccepted(seen.Snapshot.Manifest, c.Release, loopx.TrialFailed) {
		return nil
	}
	if f.LoopX.SkipCheck {
		return c.FindFaultInFiles(ctx, seen.Verdict.Kind)
	}
	var report *loopx.Report
	last, unread := c.Recorded(ctx)
	if last != nil && !last.Passed { // the last check failed, perhaps on a read, which a dry run does not test
		report = f.testLoopXReadsGoal(ctx, c, seen)
	} else if report = c.DryRun(ctx, seen.Authority()); report.Unusable() && f.changedByOtherCommand(ctx, seen) {
		return nil
	}
	if report == nil || !report.Tells() {
		return nil
	}
	if report.Status == loopx.NotChecked {
		return report
	}
	report.CheckedAt = f.Now()
	// A pass is not worth a new migration folder.
	if _, err := os.Stat(f.Folder.Dir()); err == nil && unread == nil && !report.Unusable() {
		_ = c.Save(ctx, seen.Verdict.Kind, report) // status must work on a read-only disk
	}
	_ = c.SaveTurn(seen.Verdict.Kind, report) // likewise
	return report
}

// stoppedCheckError wraps the signal or timeout that ended the LoopX check after a move had succeeded.
type stoppedCheckError struct{ error }

func (c stoppedCheckError) Unwrap() error { return c.error }

// describeMove says in a clause what a finished migration or rollback did.
func (f *Flow) describeMove(result Result) string {
	if result.Phase == manifest.PhaseRolledBack {
		return "rolled " + f.Place.GoalID() + " back to " + result.Authority().Called()
	}
	return "migrated " + f.Place.GoalID() + " to " + result.Authority().Called()
}

// addLoopXCompatibility adds to the result of a migration or rollback whether the installed LoopX can use the
// Goal. A preview gets a prediction. An execution gets a real check, which runs after the outcome is stored
// and all locks are released. The check is not part of the outcome, so a retry of the command checks again.
func (f *Flow) addLoopXCompatibility(ctx context.Context, r Request, result Result, err error) (Result, error) {
	_, moves := movingCommands[r.Command]
	switch {
	case f.LoopX == nil || !moves && r.Command != CommandResume:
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
	result.LoopX, err = f.runLoopXCheck(ctx)
	switch {
	case result.LoopX != nil:
	case errors.Is(ctx.Err(), context.Canceled):
		err = &hold.Refusal{
			Kind:     hold.KindInterrupted,
			Reason:   "interrupted",
			Sentence: f.describeMove(result) + "; the LoopX check was interrupted",
			Err:      stoppedCheckError{ctx.Err()},
		}
	case ctx.Err() != nil:
		err = &hold.Refusal{
			Kind:     hold.KindUnproved,
			Reason:   "timeout",
			Sentence: f.describeMove(result) + "; --timeout ended the LoopX check",
			Err:      stoppedCheckError{ctx.Err()},
		}
	default:
		why := "the Goal cannot be read"
		if err != nil {
			why = hold.FirstLine(err)
		}
		result.LoopX = &loopx.Report{
			Status:  loopx.Failed,
			Reason:  loopx.CheckFailed,
			Summary: "the check with LoopX failed: " + why,
		}
	}
	if result.LoopX != nil && result.LoopX.TimedOut {
		err = &hold.Refusal{
			Kind:     hold.KindUnproved,
			Reason:   loopx.CheckFailed,
			Sentence: f.describeMove(result) + "; " + result.LoopX.Doubt,
			Err:      stoppedCheckError{err},
		}
	}
	if why := f.explainFailedCheck(result.LoopX); why != "" {
		f.keepFailedCheck(result.MigrationID, nameCheckedMove(result), result.LoopX)
		err = hold.Refuse(hold.KindUnproved, loopx.CheckFailed, "the Goal was moved with all its data, but %s", why)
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
	isRepeatedSection := func(a manifest.Accepted) bool { return a.Hold == legacy.CodeSectionRepeated }
	isPromoted := err == nil && now.Phase() == manifest.PhasePromoted
	if isPromoted && slices.ContainsFunc(now.Manifest.Accepted, isRepeatedSection) {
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
	if p.Command == CommandRollback {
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
	return []Note{{screen.WarningLabel, text}}
}

// predictLoopXCompatibility says, for a preview, whether the installed LoopX will be able to use
// the Goal after plan p.
func (f *Flow) predictLoopXCompatibility(ctx context.Context, p Plan) *loopx.Report {
	c, err := f.findLoopX(ctx)
	if err != nil {
		return nil
	}
	if c.Release == "" {
		files := reconcile.Traits(c.Goal, p.Source.Kind).Files
		if files && (p.Command == CommandCutover || p.Command == CommandFreeze) {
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
	case c.Tries(to) && Held(p) == nil:
		return c.Report(loopx.Compatible, "", c.Release.Untested()+", but worked on a disposable copy")
	}
	return c.NotChecked(c.Release.Untested())
}

// adviseAfterFailedCheck returns the next steps after a move whose check has failed. A rollback does not mend this
// command's environment.
func (f *Flow) adviseAfterFailedCheck(ctx context.Context, result Result) []Way {
	current, err := f.readGoalState(ctx)
	switch {
	case err != nil:
	case loopx.BlamesEnvironment(result.LoopX) && result.LoopX.Remedy != "":
		return []Way{current.Remedy(result.LoopX.Remedy, Request{Command: "status", CheckLoopX: true})}
	case len(result.Next) == 0 || result.Status == "replayed":
		return current.Ways()
	}
	return result.Next
}
