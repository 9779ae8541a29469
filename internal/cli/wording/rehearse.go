package wording

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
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
