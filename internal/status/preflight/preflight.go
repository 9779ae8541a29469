// Package preflight answers three questions before a command acts on a Goal: which Goal, which database, and has that
// store all the work. The table in rules.go says what each command does with a bad answer. status prints the same
// answers.
package preflight

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Report has the answers about the store on which one request would act. A question that was not asked has the zero
// value, which is a good answer.
type Report struct {
	Database reconcile.DatabaseCheck
	Work     Work
	// Warning says what could not be ruled out. It enters no plan digest.
	Warning string

	rule Rule
}

// Check asks the questions whose answers can stop a request. It changes nothing. A preview may pass an observation
// that it has just made; an execution passes nil, so that the Goal is observed under its lock.
func Check(ctx context.Context, env *observe.Env, r request.Request, recent *Observation) Report {
	report := Report{rule: RuleOf(r)}
	if !report.rule.Database.canStop() && !report.rule.Work.canStop() {
		return report
	}
	g := env.Goal()
	snapshot, _ := env.Folder.Load() // the plan reports an unreadable manifest
	m := snapshot.Manifest
	isFrozen := fence.ReadSelector(env.Place).Frozen != nil
	entersServer := r.Command == request.CommandPromote && m.UsesServer() && m.Target.Tenant != ""
	if usesRecordedServer(g, r, m) && (!isFrozen || !r.Execute || entersServer) {
		asking := reconcile.WithFullWaits(ctx)
		if isFrozen || r.Follow {
			asking = reconcile.WithBriefWaits(ctx)
		}
		report.Database = reconcile.CheckDatabase(asking, g, m, findHookURLForMove(g, env.LoopX))
		report.Warning = describeDoubt(report.Database, m)
	}
	// Nothing may prolong the downtime, but a promotion in a copy would not end it.
	if entersCopy := entersServer && report.Database.Finding == reconcile.CopiedDatabase; isFrozen && !entersCopy {
		report.rule = Rule{}
	}
	if report.rule.Work.canStop() && !report.isWrongDatabase() {
		report.Work = askWork(ctx, env, r, recent)
	}
	return report
}

// coversStateFile reports whether a rollback's hold names the loss of what only the state file shows, or keeps that.
func coversStateFile(h hold.Hold) bool {
	return h.Code == hold.TargetRewound || h.Code == reason.ServerLost || h.Code == "newer_files_kept"
}

// isWayOut reports whether a plan is a rollback that repairs a loss, which must not be refused.
func isWayOut(holds []hold.Hold) bool {
	return slices.ContainsFunc(holds, func(h hold.Hold) bool {
		return coversStateFile(h) || h.Code == hold.RetiredWritten
	})
}

// AddHold adds to a plan's holds the one for a loss that only the state file shows.
func (report Report) AddHold(holds []hold.Hold) []hold.Hold {
	if report.rule.Work != Hold || !report.Work.IsOnlyInStateFile || slices.ContainsFunc(holds, coversStateFile) {
		return holds
	}
	// Scripts accept such a loss under the code that a cutover has always given it.
	loss := hold.Hold{
		Code:       storeops.WorkOutside,
		Record:     "state_file",
		Detail:     report.Work.Loss.Sentence,
		Acceptable: true,
	}
	i := slices.IndexFunc(holds, func(h hold.Hold) bool { return h.Code == loss.Code })
	if i < 0 {
		return append(holds, loss)
	}
	holds[i].Detail += "; " + loss.Detail
	return holds
}

// Refusal returns why a plan with these holds must not run, or nil. blocked is the error for its open holds, whose exit
// status and reason code a wrong database does not change.
func (report Report) Refusal(holds []hold.Hold, blocked error) error {
	work := report.Work
	switch {
	case report.isWrongDatabase():
		return RefuseDatabase(report.Database, blocked)
	case isWayOut(holds):
		return nil
	case work.Loss == nil:
		return work.Unknown
	case !work.IsOnlyInStateFile:
		return work.Loss
	case report.rule.Work == Refuse:
		return work.Loss.WithRemedy("if there is none, copy the state file, and give those commits up with `project`")
	}
	return nil
}

// isWrongDatabase leaves a standby to the plan, which tries the fence there.
func (report Report) isWrongDatabase() bool {
	found := report.Database
	return report.rule.Database == Refuse && found.Err != nil && found.Finding != reconcile.StandbyDatabase
}
