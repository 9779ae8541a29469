//go:build faultinject

package crashtest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

func TestRollbackLeadsBackFromEachStepOfABrokenCutover(t *testing.T) {
	t.Parallel()
	for _, c := range []crashScenario{
		{name: "SQLite", run: []string{"cutover", "--to", "sqlite:", "--max-stall", "1m"}, ends: "sqlite"},
		{name: "PostgreSQL", server: true, run: toServer("cutover", "--max-stall", "1m"), ends: "postgresql"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			from := prepareScenario(t, c)
			for i, effect := range undisturbed(t, c, from) {
				if !changesStoredState(effect) {
					continue
				}
				for _, fault := range []string{fmt.Sprint("kill-after:", i+1), fmt.Sprintf("error:%d:EIO", i+1)} {
					t.Log(fault, effect)
					s, drop := from.copy()
					s.exec([]string{"LM_FAULT=" + fault}, s.previewCommand(s.targeted(c.run)...))
					if live := s.world.acceptingStore(); live == c.ends {
						s.growBy(live, 1)
					}
					s.followRollback()
					require.Equal(t, "file", s.world.check(s.acknowledged), "the store that takes writes and has every commit")
					status := s.truth()
					require.Zero(t, status.Exit, status.Sentence)
					require.Contains(t, []string{"none", "aborted", "rolled_back"}, status.Facts.State)
					drop()
				}
			}
		})
	}
}

// followRollback types rollback, and then runs only the first command of each answer until the move is undone.
func (s *crashGoal) followRollback() {
	s.t.Helper()
	r := s.run(nil, "rollback")
	for range 4 { // the previews and executions of resume and rollback
		require.NotNil(s.t, r.Next, r.Sentence)
		argv := r.Next.Argv
		command := e2e.CommandIn(argv)
		if command == "status" { // the cutover had not begun
			return
		}
		require.Contains(s.t, []string{"abort", "resume", "rollback"}, command, r.Sentence)
		r = s.exec(nil, argv)
		require.Zero(s.t, r.Exit, "%s: %s", command, r.Sentence)
		if command != "resume" && slices.Contains(argv, "--execute") {
			return
		}
	}
	s.t.Fatal("the printed commands do not end")
}
