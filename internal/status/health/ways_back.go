package health

import (
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// addWaysBackForLoopX adds to the repair of LoopX the move to a store that it can use.
func (x examination) addWaysBackForLoopX(report *loopx.Report, head authority.Head) {
	if len(x.Next) != 1 { // a move is open, and has its own steps
		return
	}
	var found states.Findings
	if report.Reason == loopx.TooOld {
		found.Unusable = x.listUnusableStores(report.Version, head)
	}
	ways := x.Position.WaysBack(found)
	if slices.ContainsFunc(ways, isExport) {
		x.offerExport(report, ways)
		return
	}
	isJournal := reconcile.Traits(x.env.Goal(), x.Verdict.Kind).HasNoFence
	if report.Reason == loopx.TooOld && isJournal {
		// Later releases can use SQLite too, so this move does no harm if agents have another LoopX.
		x.Next = append(ways, x.Next...)
		return
	}
	x.Next = append(x.Next, ways...)
}

func isExport(step states.NextStep) bool {
	return step.Do.Command == request.CommandCutover && !storename.KeepsHistory(step.Do.To.Kind)
}

// offerExport puts the export after the upgrade, since it stops agents that have LoopX 2. The cause names it too,
// because a list of Goals shows no steps.
func (x examination) offerExport(report *loopx.Report, export []states.NextStep) {
	if x.env.Registration.StateFile == "" {
		return
	}
	x.Next = append(x.Next, export...)
	if h := &x.Health; h.QuotedReport == report {
		h.Cause += AdviseExport(h.goal)
		h.setVerdict(h.verdict)
	}
}

// AdviseExport returns the clause that follows the advice to upgrade a release which can use only the Markdown files.
func AdviseExport(goal string) string {
	return ", or return to the Markdown files with " + cmdline.PortableGoalCommand(goal, "cutover --to markdown --confirm")
}

// listUnusableStores returns the present store, and those in which a release could not work on the Goal either.
func (x examination) listUnusableStores(release loopx.Release, head authority.Head) []authority.Kind {
	unusable := []authority.Kind{x.Verdict.Kind}
	// Only a rollback leaves a journal without a selector.
	removesSelector := x.Manifest != nil && !x.Manifest.Selector.Present && !x.Manifest.Final()
	for _, layout := range []loopx.Layout{
		{Kind: authority.KindLegacy},
		{Kind: authority.KindFile, Format: release.Journal(), Selected: !removesSelector},
		{Kind: authority.KindSQLite, Selected: true},
		{Kind: authority.KindPostgreSQL, Selected: true},
	} {
		layout.Fence = x.Observation.WriterFence.Schema
		if !check.CanUse(release, layout, head.Projection) {
			unusable = append(unusable, layout.Kind)
		}
	}
	return unusable
}

// AdviseStoppedAgents returns the next steps and the error of a command that was refused. If it had nothing to do, and
// agents cannot work all the same, the steps become those of the status s.
func AdviseStoppedAgents(s Status, steps []states.NextStep, err error) ([]states.NextStep, error) {
	refusal, isRefusal := errors.AsType[*failure.Refusal](err)
	if !isRefusal || s.Health.Answer != No || len(s.Next) == 0 {
		return steps, err
	}
	hasNoStep := len(steps) == 1 && steps[0].Do.Command == "status" && steps[0].Need == ""
	isFulfilled := refusal.Remedy == reason.NothingToDo || reason.Of(refusal.Reason).Fulfilled
	if hasNoStep && (isFulfilled || refusal.Reason == "wrong_phase") {
		steps = listStepsThatRestartAgents(s)
	}
	export := slices.IndexFunc(s.Next, isExport)
	leavesLoopXTooOld := refusal.Reason == loopx.TooOld || refusal.Reason == "wrong_phase"
	if export >= 0 && leavesLoopXTooOld && !slices.ContainsFunc(steps, isExport) {
		steps = append(steps, s.Next[export])
	}
	if refusal.Remedy != reason.NothingToDo {
		return steps, err
	}
	withoutAllClear := *refusal
	withoutAllClear.Remedy = ""
	return steps, &withoutAllClear
}

// listStepsThatRestartAgents returns the steps of a status for the screen of another command.
func listStepsThatRestartAgents(s Status) []states.NextStep {
	steps := slices.DeleteFunc(slices.Clone(s.Next), func(w states.NextStep) bool {
		return w.Do.Command == request.CommandFreeze
	})
	if len(steps) > 0 && steps[0].Need == "" && s.Health.LoopX.Unusable() { // nobody has asked for that move
		steps[0].Need = "make sure that agents are to use this LoopX"
	}
	return steps
}
