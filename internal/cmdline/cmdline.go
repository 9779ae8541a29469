// Package cmdline reads the words of a command line: what each of them is, what a mistyped
// one was meant to be, how a half typed one can go on, and what is said about each command.
// It knows commands only as they are described to it, and runs none.
package cmdline

import (
	"slices"
	"strings"
)

// Command is a command, or at the root the whole program.
type Command struct {
	Name    string
	Summary string // one line
	Text    string // what else is to be known, a few lines
	Example string // a line that can be run, without the program's name
	// Arguments names what stands behind the command, one word each: STORE, or bash|zsh|fish. One in
	// brackets, such as [PLAN], can be left out, and so can those behind it. CODE... at the end stands for one or more.
	Arguments string
	Flags     []Flag // at the root those that go with every command
	Commands  []Command
	Hidden    bool
}

// Kind is what a flag takes.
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
	Value   string // names the value: FILE, STORE, or the choices as table|json
	Summary string
	Default string
	Repeats bool // it may stand more than once
	Printed bool // it comes with the line that a preview prints
}

// Names of values that have a form: the URL of a store, and somebody who may hold a grant.
const (
	storePlaceholder     = "STORE"
	principalPlaceholder = "PRINCIPAL"
)

// Choices are the values that a name such as table|json allows, nil for any other name.
func Choices(value string) []string {
	if !strings.Contains(value, "|") || value != strings.ToLower(value) {
		return nil
	}
	return strings.Split(value, "|")
}

// findCommand finds one by its name.
func (c *Command) findCommand(name string) *Command {
	if i := slices.IndexFunc(c.Commands, func(c Command) bool { return c.Name == name }); i >= 0 {
		return &c.Commands[i]
	}
	return nil
}

// findFlag finds one by its name.
func (c *Command) findFlag(name string) *Flag {
	if i := slices.IndexFunc(c.Flags, func(f Flag) bool { return f.Name == name }); i >= 0 {
		return &c.Flags[i]
	}
	return nil
}

// findFlagRecursively finds a flag of any command, the program's own first.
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

// Flagged writes a flag with its value as one word.
func Flagged(name, value string) string { return "--" + name + "=" + value }
