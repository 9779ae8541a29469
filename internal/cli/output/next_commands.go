package output

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// Lines formats next commands so that they can be pasted into the shell from which the program was
// called. Its fields describe that call.
type Lines struct {
	Program []string // the program's name, as it was invoked
	Globals []string // the global flags as they were typed
	Words   []string // the command with its flags and arguments, as parsed
	Goal    string   // the id of the Goal, if it is known
	Tenant  string   // the tenant that the flags name, if any
	Placed  bool     // the flags identify a Goal and its location
	// SkipsLoopXCheck is the value of --no-loopx-check, wherever it came from.
	SkipsLoopXCheck bool
	// Served returns the Goal's PostgreSQL server and tenant. Each is empty if it is unknown.
	Served func() (url, tenant string)
	// TakesConfirm reports whether the command that these words begin has --confirm.
	TakesConfirm func(words []string) bool
}

// SetNext converts the next steps of a migration to commands and sets them in the answer, the
// recommended one first. idle means that no action is needed.
func (l Lines) SetNext(a *Answer, steps []states.NextStep, idle bool) {
	a.Idle = idle
	var all []NextStep
	for _, w := range steps {
		all = append(all, NextStep{
			Argv:          l.Spell(w.Do),
			Need:          w.Need,
			Ends:          string(w.Ends),
			AfterPrevious: w.AfterPrevious,
			Loses:         w.Loses,
			hidden:        idle && !w.IsShownWhenIdle(),
		})
	}
	if len(all) > 0 {
		a.SetNext(all...)
	}
}

// Line returns a complete command: the program as it was invoked, the global flags as they were
// typed, and arguments.
func (l Lines) Line(arguments []string) []string {
	if i := slices.Index(arguments, "--"); i >= 0 && i+1 < len(arguments) && !strings.HasPrefix(arguments[i+1], "-") {
		arguments = slices.Delete(slices.Clone(arguments), i, i+1) // the operator need not type "--" before an argument that does not look like a flag
	}
	return slices.Concat(l.Program, l.Globals, arguments)
}

// nextCommand returns the complete command for a next step, without the global flags if the answer
// is marked Alone.
func (l Lines) nextCommand(a *Answer, arguments []string) []string {
	if a.Alone {
		return slices.Concat(l.Program, arguments)
	}
	l.Globals = l.globalsOfNext(a, arguments)
	return l.Line(arguments)
}

// globalsOfNext returns the typed global flags that a next command repeats, which are those that it does not set.
func (l Lines) globalsOfNext(a *Answer, next []string) []string {
	if a.Alone {
		return nil
	}
	own := cmdline.Line{Globals: cmdline.Split(next).Globals}
	globals := cmdline.Split(l.Globals).WithoutFunc(func(o cmdline.Option) bool { return own.Has(o.Name) })
	if l.SkipsLoopXCheck && cmdline.Split(next).Has("check-loopx") {
		globals = withLoopXCheck(globals)
	}
	if a.Refusal != nil && a.Refusal.Reason == "timeout" {
		globals = withLongerTimeout(globals)
	}
	return globals.Argv()
}

// withLoopXCheck undoes --no-loopx-check, which was typed or else comes from a variable or a file.
func withLoopXCheck(globals cmdline.Line) cmdline.Line {
	const off = "no-loopx-check"
	if globals.Has(off) {
		return globals.Without(off)
	}
	return globals.WithGlobal(off, "false")
}

// withLongerTimeout returns the global flags with a --timeout that has room for the command that exceeded it.
func withLongerTimeout(globals cmdline.Line) cmdline.Line {
	limit, _ := time.ParseDuration(globals.Value("timeout")) // without the flag, nothing is replaced
	return globals.Replace("timeout", cmdline.Attached("timeout", fmt.Sprintf("%.0fm", max(10, 10*limit.Minutes()))))
}

// listOffers returns the commands that end the screen of a success. If no action is needed, that is only the rollback
// of a migration.
func (l Lines) listOffers(a *Answer) (offers []screen.Offer) {
	steps := a.Ways
	if len(steps) == 0 {
		steps = []NextStep{{Argv: a.Next}}
	}
	switch {
	case len(a.Next) == 0:
		return nil
	case a.Status == Preview && steps[0].line().Has("execute"):
		steps = []NextStep{{Argv: Previewed(l.Words), Ends: steps[0].Ends}}
	case a.Idle && a.authorityChanged && a.Next[0] == request.CommandRollback:
		steps = []NextStep{{Argv: a.Next}}
	case a.Idle:
		return nil
	}
	for i, step := range steps {
		// freeze would only begin the same migration stage by stage.
		isByStages := i > 0 && step.line().Name() == request.CommandFreeze
		if step.hidden || isByStages {
			continue
		}
		isForOtherGoals := a.isStatusOfSeveralGoals() && step.Need == ""
		step.Argv = l.adaptCommandForPeople(step.Argv)
		offer := l.newOffer(a, step, step.describePurpose()+step.describeCost(a))
		offer.Follows = offer.Follows || isForOtherGoals
		offers = append(offers, offer)
	}
	return offers
}

func (l Lines) newOffer(a *Answer, step NextStep, purpose string) screen.Offer {
	offer := screen.Offer{Purpose: purpose, Command: l.spellOffer(a, step.Argv), Follows: step.AfterPrevious}
	if !step.AfterPrevious {
		offer.Need = step.Need
	}
	return offer
}

func (w NextStep) describePurpose() string { return render.Purpose(w.line(), authority.Kind(w.Ends)) }

func (w NextStep) describeCost(a *Answer) string {
	return render.Cost(w.Loses, authority.Kind(w.Ends), a.health().CannotWriteMarkdown)
}
