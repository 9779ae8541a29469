package answer

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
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
	// Served returns the Goal's PostgreSQL server and tenant. Each is empty if it is unknown.
	Served func() (url, tenant string)
}

// SetNext converts the next steps of a migration to commands and sets them in the answer, the
// recommended one first. idle means that no action is needed.
func (l Lines) SetNext(a *Answer, steps []cutover.NextStep, idle bool) {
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
	if a.Refusal != nil && a.Refusal.Reason == "timeout" {
		l.Globals = withLongerTimeout(cmdline.Split(l.Globals)).Argv()
	}
	return l.Line(arguments)
}

// withLongerTimeout returns the global flags with a --timeout that has room for the command that exceeded it.
func withLongerTimeout(globals cmdline.Line) cmdline.Line {
	limit, _ := time.ParseDuration(globals.Value("timeout")) // without the flag, nothing is replaced
	return globals.Replace("timeout", cmdline.Attached("timeout", fmt.Sprintf("%.0fm", max(10, 10*limit.Minutes()))))
}

// nextStepsText formats the next steps after a success, each command preceded by what the operator must
// do first. That text is wrapped only if to is a terminal.
func (l Lines) nextStepsText(a *Answer, to io.Writer) []string {
	if len(a.Ways) == 0 {
		return []string{screen.Shell(l.nextCommand(a, l.adaptCommandForPeople(a.Next)))}
	}
	var lines []string
	for _, w := range a.Ways {
		if w.hidden {
			continue
		}
		isForOtherGoals := a.isStatusOfSeveralGoals() && w.Need == ""
		if len(lines) > 0 && !w.AfterPrevious && !isForOtherGoals {
			lines = append(lines, "or")
		}
		if w.Need != "" {
			need := "first " + screen.Clean(w.Need) + ", then:"
			if screen.Terminal(to) {
				need = screen.Wrap(need, screen.Width-2)
			}
			lines = append(lines, strings.Split(need, "\n")...)
		}
		lines = append(lines, screen.Shell(l.nextCommand(a, l.adaptCommandForPeople(w.Argv))))
	}
	return lines
}
