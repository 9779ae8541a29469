package answer

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// Final lists the reason codes of the failures for which no next command is advised, unless the
// failed command supplies one.
var Final = reason.Select(func(e reason.Entry) bool { return e.Advice.Step == reason.None })

// After chooses the next command for a failed answer that has none. If that command needs no global
// flags, After sets Answer.Alone to omit them, since one of them may have caused the failure.
func (l Lines) After(a *Answer) {
	l.trimAdviceAfterUsageError(a)
	if len(a.Next) > 0 {
		return
	}
	a.Alone = false
	r := a.Refusal
	advice := reason.Advise(r.Reason)
	_, tenant := l.Served()
	switch {
	case r.Reason == string(pgstore.ReasonTenant) && l.Tenant == "" && tenant != "":
		a.Next = slices.Concat([]string{"--tenant=" + tenant}, l.Words)
	case advice.Step == reason.None:
	case r.Reason == Unowned:
		a.Next = ToFill(l.Words)
	case advice.Step == reason.Repeat:
		a.Next = slices.Concat(l.Words, advice.Flags)
	case r.Reason == "soak_running":
		folder := slices.DeleteFunc(slices.Clone(l.Words), func(word string) bool { return !strings.HasPrefix(word, "--dir=") })
		a.Next, a.Alone = append([]string{"soak", "status"}, folder...), true
	case r.Kind == hold.KindUsage || advice.Step == reason.Help:
		a.Next, a.Alone = append(strings.Fields(a.Command), "--help"), true
	case advice.Step == reason.Run && (l.Placed || strings.HasPrefix(advice.Command, "pg ")): // pg commands need no Goal
		a.Next = strings.Fields(advice.Command)
	case advice.Need != "":
		a.Follow(Way{Argv: Previewed(l.Words), Need: advice.Need})
	case r.Kind == hold.KindConflict:
		a.Next = Previewed(l.Words)
	case r.Kind == hold.KindUnreachable || r.Kind == hold.KindInterrupted:
		a.Next = l.Words
	default:
		a.Next, a.Alone = l.chooseDiagnosticCommand(a)
	}
}

// chooseDiagnosticCommand returns the command that explains a failure which a retry would only
// repeat. That is inspect after holds or a failed status or verify, and status otherwise. If
// neither can help, as when no Goal is known, it is explain or --help, and alone is then true: the
// command omits the global flags.
func (l Lines) chooseDiagnosticCommand(a *Answer) (next []string, alone bool) {
	command, _, _ := strings.Cut(a.Command, " ")
	byURL := slices.ContainsFunc(l.Words, func(word string) bool { return strings.HasPrefix(word, "--left") })
	switch {
	case !l.Placed || byURL || command == "inspect" || command == "evidence":
		if _, listed := reason.Lookup(a.Refusal.Reason); listed {
			return []string{"explain", a.Refusal.Reason}, true
		}
		return append(strings.Fields(a.Command), "--help"), true
	case len(a.Refusal.Holds) > 0 || command == "status" || command == "verify":
		return []string{"inspect"}, false
	}
	return []string{"status"}, false
}

// trimAdviceAfterUsageError removes the next steps from a usage error: an operator who forgot a
// flag of cutover is not helped by the advice to run freeze. If the target is missing, it keeps the
// steps that complete the typed command, and if the plan is missing, it advises a preview. It
// changes nothing if the error is that no Goal was named.
func (l Lines) trimAdviceAfterUsageError(a *Answer) {
	if a.Refusal.Kind != hold.KindUsage || a.Refusal.Reason == goals.GoalOpen || len(a.Ways) == 0 {
		return
	}
	ways := slices.DeleteFunc(a.Ways, func(w Way) bool { return w.Argv[0] != a.Command })
	a.Ways, a.Next = nil, nil
	switch a.Refusal.Reason {
	case "plan_required":
		a.Next = Previewed(l.Words)
	case "target_required":
		if len(ways) > 0 {
			a.Follow(ways...)
		}
	}
}
