package render

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// RehearseCommand returns the command that rehearses a move to target on this machine, and saves the result in file.
func RehearseCommand(target authority.Kind, file string) cmdline.Line {
	line := cmdline.Split(reason.RehearseArgv(string(target), file))
	if target == authority.KindPostgreSQL && findServerPrograms() == "" {
		return line.With(cmdline.Separate("server", "DISPOSABLE_DATABASE_URL"))
	}
	return line
}

// findServerPrograms is a variable so that a test can hide the machine's programs.
var findServerPrograms = pgserver.Programs
