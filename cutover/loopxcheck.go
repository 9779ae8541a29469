package cutover

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// LoopXStatus says by the table of releases whether the installed LoopX can
// work on the Goal. It returns nil while the Goal has no authority.
func (f *Flow) LoopXStatus(ctx context.Context) (*loopx.Report, error) {
	if c, err := f.checker(ctx); err != nil { // a wrong --loopx must not hide the Goal's state
		return c.NotChecked(hold.AsRefusal(err).Sentence), ctx.Err()
	}
	return f.askLoopX(ctx, func(c check.Checker, now Seen, problem *loopx.Problem, unread error) *loopx.Report {
		switch {
		case unread != nil:
			return c.NotChecked("the store cannot be read")
		case problem != nil:
			return c.Report(loopx.Incompatible, problem.Code, problem.Detail)
		case !c.Release.Known():
			return c.NotChecked(c.Name() + " is not a known release; status --check-loopx asks it")
		}
		return c.Report(loopx.Compatible, "", c.Name()+" can use this Goal"+check.Through(now.Verdict.Kind))
	})
}

// CheckLoopX has the installed LoopX list the Goal and compares its answer with
// the head. A failed check returns its report and the refusal loopx_check_failed.
func (f *Flow) CheckLoopX(ctx context.Context) (*loopx.Report, error) {
	report, err := f.askLoopX(ctx, func(c check.Checker, now Seen, problem *loopx.Problem, _ error) *loopx.Report {
		m := now.Snapshot.Manifest
		switch {
		case f.LoopX.SkipCheck:
			return c.NotChecked("--no-loopx-check was given")
		case problem != nil && waived(m, c.Release, problem.Code):
			return c.NotChecked("the hold " + problem.Code + " was accepted: " + problem.Detail)
		case problem != nil:
			return c.Report(loopx.Failed, problem.Code, problem.Detail)
		case waived(m, c.Release, loopx.TrialFailed):
			return c.NotChecked("the hold " + loopx.TrialFailed + " was accepted")
		case waived(m, c.Release, loopx.NodeTooOld) && f.LoopX.NodeProblem(ctx) != nil:
			return c.NotChecked("the hold " + loopx.NodeTooOld + " was accepted")
		}
		return c.List(ctx, now.Authority()) // which also reports a store that cannot be read
	})
	switch {
	case errors.Is(ctx.Err(), context.Canceled) && (err != nil || report.Unusable()):
		return nil, ctx.Err()
	case report.Unusable():
		return report, hold.Refuse(hold.KindUnproved, loopx.CheckFailed, "%s", report.Summary)
	}
	return report, err
}

func (f *Flow) askLoopX(ctx context.Context, judge func(check.Checker, Seen, *loopx.Problem, error) *loopx.Report) (*loopx.Report, error) {
	if f.LoopX == nil {
		return nil, nil
	}
	c, err := f.checker(ctx)
	if err != nil {
		return nil, err
	}
	if c.Release == "" {
		return c.NotChecked(c.Missing), nil
	}
	// Status reports a damaged manifest or a blocked Goal in its own words.
	now, err := f.Look(ctx)
	if err != nil || now.Verdict.Blocked {
		return nil, ctx.Err()
	}
	problem, err := c.Current(ctx, now.Authority(), now.Observation)
	return judge(c, now, problem, err), nil
}

// withLoopX adds what is known of the installed LoopX to a command's result.
// The check runs after the outcome is stored and every lock is released. It is
// no part of that outcome, so a retry of the command checks again.
func (f *Flow) withLoopX(ctx context.Context, r Request, result Result, err error) (Result, error) {
	_, moves := leaving[r.Command]
	switch {
	case f.LoopX == nil || !moves && r.Command != CommandResume:
		return result, err
	case !r.Execute:
		if result.Plan != nil && moves {
			result.LoopX = f.plannedLoopX(ctx, *result.Plan)
		}
		return result, err
	case err != nil || !f.justMoved(result):
		return result, err
	}
	result.LoopX, err = f.CheckLoopX(ctx)
	if result.LoopX == nil && !errors.Is(err, context.Canceled) {
		why := "the Goal cannot be read"
		if err != nil {
			why = hold.FirstLine(err)
		}
		result.LoopX = &loopx.Report{Status: loopx.Failed, Reason: loopx.CheckFailed, Summary: "the check with LoopX failed: " + why}
	}
	if result.LoopX.Unusable() {
		err = hold.Refuse(hold.KindUnproved, loopx.CheckFailed, "the Goal was moved with all its data, but %s", result.LoopX.Summary)
		if len(result.Next) == 0 || result.Status == "replayed" {
			if here, failed := f.locate(context.WithoutCancel(ctx)); failed == nil {
				result.Next = here.Ways()
			}
		}
	}
	if err != nil {
		result.Status, result.Idle = "", false
	}
	return result, err
}

// justMoved reports whether a result is that of the Goal's latest move. A replayed one may be older.
func (f *Flow) justMoved(result Result) bool {
	if result.Phase != manifest.PhasePromoted && result.Phase != manifest.PhaseRolledBack {
		return false
	}
	if result.Status != "replayed" {
		return true
	}
	now, err := f.Folder.Load()
	return err == nil && now.Phase() == result.Phase && now.Manifest.MigrationID == result.MigrationID
}

// plannedLoopX reports what a plan found of the installed LoopX.
func (f *Flow) plannedLoopX(ctx context.Context, p Plan) *loopx.Report {
	c, err := f.checker(ctx)
	if err != nil {
		return nil
	}
	if c.Release == "" {
		files := c.Goal.Store(&manifest.Manifest{Source: manifest.Binding{Kind: p.Source.Kind}}, side.Source).Traits().Files
		if files && (p.Command == CommandCutover || p.Command == CommandFreeze) {
			return c.NotChecked(c.Missing + "; the Goal will need LoopX 1.4 or later")
		}
		return c.NotChecked(c.Missing)
	}
	if i := slices.IndexFunc(p.Holds, func(h hold.Hold) bool { return loopx.IsProblem(h.Code) }); i >= 0 {
		return c.Report(loopx.Incompatible, p.Holds[i].Code, p.Holds[i].Detail)
	}
	to := p.Target.Kind
	if p.Command == CommandRollback {
		to = p.Source.Kind
	}
	switch {
	case c.Release.Known():
		return c.Report(loopx.Compatible, "", c.Name()+" can use the Goal afterwards"+check.Through(to))
	case c.Tries(to) && Held(p) == nil:
		return c.Report(loopx.Compatible, "", c.Name()+" is not a known release, but worked on a disposable copy")
	}
	return c.NotChecked(c.Name() + " is not a known release")
}
