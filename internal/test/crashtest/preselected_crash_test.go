//go:build faultinject

package crashtest

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// preselections are the moves that find an empty database and its selector beside the Markdown files.
var preselections = []crashScenario{
	{name: "files-preselected-cutover", files: true, isPreselected: true, sampled: true, run: filesCutover,
		ends: "sqlite", undo: "legacy"},
	{name: "files-preselected-freeze", files: true, isPreselected: true, sampled: true, run: filesFreeze, undo: "legacy"},
}

// Wherever a kill leaves the Markdown files writable and without a selector, LoopX may preselect SQLite again before
// the operator returns.
func TestStatusMendsAKilledCommandAfterLoopXPreselectedAgain(t *testing.T) {
	commands := []crashScenario{
		{name: "cutover", files: true, isPreselected: true, run: filesCutover, ends: "sqlite"},
		{name: "abort", files: true, isPreselected: true, setup: [][]string{filesFreeze, {"import"}},
			run: []string{"abort"}, ends: "legacy"},
		{name: "rollback", files: true, isPreselected: true, setup: [][]string{filesCutover},
			run: filesRollback, ends: "legacy", undo: "sqlite"},
	}
	for _, c := range commands {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			from := prepareScenario(t, c)
			mended := 0
			effects := undisturbed(t, c, from)
			firstChange := effectNumber(t, effects, `(rename|remove) .*authority/provider-`)
			for i, effect := range effects {
				if i+1 < firstChange || !changesStoredState(effect) {
					continue
				}
				s, _ := from.copy()
				killed := s.exec([]string{fmt.Sprintf("LM_FAULT=kill:%d", i+2)}, s.previewCommand(c.run...))
				require.True(t, killed.killed, "the command was not killed after %s", effect)
				if s.world.connect() {
					t.Logf("killed after %s", effect)
					s.mendAndMigrate()
					mended++
				}
			}
			assert.NotZero(t, mended, "no kill let LoopX preselect SQLite")
		})
	}
}

// mendAndMigrate follows the printed commands until the Goal takes writes, and requires that it can get to SQLite.
func (s *crashGoal) mendAndMigrate() {
	s.t.Helper()
	o := operator{t: s.t, world: s.world, acknowledged: s.acknowledged, end: func(string) {}}
	require.Empty(s.t, o.followAdvice("status"), "the printed commands lead to a dead end")
	if s.world.check(s.acknowledged) == "legacy" {
		s.do(filesCutover...)
	}
	require.Equal(s.t, "sqlite", s.world.check(s.acknowledged), "the wrong store takes writes")
}
