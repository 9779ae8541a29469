//go:build faultinject

package crashtest

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

var rolledBackToFiles = [][]string{filesCutover, filesRollback}

// preCopies are the moves whose work before the freeze is overtaken by a commit, or copies a retained history.
var preCopies = []crashScenario{
	{name: "late-cutover", isLate: true, sampled: true, run: toSQLite, ends: "sqlite", undo: "file"},
	{name: "late-cutover-sqlite-file", isLate: true, sampled: true, setup: [][]string{toSQLite},
		run: []string{"cutover", "--to", "file:", "--max-stall", "1m"}, ends: "file", undo: "sqlite"},
	{name: "late-cutover-server", isLate: true, server: true, sampled: true,
		run: toServer("cutover", "--max-stall", "1m"), ends: "postgresql", undo: "file"},
	{name: "late-rollback", isLate: true, sampled: true, setup: [][]string{toSQLite}, run: []string{"rollback"}, ends: "file", undo: "sqlite"},
	{name: "late-files-rollback", isLate: true, files: true, sampled: true, setup: [][]string{filesCutover}, run: filesRollback, ends: "legacy", undo: "sqlite"},
	{name: "files-again", files: true, sampled: true, setup: rolledBackToFiles, run: filesCutover, ends: "sqlite", undo: "legacy"},
	{name: "files-again-journal", files: true, sampled: true, setup: rolledBackToFiles, run: filesToJournal, ends: "file", undo: "legacy"},
	{name: "files-again-server", files: true, server: true, sampled: true, setup: rolledBackToFiles, run: filesToServer, ends: "postgresql", undo: "legacy"},
}

// execScenario runs the scenario's command, and makes its late commit if it has one.
func (s *crashGoal) execScenario(c crashScenario, env, argv []string) reply {
	s.t.Helper()
	if c.firstLock == 0 {
		return s.exec(env, argv)
	}
	gate := filepath.Join(s.t.TempDir(), "gate")
	host := clitest.Local(s.t).With(env...).With(fmt.Sprintf("LM_PAUSE=%d:%s", c.firstLock, gate))
	process := host.Start(e2e.AllFilledIn(argv)...)
	process.AwaitPause(gate)
	s.acknowledged = slices.Clone(s.acknowledged)
	if c.files {
		s.addTodo(c.undo, "late", "todo_zzz_late")
	} else {
		s.growBy(c.undo, 1)
	}
	e2e.WriteFile(s.t, gate, nil)
	return s.readReply(process.Wait())
}
