package cutover_test

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestReaderDuringAMoveWaitsForTheFinalSelector_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	toSQLite := requestToSQLite(cutover.CommandCutover)
	toJournal := cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindFile}}
	markdown := func(t *testing.T) *rig { return newMarkdownRig(t).rig }
	journal := func(t *testing.T) *rig { return newRig(t, "goal-file-v1") } // it has no selector
	database := func(t *testing.T) *rig {
		r := journal(t)
		r.run(toSQLite)
		return r
	}
	for name, tc := range map[string]struct {
		newGoal func(*testing.T) *rig
		request cutover.Request
		undone  bool
		noWait  bool
		want    authority.Kind // empty for the frozen selector
	}{
		"cutover":          {newGoal: journal, request: toSQLite, want: authority.KindSQLite},
		"cutover, undone":  {newGoal: journal, request: toSQLite, undone: true, want: authority.KindFile},
		"rollback":         {newGoal: database, request: rollbackRequest(), want: authority.KindFile},
		"rollback, undone": {newGoal: database, request: rollbackRequest(), undone: true, want: authority.KindSQLite},
		"to a journal":     {newGoal: database, request: toJournal, want: authority.KindFile},
		"Markdown":         {newGoal: markdown, request: cutoverMarkdown(), want: authority.KindSQLite},
		"Markdown, undone": {newGoal: markdown, request: cutoverMarkdown(), undone: true},
		"not in a freeze":  {newGoal: journal, request: freezeToSQLite(), noWait: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := tc.newGoal(t)
			var selectorText <-chan string
			r.duringStall(func() error {
				var readerWaits bool
				selectorText, readerWaits = fixture.ReadWaiting(r.flow.Place.Selector())
				writersWait := lockfile.Running(r.flow.Place.TodoWriterLock()).PID == os.Getpid()
				assert.Equal(t, !tc.noWait, readerWaits, "wrong answer to whether readers wait")
				assert.Equal(t, !tc.noWait, writersWait, "wrong answer to whether writers wait")

				status, err := r.flow.Look(t.Context())
				if assert.NoError(t, err, "this program cannot read the Goal") {
					assert.Equal(t, "migration_frozen", status.Verdict.Reason, "this program does not see the freeze")
				}
				if tc.undone {
					return errors.New("it could not be started")
				}
				return nil
			})

			_, err := r.tryRun(tc.request)

			require.Equal(t, tc.undone, err != nil, "the command ended with: %v", err)
			require.NotNil(t, selectorText, "the command never froze the Goal")
			var got fence.Selection
			require.NoError(t, json.Unmarshal([]byte(<-selectorText), &got), "the reader got no valid selector")
			want := fence.Selection{SchemaVersion: fence.FrozenSchema, GoalID: r.flow.Place.GoalID()}
			if tc.want != "" {
				r.requireAuthority(tc.want)
				want.SchemaVersion = fence.SelectorSchema
				want.Provider = tc.want
				want.StoreIdentity = r.readIdentity(tc.want)
			}
			assert.Equal(t, want, got, "the reader got the wrong selector")
		})
	}
}

// The shell represents LoopX's background process. It has found no selector, is busy until after
// the freeze, and only then opens the journal.
func TestReadInFlightFindsTheOldStore(t *testing.T) {
	fixture.SkipIfShort(t)
	fixture.TolerateBusyMachine(t)
	const script = `selector=$2 journal=$3 database=$4
		until [ -e "$selector" ]; do :; done
		i=0; while [ $i -lt 40000 ]; do i=$((i+1)); done
		[ -e "$journal" ] && [ ! -e "$database" ]`
	r := newTinyRig(t)
	r.flow.Probes = nil
	place := r.flow.Place
	reader := exec.CommandContext(t.Context(), "/bin/sh", "-c", script,
		"effect_runtime_server.ts", "--info", place.Selector(), place.Journal(), place.Database())
	require.NoError(t, reader.Start())

	r.run(requestToSQLite(cutover.CommandCutover))

	assert.NoError(t, reader.Wait(), "the stores moved during the read")
}
