package main

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
)

// action is the work of a command. It may return both an answer and an error, and both are then printed.
type action func(context.Context, *cli.Context, globals) (*output.Answer, error)

// command declares a command. Code that serves several commands reads these properties, and compares no names.
type command struct {
	// These fields are those of cli.Command.
	Name, Usage, ArgsUsage, Description string
	Hidden                              bool
	Flags                               []cli.Flag
	Subcommands                         []*command
	Action                              cli.ActionFunc

	// ChangesNoGoal says that the command only reads, or works on disposable copies. Any other command previews if it
	// has --execute, and otherwise acts at once.
	ChangesNoGoal bool

	// ActionForAll replaces Action if --all is given. It is nil if Action itself handles that flag.
	ActionForAll action
	// ShowsDetailsForAll lets --details go with ActionForAll.
	ShowsDetailsForAll bool
	// ChooseDialog returns the command's own dialog, or nil if the flags ask for none.
	ChooseDialog func(*cli.Context) action

	// BeginsMigration says that --to is the target of a migration, unless --from is given.
	BeginsMigration bool
	// ShowsSteps makes the progress line say whether the Goal is live or frozen.
	ShowsSteps bool
	// HidesPaths is for output that is shared: the commands in it do not say where the Goal is.
	HidesPaths bool

	// ReadsWithHookLogin allows the hook's login as a fallback. The command must change nothing in the Goal's
	// database, and need no operator's privileges. It does not apply with --hand-over.
	ReadsWithHookLogin bool
	// ChangesAccess allows that fallback too. The command reads the store only to report on it, so a wrong database
	// does not explain its failure.
	ChangesAccess bool
	// ReadsThroughGateway allows a gateway as a fallback, which serves only the Goal's current state.
	ReadsThroughGateway bool
	// WaitsBriefly is for a command that can do without the servers that a Goal has left. It does not apply with
	// --hand-over or --strict.
	WaitsBriefly bool
	// SharesConnections lets the Goals of a batch use their parent's connections, so that an unresponsive server
	// delays the list only once.
	SharesConnections bool
	// IsService says that the command has its password in a file of its own.
	IsService bool

	// RunsOtherProgram says that another program writes to the command's terminal.
	RunsOtherProgram bool
	// ReadsStdin says that a pipe may feed the command.
	ReadsStdin bool
	// WritesBackup says that --to backup:- takes standard output.
	WritesBackup bool
	// TakesFolderOfBackups says that the argument may be a folder, for each Goal's newest backup in it.
	TakesFolderOfBackups bool
}

// find returns the command that the first words name, starting below c. It returns c if they name none.
func (c *command) find(words []string) *command {
	for _, word := range words {
		i := slices.IndexFunc(c.Subcommands, func(sub *command) bool { return sub.Name == word })
		if i < 0 {
			break
		}
		c = c.Subcommands[i]
	}
	return c
}

func (c *command) hasFlag(name string) bool {
	return slices.ContainsFunc(c.Flags, func(f cli.Flag) bool { return f.Names()[0] == name })
}

// takesFolder reports whether the value of the named flag is always a folder.
func (c *command) takesFolder(name string) bool {
	return slices.ContainsFunc(c.Flags, func(f cli.Flag) bool {
		text, is := f.(*cli.StringFlag)
		return is && text.Name == name && strings.Contains(text.Usage, "`DIR`")
	})
}

// convertCommands returns the commands in the library's form.
func convertCommands(commands []*command) (converted []*cli.Command) {
	for _, c := range commands {
		var effect string
		if c.ChangesNoGoal {
			effect = argparse.ChangesNoGoal
		}
		converted = append(converted, &cli.Command{
			Name:        c.Name,
			Usage:       c.Usage,
			ArgsUsage:   c.ArgsUsage,
			Description: c.Description,
			Hidden:      c.Hidden,
			Flags:       c.Flags,
			Subcommands: convertCommands(c.Subcommands),
			Action:      c.Action,
			Category:    effect,
			HideHelp:    true, // or the library would treat an argument "help" as its help command
		})
	}
	return converted
}
