package argparse

import (
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// Error describes an invalid command line.
type Error struct {
	Reason   string // a stable reason code in snake case
	Sentence string
	// Meant is the corrected command line, or nil if there is no clear correction.
	Meant []string
}

// Error returns the sentence, followed by the reason code.
func (e *Error) Error() string { return e.Sentence + " (" + e.Reason + ")" }

// Values returns the possible values of a flag that only the caller knows, such as Goal ids.
type Values func(flag string) []Candidate

// parser holds the state of parsing one command line.
type parser struct {
	values           Values
	program          *Command
	typed            []string
	globals, flags   []cmdline.Option
	arguments        []string
	argumentsAt      []int // the index of each argument in typed
	flagsAt          []int
	commandAt        int
	path             []*Command
	seen             map[string]bool
	help, flagsEnded bool
}

// Read parses a command line. Flags may appear at any position. An unexpected word is an error that names it:
// a parser that stopped at the first argument would silently drop every flag after it, as in "promote my-goal
// --execute".
func Read(program Command, typed []string, values Values) (cmdline.Line, error) {
	if values == nil {
		values = func(string) []Candidate { return nil }
	}
	line, refused := parse(&program, typed, values)
	if refused == nil {
		return line, nil
	}
	if containsPassword(typed) { // an error message quotes the invalid word
		if _, again := parse(&program, maskPasswords(typed), values); again != nil {
			refused.Sentence = again.Sentence
		} else {
			refused.Sentence = "an argument that may hold a password is not valid here"
		}
	}
	// One mistake may hide another. Correct repeatedly, and suggest only a command line that is valid.
	meant := refused.Meant
	for range 5 {
		if meant == nil || containsPassword(meant) {
			break
		}
		corrected, again := parse(&program, meant, values)
		if again == nil {
			refused.Meant = meant
			if program.skipsWantedPreview(corrected, typed) {
				refused.Meant = nil
			}
			return line, refused
		}
		meant = again.Meant
	}
	refused.Meant = nil
	return line, refused
}

func parse(program *Command, typed []string, values Values) (cmdline.Line, *Error) {
	r := parser{program: program, typed: typed, values: values, seen: map[string]bool{}}
	for i := 0; i < len(typed); i++ {
		if r.flagsEnded || !cmdline.LooksLikeFlag(typed[i]) {
			if err := r.parseWord(i); err != nil {
				return cmdline.Line{Globals: r.globals}, err
			}
			continue
		}
		used, err := r.parseFlag(i)
		if err != nil {
			return cmdline.Line{Globals: r.globals}, err
		}
		i += used
	}
	if err := r.checkFlagsAndArguments(); err != nil {
		return cmdline.Line{Globals: r.globals}, err
	}
	return r.buildLine(), nil
}

// replaceWord returns the typed command line with the word at index at replaced by words.
func (r *parser) replaceWord(at int, words ...string) []string {
	return slices.Concat(r.typed[:at], words, r.typed[at+1:])
}

// findTypedCommand returns the command that the flag at index at belongs to, even if its name comes later. It returns
// the root if no command is named.
func (r *parser) findTypedCommand(at int) *Command {
	command := r.program
	if len(r.path) > 0 {
		command = r.path[len(r.path)-1]
	}
	for i := at; i < len(r.typed); i++ {
		word := r.typed[i]
		if sub := command.findCommand(word); sub != nil {
			command = sub
		}
		f := r.program.findFlagRecursively(strings.TrimLeft(word, "-"))
		if cmdline.LooksLikeFlag(word) && f != nil && f.Kind != Switch {
			i++ // its value may be a command's name
		}
	}
	return command
}

// commandPlaceholder stands for arguments that are another program's command line, whose flags must not be
// parsed.
const commandPlaceholder = "COMMAND..."

// parseWord parses the word at index at as a command's name or a positional argument.
func (r *parser) parseWord(at int) *Error {
	word := r.typed[at]
	within := r.program
	if len(r.path) > 0 {
		within = r.path[len(r.path)-1]
	}
	switch {
	case word == "--" && within.Arguments != commandPlaceholder:
	case len(r.path) == 0 && word == "help":
		r.help = true
	case len(r.path) == 0 || len(within.Commands) > 0:
		command := within.findCommand(word)
		if command == nil {
			return r.unknownCommandError(within, at)
		}
		r.path = append(r.path, command)
		r.commandAt = at
	default:
		r.flagsEnded = r.flagsEnded || within.Arguments == commandPlaceholder
		r.arguments, r.argumentsAt = append(r.arguments, word), append(r.argumentsAt, at)
	}
	return nil
}

func (r *parser) unknownCommandError(within *Command, at int) *Error {
	e := &Error{Reason: "unknown_command", Sentence: fmt.Sprintf("there is no command %q", r.typed[at])}
	if within != r.program {
		e.Sentence = fmt.Sprintf("%s has no command %q", within.Name, r.typed[at])
	}
	if meant := within.suggestCommand(r.typed[at]); meant != "" {
		e.Sentence += "; did you mean " + meant + "?"
		e.Meant = r.replaceWord(at, strings.Fields(meant)...)
	}
	return e
}

// parseFlag parses the flag at index at, and returns how many of the following words were its value.
func (r *parser) parseFlag(at int) (used int, refused *Error) {
	if r.typed[at] == "--" {
		r.flagsEnded = true
		return 0, nil
	}
	name, value, attached := strings.Cut(strings.TrimLeft(r.typed[at], "-"), "=")
	if name == "help" || name == "h" {
		r.help = true
		return 0, nil
	}
	if name == "version" && len(r.path) == 0 && r.program.findCommand(name) != nil {
		r.path = append(r.path, r.program.findCommand(name))
		return 0, nil
	}
	f := r.program.findFlagRecursively(name)
	if f == nil {
		return 0, r.unknownFlagError(at, name, value, attached)
	}
	takes, rest := f.Kind != Switch, r.typed[at+1:]
	switch {
	case !takes && attached && value != "true" && value != "false":
		e := &Error{Reason: "flag_value", Sentence: fmt.Sprintf("--%s takes no value", name)}
		if meant := suggestBoolFlag(name, value); meant != "" {
			e.Meant = r.replaceWord(at, meant)
		}
		return 0, e
	case takes && !attached && (len(rest) == 0 || strings.HasPrefix(rest[0], "--")):
		return 0, &Error{Reason: "flag_without_value",
			Sentence: fmt.Sprintf("--%s needs a value (a value that begins with -- is written --%s=VALUE)", name, name)}
	case takes && !attached:
		value, used = rest[0], 1
	}
	option := cmdline.On(name)
	if takes || attached {
		option = cmdline.Attached(name, value)
	}
	twice := r.seen[name]
	r.seen[name] = true
	if own := r.program.findFlag(name); own != nil {
		if twice {
			return 0, duplicateFlagError(name)
		}
		r.globals = append(r.globals, option)
		return used, r.checkFlagValue(*own, value, at, used)
	}
	r.flags, r.flagsAt = append(r.flags, option), append(r.flagsAt, at)
	return used, nil
}

func duplicateFlagError(name string) *Error {
	return &Error{Reason: "flag_twice", Sentence: fmt.Sprintf("--%s is given twice", name)}
}

// checkFlagValue returns an error if a flag's value is invalid.
func (r *parser) checkFlagValue(f Flag, value string, at, used int) *Error {
	wrong, meant := f.Check(value)
	if wrong == "" {
		return nil
	}
	e := &Error{Reason: "flag_value", Sentence: fmt.Sprintf("--%s is %q and %s", f.Name, value, wrong)}
	if f.Value == storePlaceholder {
		e.Reason = "store_url_invalid"
	}
	if f.Name == formatFlag && (meant == "" || looksLikePath(value)) {
		return r.explainOutputAsPath(e, value, at, used)
	}
	if meant != "" {
		e.Meant = slices.Concat(r.typed[:at], []string{"--" + f.Name, meant}, r.typed[at+1+used:])
	}
	return e
}

// checkFlagsAndArguments returns an error for any flag or argument that the command does not accept.
func (r *parser) checkFlagsAndArguments() *Error {
	if len(r.path) == 0 || r.help {
		return nil
	}
	command, once := r.path[len(r.path)-1], map[string]bool{}
	for i, option := range r.flags {
		name, value := option.Name, option.Value
		f := command.findFlag(name)
		switch {
		case f == nil:
			return r.misplacedFlagError(command, name, r.flagsAt[i])
		case once[name] && !f.Repeats:
			return duplicateFlagError(name)
		}
		once[name] = true
		used := 0
		if f.Kind != Switch && r.typed[r.flagsAt[i]] == "--"+name {
			used = 1
		}
		if listed := f.normalizeStoreChoice(value); listed != value {
			value, r.flags[i] = listed, cmdline.Attached(name, listed)
		}
		if err := r.checkFlagValue(*f, value, r.flagsAt[i], used); err != nil {
			return err
		}
	}
	if len(command.Commands) > 0 {
		return &Error{Reason: "command_required", Sentence: command.Name + " needs one of its commands: " + command.Arguments}
	}
	return r.checkArguments(command)
}

// checkArguments returns an error for too many or too few positional arguments, or for an invalid one.
func (r *parser) checkArguments(command *Command) *Error {
	wanted := strings.Fields(command.Arguments)
	needed := slices.DeleteFunc(slices.Clone(wanted), func(name string) bool { return strings.HasPrefix(name, "[") })
	if len(r.arguments) < len(needed) {
		return &Error{Reason: "argument_missing", Sentence: command.Name + " needs " + command.Arguments}
	}
	if len(r.arguments) > len(wanted) && !strings.HasSuffix(command.Arguments, "...") {
		return r.strayArgumentError(command, r.arguments[len(wanted)], r.argumentsAt[len(wanted)])
	}
	for i, value := range r.arguments {
		name := wanted[min(i, len(wanted)-1)]
		wrong, meant := Flag{Value: name}.Check(value)
		if wrong == "" {
			continue
		}
		e := &Error{Reason: "argument_invalid", Sentence: fmt.Sprintf("%q %s", value, wrong)}
		if name == storePlaceholder {
			e.Reason = "store_url_invalid"
		}
		if meant != "" {
			e.Meant = r.replaceWord(r.argumentsAt[i], meant)
		}
		return e
	}
	return nil
}

func (r *parser) buildLine() cmdline.Line {
	l := cmdline.Line{Globals: r.globals, Arguments: r.arguments, Help: r.help}
	for _, command := range r.path {
		l.Words = append(l.Words, command.Name)
	}
	// A false switch is an absent one. Only a global one keeps its value, which overrides the configuration.
	for _, option := range r.flags {
		if r.program.findFlagRecursively(option.Name).Kind != Switch {
			l.Options = append(l.Options, option)
		} else if option.Value != "false" {
			l.Options = append(l.Options, cmdline.On(option.Name))
		}
	}
	return l
}

// normalizeStoreChoice returns the flag's choice that names the same kind of store as value, such as
// postgresql for postgres, but file and legacy in their stored form. If there is none, it returns value.
func (f Flag) normalizeStoreChoice(value string) string {
	if kind, ok := storename.ParseKind(value); ok {
		for _, choice := range Choices(f.Value) {
			switch other, _ := storename.ParseKind(choice); {
			case choice == storename.ForPeople(string(kind)):
				return string(kind)
			case other == kind:
				return choice
			}
		}
	}
	return value
}
