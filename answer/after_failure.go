package answer

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/advice"
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// Final lists the reason codes of the failures for which no next command is advised, unless the
// failed command supplies one.
var Final = reason.Select(func(e reason.Entry) bool { return e.Advice.Step == reason.None })

// After completes the next steps of a failed answer. If no command helps, it gives JSON output status or explain, which
// the screen omits. Answer.Alone is set if the step needs no global flags, since one of them may have caused the failure.
func (l Lines) After(a *Answer) {
	chosen := advice.For(a.Refusal)
	l.trimAdviceAfterUsageError(a)
	if len(a.Next) == 0 {
		a.Alone = false
		a.Follow(l.chooseStepWithoutGoal(a, chosen))
	} else if len(a.Ways) == 0 || !slices.Equal(a.Next, a.Ways[0].Argv) {
		a.Follow(Way{Argv: a.Next, isVerbatim: a.Alone && !l.wasTyped("--confirm")}) // other global flags may select another Goal
	}
	first := &a.Ways[0]
	if first.Need == "" && slices.Equal(Previewed(first.Argv), Previewed(l.Words)) && !a.Alone {
		first.Need = chosen.BeforeRetry()
	}
	// status has more to say only if the Goal is blocked or its state is unknown.
	isStateKnown := a.Refusal.Kind != hold.KindUnproved && a.Refusal.Kind != hold.KindOther
	if slices.Equal(first.Argv, []string{"status"}) && first.Need == "" && isStateKnown && !a.Alone && a.Command != "status" {
		first.hidden = true
	}
	if first.hidden { // JSON has no other place for it
		first.Need = a.Refusal.Remedy
	}
}

// chooseStepWithoutGoal returns the next step of a command that failed without examining a Goal's state.
func (l Lines) chooseStepWithoutGoal(a *Answer, chosen advice.Advice) Way {
	r := a.Refusal
	_, tenant := l.Served()
	switch {
	case r.Reason == string(pgstore.ReasonTenant) && l.Tenant == "" && tenant != "":
		return Way{Argv: slices.Concat([]string{"--tenant=" + tenant}, l.Words)}
	case r.Reason == Unowned:
		return Way{Argv: ToFill(l.Words)}
	case r.Reason == "plan_required":
		return Way{Argv: Previewed(l.Words)}
	case r.Reason == "terminal_required" && l.wasTyped("--confirm"):
		return Way{Argv: replaceFlag(l.Words, "--confirm", "--yes"), isVerbatim: true}
	case r.Reason == "soak_running":
		a.Alone = true
		folder := slices.DeleteFunc(slices.Clone(l.Words), func(word string) bool { return !strings.HasPrefix(word, "--dir=") })
		return Way{Argv: append([]string{"soak", "status"}, folder...)}
	case chosen.Step == reason.Repeat:
		return Way{Argv: slices.Concat(l.Words, chosen.Flags)}
	case r.Kind == hold.KindUsage, chosen.Step == reason.Help, chosen.Step == reason.None:
	case chosen.Step == reason.Run && (l.Placed || strings.HasPrefix(chosen.Command, "pg ")): // pg commands need no Goal
		return Way{Argv: strings.Fields(chosen.Command)}
	case chosen.MayPass && r.Kind.Decided(): // the same operation would only get its stored outcome
		return Way{Argv: Previewed(l.Words)}
	case chosen.MayPass:
		return Way{Argv: l.Words}
	case l.Placed && a.Command == "status":
		return Way{Argv: []string{"inspect"}}
	case l.Placed && !l.wasTyped("--left"):
		return Way{Argv: []string{"status"}}
	}
	a.Alone = true
	return Way{Argv: []string{"explain", r.Reason}, hidden: true}
}

// replaceFlag returns words with another word in place of a flag and its attached value.
func replaceFlag(words []string, flag, replacement string) []string {
	words = slices.Clone(words)
	for i, word := range words {
		if name, _, _ := strings.Cut(word, "="); name == flag {
			words[i] = replacement
		}
	}
	return words
}

// trimAdviceAfterUsageError keeps only the next steps that complete or correct the typed command: an operator who
// forgot a flag of cutover is not helped by the advice to run freeze.
func (l Lines) trimAdviceAfterUsageError(a *Answer) {
	if a.Refusal.Kind != hold.KindUsage || a.Refusal.Reason == goals.GoalOpen || len(a.Ways) == 0 {
		return
	}
	isCorrectable := slices.Contains([]string{"target_required", "acceptance_without_hold", "flag_without_effect"}, a.Refusal.Reason)
	a.Follow(slices.DeleteFunc(a.Ways, func(w Way) bool { return !isCorrectable || w.Argv[0] != a.Command })...)
}
