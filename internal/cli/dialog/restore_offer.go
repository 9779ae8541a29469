package dialog

import (
	"path/filepath"
	"slices"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// copyOffer is the restore of a local copy that the status of one Goal advises.
type copyOffer struct {
	row  *goalRow
	step output.NextStep
	file string
}

func (o copyOffer) givesUpServer() bool { return o.step.Ends != string(authority.KindPostgreSQL) }

// findCopyOffer leaves out a restore that accepts a hold, since a server that only refuses a login may be live.
func findCopyOffer(row *goalRow) (offer copyOffer, found bool) {
	for _, step := range row.outcome.Ways {
		isRestore := len(step.Argv) > 1 && step.Argv[0] == migrate.Restore && filepath.IsAbs(step.Argv[1])
		if isRestore && !cmdline.Split(step.Argv).Has("accept") && backup.IsDatabase(step.Argv[1]) {
			return copyOffer{row, step, step.Argv[1]}, true
		}
	}
	return copyOffer{}, false
}

// offerLocalCopies adds to the answer of status --all one restore for the Goals whose copies are in one folder.
// Further folders are left to the next status.
func (e *Env) offerLocalCopies(a *output.Answer, failing []*goalRow) {
	var first copyOffer
	var rows []*goalRow
	for _, row := range failing {
		offer, found := findCopyOffer(row)
		if found && first.row == nil {
			first = offer
		}
		if found && filepath.Dir(offer.file) == filepath.Dir(first.file) &&
			offer.givesUpServer() == first.givesUpServer() {
			rows = append(rows, row)
		}
	}
	if len(rows) == 0 {
		return
	}
	restore := cmdline.Split([]string{migrate.Restore, filepath.Dir(first.file), "--all"})
	isOnlyGoalHit := len(rows) == 1 && (first.givesUpServer() || !e.mayHaveUnexaminedGoals())
	if isOnlyGoalHit || e.Typed.Has("registry") || (first.givesUpServer() && !e.shareOneServer(rows)) {
		rows = rows[:1]
		restore = cmdline.Split(first.row.commandForGoal(cmdline.Split(first.step.Argv)))
	}
	if !first.givesUpServer() {
		a.SetNext(output.NextStep{Argv: restore.Argv(), Need: first.step.Need, Ends: first.step.Ends})
		return
	}
	e.explainWhichServerIsLost(a, rows)
	giveUp := e.adviseGivingUpServer(restore, rows)
	switch repair := first.row.outcome.Ways[0]; {
	case slices.Equal(repair.Argv, first.step.Argv): // the server is damaged, so nothing comes before the restore
		giveUp.Need = repair.Need + "; " + giveUp.Need
		a.SetNext(giveUp)
	case len(a.Next) > 0:
		a.SetNext(output.NextStep{Argv: slices.Clone(a.Next), Need: repair.Need, Ends: repair.Ends}, giveUp)
	default:
		a.SetNext(giveUp)
	}
}

// mayHaveUnexaminedGoals reports whether the runtime root has Goals in use that plain status --all only names. The
// same failover may have hit them, and restore --all includes them.
func (e *Env) mayHaveUnexaminedGoals() bool {
	_, others, _ := e.SelectGoals() // the command has reported any error
	return slices.ContainsFunc(others, func(goal discovery.Found) bool {
		return goal.Set != nil && !goal.IsOutside && goal.ExplainAbsence() == ""
	})
}

// explainWhichServerIsLost says which server a restore means. Others with the same tenant may be unreachable too.
func (e *Env) explainWhichServerIsLost(a *output.Answer, rows []*goalRow) {
	flow, err := e.OpenFlow(rows[0].command)
	if err != nil {
		return // the Goal's row reports it
	}
	if name := reconcile.NameDatabase(flow.Goal(), e.locateServer(rows[0])); name != "" {
		a.Show(screen.Pairs("", "Database", "the restore below gives up "+name+", for "+joinGoalIDs(rows)))
	}
}
