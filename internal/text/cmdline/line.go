// Package cmdline represents a command line as a [Line], and spells it for a shell. It parses no typed arguments;
// package argparse does.
package cmdline

import (
	"slices"
	"strings"
)

// Line is a command line without the program's name. Its methods return changed copies.
type Line struct {
	Globals []Option // the flags before the command
	// Words name the command, such as "pg install". In a printed command, its argument may follow them.
	Words     []string
	Options   []Option
	Arguments []string // those after "--"
	Help      bool     // help about Words was requested
}

// Option is one use of a flag, or without a Name an argument. Its spelling affects only how it is printed.
type Option struct {
	Name, Value string
	spelling    spelling
}

type spelling int

const (
	valueOnly spelling = iota
	nameOnly
	oneWord
	twoWords
)

// On returns the switch --name.
func On(name string) Option { return Option{name, "", nameOnly} }

// Attached returns --name=value.
func Attached(name, value string) Option { return Option{name, value, oneWord} }

// Separate returns --name value. A value that begins with "--" is attached, as the parser demands.
func Separate(name, value string) Option { return Option{name, value, twoWords} }

// Each returns --name value for each value that is not empty.
func Each(name string, values ...string) (options []Option) {
	for _, value := range values {
		if value != "" {
			options = append(options, Separate(name, value))
		}
	}
	return options
}

// New returns a command with flags. Its name may have several words.
func New(command string, options ...Option) Line {
	return Line{Words: strings.Fields(command), Options: options}
}

// ExecutingSwitches make a command change something.
var ExecutingSwitches = []string{"execute", "yes", "confirm"}

// Split is the inverse of Argv, for the released types that hold a command as strings. It needs no description of the
// flags, because Argv puts no argument after a switch. What people type is for Read.
func Split(argv []string) (l Line) {
	if end := slices.Index(argv, "--"); end >= 0 {
		argv, l.Arguments = argv[:end], argv[end+1:]
	}
	for _, word := range argv {
		flag, isFlag := strings.CutPrefix(word, "--")
		option := On(flag)
		if name, value, isAttached := strings.Cut(flag, "="); isAttached {
			option = Attached(name, value)
		}
		switch last := len(l.Options) - 1; {
		case isFlag && l.Words == nil:
			l.Globals = append(l.Globals, option)
		case isFlag:
			l.Options = append(l.Options, option)
		case last < 0:
			l.Words = append(l.Words, word)
		case l.Options[last].spelling == nameOnly && !slices.Contains(ExecutingSwitches, l.Options[last].Name):
			l.Options[last] = Separate(l.Options[last].Name, word)
		default:
			l.Options = append(l.Options, Option{Value: word})
		}
	}
	return l
}

// SplitOptions is Split for the flags of a command alone.
func SplitOptions(argv []string) []Option { return Split(append([]string{""}, argv...)).Options }

// Argv returns the arguments that run the command.
func (l Line) Argv() []string {
	argv := slices.Concat(Spell(l.Globals), l.Words, Spell(l.Options))
	if len(l.Arguments) == 0 {
		return argv
	}
	return slices.Concat(argv, []string{"--"}, l.Arguments)
}

// Spell converts flags to arguments.
func Spell(options []Option) (argv []string) {
	for _, o := range options {
		switch {
		case o.spelling == valueOnly:
			argv = append(argv, o.Value)
		case o.spelling == nameOnly:
			argv = append(argv, "--"+o.Name)
		case o.spelling == oneWord, strings.HasPrefix(o.Value, "--"):
			argv = append(argv, Flagged(o.Name, o.Value))
		default:
			argv = append(argv, "--"+o.Name, o.Value)
		}
	}
	return argv
}

// LooksLikeFlag reports whether a word would be parsed as a flag.
func LooksLikeFlag(word string) bool { return len(word) > 1 && word[0] == '-' }

// Name returns the first word of the command, or "".
func (l Line) Name() string {
	if len(l.Words) == 0 {
		return ""
	}
	return l.Words[0]
}

// Select returns each use of the named flags, global or not.
func (l Line) Select(names ...string) []Option {
	isOther := func(o Option) bool { return !slices.Contains(names, o.Name) }
	return slices.DeleteFunc(slices.Concat(l.Globals, l.Options), isOther)
}

// Has reports whether the command has any of the named flags.
func (l Line) Has(names ...string) bool { return len(l.Select(names...)) > 0 }

// HasValue reports whether a use of the flag has this value.
func (l Line) HasValue(name, value string) bool {
	return slices.ContainsFunc(l.Select(name), func(o Option) bool { return o.Value == value })
}

// Value returns the first value of a flag, or "".
func (l Line) Value(name string) string { return append(l.Select(name), Option{})[0].Value }

// With appends flags of the command.
func (l Line) With(options ...Option) Line {
	l.Options = slices.Concat(l.Options, options)
	return l
}

// WithArgument adds a positional argument. It follows the command's name, unless it would be read as a flag there.
func (l Line) WithArgument(value string) Line {
	if LooksLikeFlag(value) || len(l.Arguments) > 0 {
		l.Arguments = append(slices.Clone(l.Arguments), value)
	} else {
		l.Words = append(slices.Clone(l.Words), value)
	}
	return l
}

// WithFirst inserts flags before the others of the command.
func (l Line) WithFirst(options ...Option) Line {
	l.Options = slices.Concat(options, l.Options)
	return l
}

// WithGlobal sets a global flag, after the others.
func (l Line) WithGlobal(name, value string) Line {
	l = l.Without(name)
	l.Globals = append(l.Globals, Attached(name, value))
	return l
}

// WithGlobalsOf begins the command with the global flags of another.
func (l Line) WithGlobalsOf(other Line) Line {
	l.Globals = slices.Concat(other.Globals, l.Globals)
	return l
}

// WithoutGlobals removes the flags before the command.
func (l Line) WithoutGlobals() Line {
	l.Globals = nil
	return l
}

// Without removes the named flags, global or not.
func (l Line) Without(names ...string) Line {
	return l.WithoutFunc(func(o Option) bool { return slices.Contains(names, o.Name) })
}

// WithoutFunc removes the flags that match.
func (l Line) WithoutFunc(matches func(Option) bool) Line {
	l.Globals = slices.DeleteFunc(slices.Clone(l.Globals), matches)
	l.Options = slices.DeleteFunc(slices.Clone(l.Options), matches)
	return l
}

// Replace puts another flag at the position of the named one, if the command has it.
func (l Line) Replace(name string, by Option) Line {
	l.Globals = slices.Clone(l.Globals)
	l.Options = slices.Clone(l.Options)
	for _, options := range [][]Option{l.Globals, l.Options} {
		if i := slices.IndexFunc(options, func(o Option) bool { return o.Name == name }); i >= 0 {
			options[i] = by
		}
	}
	return l
}

// IsAttached reports whether the name and the value are one word.
func (o Option) IsAttached() bool { return o.spelling == oneWord }
