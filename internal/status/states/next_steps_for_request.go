package states

import (
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/goal/request"
)

// fitStepsToRequest adapts the steps of a Goal's state to a command that failed in it, so that the first leads where
// that command was going.
func (p Position) fitStepsToRequest(steps []NextStep, result commandResult) []NextStep {
	typed := result.request.Command
	if !isMigrationCommand(typed) || p.transfer != "" {
		return steps
	}
	isUndoing := typed == request.CommandRollback && p.Leg == Forward || typed == request.CommandAbort
	if isUndoing && p.inProgress() {
		return p.WaysBack(Findings{})
	}
	steps = p.replaceStatusByRetry(steps, result)
	if p.commitsAreAtRisk(result) || !p.inProgress() {
		return steps
	}
	steps = continueBeforeAborting(steps)
	steps = p.retryInPlaceOfContinuing(steps, result)
	steps = omitFreezeAsAlternative(steps)
	steps = beginWithTypedTarget(steps, result.request)
	return p.addRollbackAfterFinishing(steps, result)
}

// replaceStatusByRetry lets the typed command follow a repair, where the Goal's state would only have status check it.
func (p Position) replaceStatusByRetry(steps []NextStep, result commandResult) []NextStep {
	for i, step := range steps {
		if step.Do.Command == commandStatus && step.Need != "" && p.canRepeat(result) {
			steps[i] = p.adviseRetry(result).withPrerequisite(step.Need)
		}
	}
	return steps
}

func continueBeforeAborting(steps []NextStep) []NextStep {
	if len(steps) < 2 || !steps[0].abortsWithoutLoss() || !isMigrationCommand(steps[1].Do.Command) {
		return steps
	}
	return moveToFront(steps, 1)
}

func moveToFront(steps []NextStep, i int) []NextStep {
	return slices.Concat(steps[i:i+1], steps[:i], steps[i+1:])
}

// retryInPlaceOfContinuing keeps the typed flags and the remedy, if the cause lies outside the command.
func (p Position) retryInPlaceOfContinuing(steps []NextStep, result commandResult) []NextStep {
	first := steps[0]
	if result.advice.MayPass && first.Do.Command != request.CommandAbort && isMigrationCommand(first.Do.Command) {
		steps[0] = p.adviseRetry(result).withPrerequisite(cmp.Or(result.advice.Need, first.Need, result.advice.General))
	}
	return steps
}

// omitFreezeAsAlternative removes freeze after cutover, of which it would only be a slower form.
func omitFreezeAsAlternative(steps []NextStep) []NextStep {
	if len(steps) < 2 || steps[1].Do.Command != request.CommandFreeze {
		return steps
	}
	return slices.Delete(steps, 1, 2)
}

// beginWithTypedTarget puts first the step that ends in the store which a cutover has named, such as abort during a
// rollback from that store.
func beginWithTypedTarget(steps []NextStep, typed request.Request) []NextStep {
	leadsElsewhere := steps[0].Ends != "" && steps[0].Ends != typed.To.Kind
	i := slices.IndexFunc(steps, func(w NextStep) bool { return w.Ends == typed.To.Kind && len(w.Do.Accept) == 0 })
	if typed.Command != request.CommandCutover || typed.To.Kind == "" || !leadsElsewhere || i < 0 {
		return steps
	}
	return moveToFront(steps, i)
}

// addRollbackAfterFinishing leads on to a typed rollback if the only step ends in the migration's target.
func (p Position) addRollbackAfterFinishing(steps []NextStep, result commandResult) []NextStep {
	if result.request.Command != request.CommandRollback || len(steps) != 1 || steps[0].Ends != p.B.Kind {
		return steps
	}
	return append(steps, p.adviseRollback().afterPreviousStep())
}

func isMigrationCommand(command string) bool {
	return slices.Contains([]string{request.CommandFreeze, request.CommandImport, request.CommandCompare, request.CommandPromote, request.CommandCutover,
		request.CommandRollback, request.CommandAbort, request.CommandResume}, command)
}

// canRepeat reports whether the command would apply here once the Goal's fault is removed.
func (p Position) canRepeat(result commandResult) bool {
	typed := result.request.Command
	isOwnedElsewhere := p.Lead == OwnerAnother || p.Lead == OwnerOriginal
	isOutOfTurn := result.reason == "wrong_phase" || typed == request.CommandResume && p.interrupted == ""
	return isMigrationCommand(typed) && !isOutOfTurn && !isOwnedElsewhere
}
