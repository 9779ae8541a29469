package health

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"reflect"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// LookUpLoopXCompatibility says whether the installed LoopX can use the Goal, without running LoopX on it. It
// uses the table of known releases and the latest saved check. head is the authority's head, or nil if it has
// not been read.
func LookUpLoopXCompatibility(
	ctx context.Context,
	env *observe.Env,
	seen observe.State,
	head authority.Canonical,
) *loopx.Report {
	c, err := env.FindLoopX(ctx)
	c.Head = head
	doubt := func(reason, why string) *loopx.Report {
		report := c.NotChecked(why)
		report.Reason = reason
		report.Doubt = why
		return report
	}
	switch {
	case err != nil:
		return doubt(loopx.NotUsable, failure.AsRefusal(err).Sentence)
	case env.LoopX.Program == loopx.None:
		return c.NotChecked(c.Missing)
	case c.Release == "":
		return doubt("loopx_unreachable", c.Missing)
	case seen.Verdict.Blocked:
		return nil
	}
	problem, unread := c.Current(ctx, seen.Authority(), seen.Observation)
	last, err := c.Recorded(ctx)
	var missing loopx.Fault
	if problem == nil {
		missing = loopx.FindMissingPrerequisite(ctx, c.Installation, c.Program)
	}
	var report *loopx.Report
	failureRemains := last != nil && (last.Reason == loopx.CheckFailed || problem != nil && problem.Code == last.Reason)
	if failureRemains && last.Reason == loopx.CheckFailed && problem != nil && problem.Code == loopx.LegacyReadOnly {
		failureRemains = false // no check by this release is recorded as passed, so nothing would end the failure
	}
	switch here := last != nil && last.Store == seen.Verdict.Kind && last.Node == c.Installation.Node(ctx).Version; {
	case here && !last.Passed && failureRemains:
		report = c.Report(loopx.Failed, last.Reason, last.Summary)
	case problem != nil:
		return c.Report(loopx.Incompatible, problem.Code, problem.Detail)
	case missing.Cause != "":
		return missing.AddTo(c.Report(loopx.Incompatible, loopx.NotUsable, missing.Cause))
	case unread != nil:
		return doubt(failure.AsRefusal(unread).Reason, failure.AsRefusal(unread).Sentence)
	case err != nil:
		return doubt("record_unreadable",
			"the record of the last check with LoopX cannot be read: "+failure.AsRefusal(err).Sentence)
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
func CheckLoopX(ctx context.Context, env *observe.Env) (*loopx.Report, error) {
	report, err := RunLoopXCheck(ctx, env)
	if report.Unusable() {
		if now, _ := env.Folder.Load(); now.Phase() == manifest.PhasePromoted { // the check has read it
			RecordFailedCheck(env, now.Manifest.MigrationID, "", report)
		}
	}
	return report, err
}

// RecordFailedCheck adds a failed check to the Goal's history, where no later check replaces it. move is as in
// history.FailedCheck.
func RecordFailedCheck(env *observe.Env, migration, move string, report *loopx.Report) {
	if !concernsGoal(report) {
		return
	}
	failed := history.FailedCheck{
		MigrationID: migration,
		Move:        move,
		Release:     string(report.Version),
		Principal:   env.Principal,
		At:          cmp.Or(report.CheckedAt, env.Now()),
	}
	_ = failed.Store(env.Folder, env.Place.GoalID()) // RunLoopXCheck reports a folder that takes no record
}

// concernsGoal reports whether a check's result is to be recorded. Agents may have another environment than this
// command, and each later command examines its own.
func concernsGoal(report *loopx.Report) bool { return !loopx.BlamesEnvironment(report) }

// RunLoopXCheck is CheckLoopX without the entry in the history.
func RunLoopXCheck(ctx context.Context, env *observe.Env) (*loopx.Report, error) {
	if env.LoopX == nil {
		return nil, nil
	}
	c, err := env.FindLoopX(ctx)
	if err != nil {
		return nil, err
	}
	if c.Release == "" {
		return c.NotChecked(c.Missing), nil
	}
	// A damaged manifest or a Goal without an authority is left for Status to report.
	seen, err := env.ReadAuthority(ctx)
	if err != nil || seen.Verdict.Blocked {
		return nil, ctx.Err()
	}
	report := testLoopXReadsGoal(ctx, env, c, seen)
	if ctx.Err() != nil && report.Status != loopx.Checked { // an interrupted check has not failed
		return nil, ctx.Err()
	}
	if report.Status != loopx.NotChecked {
		report.CheckedAt = env.Now()
	}
	if report.Status != loopx.NotChecked && concernsGoal(report) {
		err := errors.Join(c.Save(ctx, seen.Verdict.Kind, report), c.SaveTurn(seen.Verdict.Kind, report))
		if err != nil {
			report.Summary += "; the result could not be recorded (" + failure.AsRefusal(err).Sentence + ")"
		}
	}
	if report.Unusable() || report.TimedOut {
		return report, failure.Refuse(failure.KindUnproved, loopx.CheckFailed, "%s", report.Summary)
	}
	return report, nil
}

func testLoopXReadsGoal(ctx context.Context, env *observe.Env, c check.Checker, seen observe.State) *loopx.Report {
	m := seen.Snapshot.Manifest
	problem, unread := c.Current(ctx, seen.Authority(), seen.Observation)
	switch {
	case env.LoopX.SkipCheck:
		return c.NotChecked("--no-loopx-check was given")
	case diagnosis.Of(unread).Condition.RefusesClient(): // c.List below reports any other unreadable store
		return c.NotChecked("PostgreSQL has refused this command's login")
	case problem != nil && observe.IsLoopXHoldAccepted(m, c.Release, problem.Code):
		return checkDespiteHold(ctx, c, seen, problem)
	case problem != nil:
		return c.Report(loopx.Failed, problem.Code, problem.Detail)
	case observe.IsLoopXHoldAccepted(m, c.Release, loopx.TrialFailed):
		return c.NotChecked("the hold " + loopx.TrialFailed + " was accepted")
	}
	if areLocksBusy(env) {
		c.Installation = c.Installation.With(loopx.NoDryRun)
	}
	report := c.List(ctx, seen.Authority())
	if (report.Unusable() || report.Turn.Refusal != "") && changedByOtherCommand(ctx, env, seen) {
		return c.NotChecked("another command was changing the Goal meanwhile")
	}
	return report
}

// checkDespiteHold is the check after the hold for a problem was accepted. A release that cannot write Markdown files
// is still asked to list them, if it can.
func checkDespiteHold(ctx context.Context, c check.Checker, seen observe.State, problem *loopx.Problem) *loopx.Report {
	if problem.Code == loopx.LegacyReadOnly && c.Release.ReadsLegacy() {
		c.Installation = c.Installation.With(loopx.NoDryRun)
		if report := c.List(ctx, seen.Authority()); report.Unusable() || report.TimedOut {
			return report
		}
	}
	return c.NotChecked("the hold " + problem.Code + " was accepted: " + problem.Detail)
}

// areLocksBusy reports whether another command is running or a lock is stuck. LoopX's dry run of a
// write would then wait, or take the lock from a holder that it cannot see.
func areLocksBusy(env *observe.Env) bool {
	return lockfile.Running(env.Folder.OperatorLock()).PID != 0 || len(env.StuckLocks()) > 0
}

// changedByOtherCommand reports whether another loopx-migrate command is running, or has changed the selector
// or the manifest since oldState was read. If LoopX was refused, that command may be the reason.
func changedByOtherCommand(ctx context.Context, env *observe.Env, oldState observe.State) bool {
	if lockfile.Running(env.Folder.OperatorLock()).PID != 0 {
		return true
	}
	seen, err := env.ReadAuthority(ctx)
	return err == nil && (!bytes.Equal(seen.Observation.Selector.Text, oldState.Observation.Selector.Text) ||
		!reflect.DeepEqual(seen.Snapshot.Manifest, oldState.Snapshot.Manifest))
}

// testLoopXCanWrite has the installed LoopX test the Goal, normally by a dry run of a write. It
// returns nil if LoopX was not run or the result is inconclusive. Of failures, only a missing turn is
// recorded, since any other may occur only in this user's environment. If LoopX may not be run, it
// reports what the files alone show.
func testLoopXCanWrite(ctx context.Context, env *observe.Env, seen observe.State) *loopx.Report {
	c, err := env.FindLoopX(ctx)
	if err != nil || c.Release == "" || areLocksBusy(env) {
		return nil
	}
	if observe.IsLoopXHoldAccepted(seen.Snapshot.Manifest, c.Release, loopx.TrialFailed) {
		return nil
	}
	if env.LoopX.SkipCheck {
		return c.FindFaultInFiles(ctx, seen.Verdict.Kind)
	}
	var report *loopx.Report
	last, unread := c.Recorded(ctx)
	if last != nil && !last.Passed { // the last check failed, perhaps on a read, which a dry run does not test
		report = testLoopXReadsGoal(ctx, env, c, seen)
	} else if report = c.DryRun(ctx, seen.Authority()); report.Unusable() && changedByOtherCommand(ctx, env, seen) {
		return nil
	}
	if report == nil || !report.Tells() {
		return nil
	}
	if report.Status == loopx.NotChecked {
		return report
	}
	report.CheckedAt = env.Now()
	// A pass is not worth a new migration folder.
	if _, err := os.Stat(env.Folder.Dir()); err == nil && unread == nil && !report.Unusable() {
		_ = c.Save(ctx, seen.Verdict.Kind, report) // status must work on a read-only disk
	}
	_ = c.SaveTurn(seen.Verdict.Kind, report) // likewise
	return report
}
