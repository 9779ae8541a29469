package argparse

import (
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// A shell expands ~ only at the start of a word, and so neither in --out=~/x, nor in sqlite:~/x, nor in a
// configuration file.

// namedFilePlaceholder stands for a path with a name before it.
const namedFilePlaceholder = "NAME=FILE"

var (
	schemeOfPath = regexp.MustCompile(`^(?i)(sqlite|file|journal|archive|backup):`)
	nameOfPath   = regexp.MustCompile(`^[^=]*=`)
)

// ExpandPath expands a leading ~ in a path. If only the literal path exists, it takes that one, and calls warn.
func ExpandPath(path string, warn func(string)) string {
	expanded, isLiteral := pathname.ExpandTyped(path)
	if isLiteral {
		warn("Using " + expanded + ", because " + pathname.Expand(path) + " does not exist. Move it there.")
	}
	return expanded
}

// ExpandValue is [ExpandPath] for the path in a flag's value. Any other value is unchanged.
func (f Flag) ExpandValue(value string, warn func(string)) string {
	var prefix string
	switch {
	case f.Value == namedFilePlaceholder:
		prefix = nameOfPath.FindString(value)
	case f.Destination, f.Value == storePlaceholder, f.Value == "PATH|URL", pathPlaceholder.MatchString(f.Value):
		prefix = schemeOfPath.FindString(value)
	default:
		return value
	}
	return prefix + ExpandPath(strings.TrimPrefix(value, prefix), warn)
}

// ExpandPaths is [Flag.ExpandValue] for each flag and argument of a command line that [Read] has accepted.
func ExpandPaths(program Command, l cmdline.Line, warn func(string)) cmdline.Line {
	command := &program
	for _, word := range l.Words {
		command = command.findCommand(word)
	}
	l.Globals = expandOptions(&program, l.Globals, warn)
	l.Options = expandOptions(command, l.Options, warn)
	l.Arguments = slices.Clone(l.Arguments)
	placeholders := strings.Fields(command.Arguments)
	for i := range min(len(placeholders), len(l.Arguments)) {
		l.Arguments[i] = Flag{Value: placeholders[i]}.ExpandValue(l.Arguments[i], warn)
	}
	return l
}

func expandOptions(command *Command, options []cmdline.Option, warn func(string)) []cmdline.Option {
	options = slices.Clone(options)
	for i, option := range options {
		if f := command.findFlag(option.Name); f != nil {
			options[i].Value = f.ExpandValue(option.Value, warn)
		}
	}
	return options
}
