package answer

import (
	"io"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/screen"
)

// Lines writes command lines that can be pasted where the program was called.
type Lines struct {
	Program []string // how it was called
	Globals []string // the global flags as they were typed
	Words   []string // the command, its flags and arguments as they were read
	Goal    string   // the id of the Goal, if it is known
	Tenant  string   // the one that the flags name
	Placed  bool     // the flags name a Goal and its place
	// Served is the server of the Goal and its tenant there, empty where nothing names them.
	Served func() (url, tenant string)
}

// Lead puts the ways on into an answer, the best one first. Idle says that nothing has to be done.
func (l Lines) Lead(a *Answer, ways []cutover.Way, idle bool) {
	a.Idle = idle
	var all []Way
	for _, w := range ways {
		all = append(all, Way{Argv: l.Spell(w.Do), Need: w.Need, Ends: string(w.Ends), hidden: idle && !w.Wanted()})
	}
	if len(all) > 0 {
		a.Follow(all...)
	}
}

// Line is a command line that can be pasted: the program as it was invoked, the
// global flags as they were given, and the arguments.
func (l Lines) Line(arguments []string) []string {
	if i := slices.Index(arguments, "--"); i >= 0 && i+1 < len(arguments) && !strings.HasPrefix(arguments[i+1], "-") {
		arguments = slices.Delete(slices.Clone(arguments), i, i+1) // only the library needs it
	}
	return slices.Concat(l.Program, l.Globals, arguments)
}

// nextCommand is the line that an answer says to run next.
func (l Lines) nextCommand(a *Answer, arguments []string) []string {
	if a.Alone {
		return slices.Concat(l.Program, arguments)
	}
	return l.Line(arguments)
}

// nextStepsText are the lines that lead on, as people read them on a stream: what has to be done first stands
// before its line.
func (l Lines) nextStepsText(a *Answer, to io.Writer) []string {
	if len(a.Ways) == 0 {
		return []string{screen.Shell(l.nextCommand(a, l.adviceForPeople(a.Next)))}
	}
	var lines []string
	for _, w := range a.Ways {
		if w.hidden {
			continue
		}
		if w.Need != "" {
			need := "first " + screen.Clean(w.Need) + ", then:"
			if screen.Terminal(to) {
				need = screen.Wrap(need, screen.Width-2)
			}
			lines = append(lines, strings.Split(need, "\n")...)
		}
		lines = append(lines, screen.Shell(l.nextCommand(a, l.adviceForPeople(w.Argv))))
	}
	return lines
}
