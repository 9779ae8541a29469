package cmdline

import (
	"slices"
	"strings"
)

// ForPeople spells a command as the manual does: its name and arguments, its own flags, the global ones, and last the
// switch that executes it. Each flag is a word apart from its value.
func (l Line) ForPeople() Line {
	spelled := Line{Words: l.Words}
	var switches []Option
	for _, o := range slices.Concat(l.Options, l.Globals) {
		isValueOfSwitch := o.Value == "true" || o.Value == "false"
		switch {
		case o.spelling == valueOnly:
			spelled = spelled.WithArgument(o.Value)
		case slices.Contains(ExecutingSwitches, o.Name):
			switches = append(switches, o)
		case o.spelling == oneWord && !isValueOfSwitch:
			spelled = spelled.With(Separate(o.Name, o.Value))
		default:
			spelled = spelled.With(o)
		}
	}
	if l.Name() == "exec" { // its arguments are another program's command
		spelled.Arguments = l.Arguments
		return spelled.With(switches...)
	}
	for _, argument := range l.Arguments {
		spelled = spelled.WithArgument(argument)
	}
	return spelled.With(switches...)
}

// Offer returns the command for people, quoted for a shell. program has the words that run the program.
func (l Line) Offer(program ...string) string {
	return Shell(slices.Concat(program, l.ForPeople().Argv()))
}

// InSentence is Offer for a command inside a sentence.
func (l Line) InSentence() string { return "`" + l.Offer("loopx-migrate") + "`" }

// FullName returns the name of the command with that of its group, such as "cutover" or "pg install".
func (l Line) FullName() string {
	if len(l.Words) > 1 && slices.Contains([]string{"pg", "manifest", "evidence", "soak"}, l.Name()) {
		return strings.Join(l.Words[:2], " ")
	}
	return l.Name()
}
