package view

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/ladder"
)

// Claims shows the result of each claim that the ladder, the program's self-test, has checked.
func Claims(all []ladder.Result) screen.Table {
	table := screen.Table{Title: "LADDER", Head: []string{"claim", "state", "description", "reason"}}
	for _, s := range all {
		table.Mark(s.State == ladder.Fail, s.ID, s.State, s.Claim, s.Why)
	}
	return table
}

// TriedWith shows the build, the machine and the software versions that the ladder ran with.
func TriedWith(with ladder.Circumstances) screen.Table {
	return screen.Pairs("environment", "program", with.Program, "commit", cmp.Or(with.Revision, "not stamped into this build"), "tree", with.Tree,
		"scripts", "sha256:"+with.Scripts.String(), "go", with.Go, "platform", strings.TrimSpace(with.Platform+" "+with.Kernel),
		"machine", strings.TrimSpace(fmt.Sprintf("%d CPUs  %s", with.CPUs, with.Memory)), "SQLite", with.SQLite, "PostgreSQL", with.PostgreSQL, "LoopX", with.LoopX)
}
