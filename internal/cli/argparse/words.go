package argparse

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// Describe converts an app's commands and flags for parsing and help. examples maps the full name of a
// command, such as "pg install", to its example.
func Describe(app *cli.App, examples map[string]string) Command {
	program := Command{Name: app.Name, Summary: app.Usage, Text: app.Description, Flags: describeFlags(app.Flags)}
	for _, c := range app.Commands {
		program.Commands = append(program.Commands, describeCommand(c, "", examples))
	}
	return program
}

func describeCommand(c *cli.Command, parent string, examples map[string]string) Command {
	path := strings.TrimSpace(parent + " " + c.Name)
	command := Command{Name: c.Name, Summary: c.Usage, Text: c.Description, Example: examples[path],
		Arguments: c.ArgsUsage, Flags: describeFlags(c.Flags), Hidden: c.Hidden, Effect: describeEffect(c)}
	for _, sub := range c.Subcommands {
		command.Commands = append(command.Commands, describeCommand(sub, path, examples))
	}
	return command
}

// describeEffect returns the effect that a command declares as its category. Without one, a command previews if it has
// --execute. Any other is taken to act at once, so that no preview is promised by mistake.
func describeEffect(c *cli.Command) string {
	isExecute := func(f cli.Flag) bool { return f.Names()[0] == "execute" }
	switch {
	case c.Category != "" || len(c.Subcommands) > 0:
		return c.Category
	case slices.ContainsFunc(c.Flags, isExecute):
		return Previews
	}
	return ActsAtOnce
}

func describeFlags(flags []cli.Flag) (all []Flag) {
	for _, f := range flags {
		doc := f.(cli.DocGenerationFlag)
		before, quoted, _ := strings.Cut(doc.GetUsage(), "`")
		value, after, named := strings.Cut(quoted, "`")
		d := Flag{Name: f.Names()[0], Value: value, Summary: doc.GetUsage(), Default: doc.GetValue(),
			Printed: slices.Contains([]string{"execute", "operation-id", "plan-digest", "through", "identity"}, f.Names()[0])}
		switch {
		case Choices(value) != nil:
			d.Summary = strings.TrimSpace(before + after)
		case named:
			d.Summary = before + value + after
		}
		switch f := f.(type) {
		case *cli.StringFlag:
			d.Destination = f.Category == Destination
		case *cli.BoolFlag:
			d.Kind, d.Default = Switch, ""
		case *cli.DurationFlag:
			d.Kind = Time
		case *cli.IntFlag, *cli.Uint64Flag:
			d.Kind = Number
		case *cli.StringSliceFlag, *cli.GenericFlag:
			d.Repeats, d.Default = true, ""
		}
		if d.Default == "0s" || d.Default == "0" {
			d.Default = ""
		}
		all = append(all, d)
	}
	return all
}

// WantsJSON reports whether the arguments ask for JSON output. It works even if they cannot be parsed, so
// that a usage error is printed in the requested format. set has the flags from the environment and
// configuration files.
func WantsJSON(args, set []string) bool {
	mode := ""
	for i, arg := range slices.Concat(set, args) {
		name, value, attached := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if name != "output" || !strings.HasPrefix(arg, "-") {
			continue
		}
		if next := i - len(set) + 1; !attached && next < len(args) {
			value = args[next]
		}
		mode = value
	}
	return mode == "json"
}
