package main

import (
	"context"
	"os"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/config"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// childEnvironment returns this process's environment without the variables that set global flags. A child
// process must work on what its arguments name, which may be a copy; an inherited registry would redirect it
// to the real Goal, or make it fail.
func childEnvironment() []string { return config.Child(os.Environ(), globalFlagNames()) }

// workerEnvironment is childEnvironment for a process of this program that connects to server, which may be empty. It
// passes on that URL, with its secrets and their protection. No other program may get this environment.
func workerEnvironment(ctx context.Context, server string) []string {
	address, err := pgurl.Parse(login.Restrict(ctx, server).URL)
	if err != nil {
		return childEnvironment()
	}
	return append(childEnvironment(), config.Variable("postgres")+"="+address.Reveal())
}

func globalFlagNames() (names []string) {
	for _, f := range globalFlags() {
		names = append(names, f.Names()[0])
	}
	return names
}

// describeProgram converts the app to the description that package argparse needs, and adds the help topics.
func describeProgram(app *cli.App) argparse.Command {
	program := argparse.Describe(app, examples)
	program.Commands = append(program.Commands, argparse.Command{
		Name:    flagsTopic,
		Summary: "what goes with every command",
		Hidden:  true,
	},
		argparse.Command{Name: commandsTopic, Summary: "all commands", Hidden: true})
	return program
}

// configuredFlags returns the global flags that the environment or a configuration file sets, except those
// that were typed.
func (e *env) configuredFlags(program argparse.Command, given cmdline.Line) (words []string, err error) {
	typed := func(name string) (value string, typed bool) { return given.Value(name), given.Has(name) }
	set, err := config.Settings(config.Files(program.Name), e.getenv, globalFlagNames(), typed)
	if err != nil {
		return nil, usageError("config_refused", "the configuration is not used: %s", err)
	}
	// Register a configured password even if --postgres was typed: it also applies to a typed URL with the
	// same server and role.
	configured, _ := config.Settings(config.Files(program.Name), e.getenv, globalFlagNames(), func(name string) (string, bool) {
		if name == "postgres" {
			return "", false
		}
		return typed(name)
	})
	e.origins = map[string]string{}
	for _, s := range configured {
		if s.Flag == "postgres" {
			e.configuredURL = pgurl.Conceal(s.Value)
			e.origins[s.Flag] = s.From
		}
	}
	for _, s := range set {
		if s.Flag == "postgres" {
			s.Value = pgurl.Conceal(s.Value)
			err = checkServerURL(s.From, s.Value) // reported last, since a later setting may ask for JSON
		}
		e.origins[s.Flag] = s.From
		i := slices.IndexFunc(program.Flags, func(f argparse.Flag) bool { return f.Name == s.Flag })
		if wrong, _ := program.Flags[i].Check(s.Value); wrong != "" {
			return nil, usageError("flag_value", "%s is %q and %s", s.From, s.Value, wrong)
		}
		words = append(words, cmdline.Flagged(s.Flag, program.Flags[i].ExpandValue(s.Value, e.warnOfLiteralPath)))
	}
	return words, err
}

// warnOfLiteralPath warns once, although a dialog reads the settings again for each of its commands.
func (e *env) warnOfLiteralPath(text string) {
	if e.asSubcommand == nil {
		e.warnAlways(text)
	}
}
