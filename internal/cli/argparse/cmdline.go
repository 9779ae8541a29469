// Package argparse parses command lines, suggests corrections for mistyped words, completes partial words for shells,
// and formats help. It works from a description of a program's urfave/cli commands, and runs none of them.
package argparse

import (
	"slices"
	"strings"
)

// Command describes a command. The root Command describes the whole program.
type Command struct {
	Name    string
	Summary string // one line
	Text    string // a longer description of a few lines
	Example string // a valid command, without the program's name
	// Arguments has one placeholder for each positional argument, such as STORE or bash|zsh|fish. An argument
	// in brackets, such as [PLAN], is optional, as are all after it. A final CODE... means one or more.
	Arguments string
	Flags     []Flag // in the root Command, the global flags
	Commands  []Command
	Hidden    bool
	// Effect is Previews, ActsAtOnce or ChangesNoGoal. It is empty for a command that only groups others.
	Effect string
}

// The effects of a command without a flag that executes it. Each completes a sentence that begins with its name.
const (
	Previews      = "only previews by default"
	ActsAtOnce    = "acts at once, without a preview"
	ChangesNoGoal = "changes none of your Goals"
)

// Kind is the type of a flag's value.
type Kind int

// The kinds of flags.
const (
	Text   Kind = iota
	Switch      // no value
	Time        // 5s, 1m30s
	Number
)

// Flag is one flag of a command.
type Flag struct {
	Name    string
	Kind    Kind
	Value   string // the value's placeholder: FILE, STORE, or choices such as table|json
	Summary string
	Default string
	Repeats bool // the flag may be given more than once
	Printed bool // the flag is not typed, but copied from the command that a preview prints
	// Destination says that the value is the file or folder to which the command writes its result.
	Destination bool
}

// Destination is the category by which a program declares such a flag.
const Destination = "destination"

// Placeholders whose values are validated: the URL of a store, and a user or role that may hold a grant.
const (
	storePlaceholder     = "STORE"
	principalPlaceholder = "PRINCIPAL"
)

// listPlaceholders stand for several items in one value, separated by commas.
var listPlaceholders = []string{"KINDS", "SIZES"}

// Choices returns the values that a placeholder such as table|json allows, or nil for any other placeholder.
func Choices(value string) []string {
	if !strings.Contains(value, "|") || value != strings.ToLower(value) {
		return nil
	}
	return strings.Split(value, "|")
}

// findCommand returns the subcommand with the given name, or nil.
func (c *Command) findCommand(name string) *Command {
	if i := slices.IndexFunc(c.Commands, func(c Command) bool { return c.Name == name }); i >= 0 {
		return &c.Commands[i]
	}
	return nil
}

// findFlag returns the command's own flag with the given name, or nil.
func (c *Command) findFlag(name string) *Flag {
	if i := slices.IndexFunc(c.Flags, func(f Flag) bool { return f.Name == name }); i >= 0 {
		return &c.Flags[i]
	}
	return nil
}

// findDestination returns the name of the flag that says where the command writes its result, or "".
func (c *Command) findDestination() string {
	if i := slices.IndexFunc(c.Flags, func(f Flag) bool { return f.Destination }); i >= 0 {
		return c.Flags[i].Name
	}
	return ""
}

// findFlagRecursively returns the named flag of c or, failing that, of any subcommand. It returns nil if
// there is none.
func (c *Command) findFlagRecursively(name string) *Flag {
	if f := c.findFlag(name); f != nil {
		return f
	}
	for i := range c.Commands {
		if f := c.Commands[i].findFlagRecursively(name); f != nil {
			return f
		}
	}
	return nil
}
