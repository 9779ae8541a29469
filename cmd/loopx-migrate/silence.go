package main

import (
	"cmp"
	"io/fs"
	"os"

	"github.com/urfave/cli/v2"
)

// breakSilence has the progress line say that the typed command is running, whenever nothing else does.
func (e *env) breakSilence(app *cli.App) (stop func()) {
	if e.asSubcommand != nil || sharesTerminalWithOtherProgram(app.Command(e.typed.Name())) {
		return func() {}
	}
	return e.progress.BreakSilence(cmp.Or(e.typed.Name(), app.Name))
}

// sharesTerminalWithOtherProgram reports whether a progress line could overwrite another program's output.
func sharesTerminalWithOtherProgram(command *cli.Command) bool {
	if command == nil {
		return false
	}
	switch command.Name {
	case "exec":
		return true
	case "join", "restore", "verify": // the program that feeds them may be asking for a passphrase
		input, err := os.Stdin.Stat()
		return err == nil && input.Mode()&fs.ModeNamedPipe != 0
	}
	return command.Hidden // other programs start these
}
