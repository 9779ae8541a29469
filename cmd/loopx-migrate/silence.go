package main

import (
	"cmp"
	"io/fs"
	"os"
)

// breakSilence has the progress line say that the typed command is running, whenever nothing else does.
func (e *env) breakSilence() (stop func()) {
	if e.asSubcommand != nil || e.declared.sharesTerminalWithOtherProgram() {
		return func() {}
	}
	return e.progress.BreakSilence(cmp.Or(e.typed.Name(), e.declared.Name))
}

// sharesTerminalWithOtherProgram reports whether a progress line could overwrite another program's output.
func (c *command) sharesTerminalWithOtherProgram() bool {
	if c.ReadsStdin { // the program that feeds it may be asking for a passphrase
		input, err := os.Stdin.Stat()
		return err == nil && input.Mode()&fs.ModeNamedPipe != 0
	}
	return c.RunsOtherProgram || c.Hidden // other programs start the hidden commands
}
