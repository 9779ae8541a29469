package render

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/selftest/ladder"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Claims shows each claim that the ladder, the program's self-test, has not passed.
func Claims(all []ladder.Result) screen.Table {
	var table screen.Table
	for _, s := range all {
		if s.State != ladder.Pass {
			table.Mark(s.State == ladder.Fail, human.Label(s.State), s.ID+": "+s.Claim+" ("+s.Why+")")
		}
	}
	return table
}

// TriedWith shows the build, the machine and the software versions that the ladder ran with.
func TriedWith(with ladder.Circumstances) screen.Table {
	return screen.Pairs("Environment", "Program", with.Program,
		"Commit", cmp.Or(with.Revision, "not stamped into this build"), "Tree", with.Tree,
		"Scripts", "sha256:"+with.Scripts.String(), "Go", with.Go,
		"Platform", strings.TrimSpace(with.Platform+" "+with.Kernel),
		"Machine", strings.TrimSpace(fmt.Sprintf("%d CPUs  %s", with.CPUs, with.Memory)),
		"SQLite", with.SQLite, "PostgreSQL", with.PostgreSQL, "LoopX", with.LoopX)
}
