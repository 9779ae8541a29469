package output

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Final lists the reason codes of the failures for which no next command is advised, unless the
// failed command supplies one.
var Final = reason.Select(func(e reason.Entry) bool { return e.Advice.Step == reason.None })

// AdviseAfterFailure completes the next steps of a failed answer. If no command helps, it gives JSON output status
// or explain, which the screen omits. Answer.Alone is set if the step needs no global flags, since one of them may
// have caused the failure.
func (l Lines) AdviseAfterFailure(a *Answer) {
	chosen := advice.For(a.Refusal)
	l.trimAdviceAfterUsageError(a)
	l.dropStepsWithoutEvidence(a)
	if len(a.Next) == 0 {
		a.SetNext(failedCommand{l, a, chosen}.chooseStep())
	} else if len(a.Ways) == 0 || !slices.Equal(a.Next, a.Ways[0].Argv) {
		// Other global flags may select another Goal.
		a.SetNext(NextStep{Argv: a.Next, isVerbatim: a.Alone && !l.typed().Has("confirm")})
	}
	first := &a.Ways[0]
	if first.Need == "" && slices.Equal(Previewed(first.Argv), Previewed(l.Words)) && !a.Alone {
		first.Need = chosen.BeforeRetry()
	}
	// status has more to say only if the Goal is blocked or its state is unknown.
	isStateKnown := a.Refusal.Kind != failure.KindUnproved && a.Refusal.Kind != failure.KindOther && a.health().Agents != states.AgentsNothing
	if slices.Equal(first.Argv, []string{"status"}) && first.Need == "" && isStateKnown && !a.Alone && a.Command != "status" {
		first.hidden = true
	}
	if slices.Equal(first.Argv, []string{"grants"}) && a.Refusal.Reason == "principal_unknown" { // it lists no such user
		first.hidden = true
	}
	if first.hidden && a.Refusal.Remedy != reason.NothingToDo { // scripts for earlier releases look for it there
		first.Need = a.Refusal.Remedy
	}
}

// health returns the Goal's health, if the command has examined it. The released API takes it only as a fact.
func (a *Answer) health() health.Health {
	health, _ := a.Facts["health"].(health.Health)
	return health
}

// trimAdviceAfterUsageError keeps only the next steps that complete or correct the typed command: an operator who
// forgot a flag of cutover is not helped by the advice to run freeze.
func (l Lines) trimAdviceAfterUsageError(a *Answer) {
	if a.Refusal.Kind != failure.KindUsage || a.Refusal.Reason == locate.GoalOpen || len(a.Ways) == 0 {
		return
	}
	isCorrectable := reason.Of(a.Refusal.Reason).Correction != reason.NoCorrection
	a.SetNext(slices.DeleteFunc(a.Ways, func(w NextStep) bool { return !isCorrectable || w.Argv[0] != a.Command })...)
}
