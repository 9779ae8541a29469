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
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func TestReaderDuringAMoveWaitsForTheFinalSelector_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	toSQLite := rig.RequestToSQLite(request.CommandCutover)
	toJournal := request.Request{Command: request.CommandCutover, To: request.Target{Kind: authority.KindFile}}
	markdown := func(t *testing.T) *rig.Rig { return rig.NewMarkdown(t).Rig }
	journal := func(t *testing.T) *rig.Rig { return rig.New(t, "goal-file-v1") } // it has no selector
	database := func(t *testing.T) *rig.Rig {
		r := journal(t)
		r.Run(toSQLite)
		return r
	}
	for name, tc := range map[string]struct {
		newGoal func(*testing.T) *rig.Rig
		request request.Request
		undone  bool
		noWait  bool
		want    authority.Kind // empty for the frozen selector
	}{
		"cutover":          {newGoal: journal, request: toSQLite, want: authority.KindSQLite},
		"cutover, undone":  {newGoal: journal, request: toSQLite, undone: true, want: authority.KindFile},
		"rollback":         {newGoal: database, request: rig.RollbackRequest(), want: authority.KindFile},
		"rollback, undone": {newGoal: database, request: rig.RollbackRequest(), undone: true, want: authority.KindSQLite},
		"to a journal":     {newGoal: database, request: toJournal, want: authority.KindFile},
		"Markdown":         {newGoal: markdown, request: rig.CutoverMarkdown(), want: authority.KindSQLite},
		"Markdown, undone": {newGoal: markdown, request: rig.CutoverMarkdown(), undone: true},
		"not in a freeze":  {newGoal: journal, request: rig.FreezeToSQLite(), noWait: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := tc.newGoal(t)
			var selectorText <-chan string
			r.DuringStall(func() error {
				var readerWaits bool
				selectorText, readerWaits = fixture.ReadWaiting(r.Flow.Place.Selector())
				writersWait := lockfile.Running(r.Flow.Place.TodoWriterLock()).PID == os.Getpid()
				assert.Equal(t, !tc.noWait, readerWaits, "wrong answer to whether readers wait")
				assert.Equal(t, !tc.noWait, writersWait, "wrong answer to whether writers wait")

				status, err := r.Flow.ReadState(t.Context())
				if assert.NoError(t, err, "this program cannot read the Goal") {
					assert.Equal(t, "migration_frozen", status.Verdict.Reason, "this program does not see the freeze")
				}
				if tc.undone {
					return errors.New("it could not be started")
				}
				return nil
			})

			_, err := r.TryRun(tc.request)

			require.Equal(t, tc.undone, err != nil, "the command ended with: %v", err)
			require.NotNil(t, selectorText, "the command never froze the Goal")
			var got fence.Selection
			require.NoError(t, json.Unmarshal([]byte(<-selectorText), &got), "the reader got no valid selector")
			want := fence.Selection{SchemaVersion: fence.FrozenSchema, GoalID: r.Flow.Place.GoalID()}
			if tc.want != "" {
				r.RequireAuthority(tc.want)
				want.SchemaVersion = fence.SelectorSchema
				want.Provider = tc.want
				want.StoreIdentity = r.ReadIdentity(tc.want)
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
	r := rig.NewTiny(t)
	r.Flow.Probes = nil
	place := r.Flow.Place
	reader := exec.CommandContext(t.Context(), "/bin/sh", "-c", script,
		"effect_runtime_server.ts", "--info", place.Selector(), place.Journal(), place.Database())
	require.NoError(t, reader.Start())

	r.Run(rig.RequestToSQLite(request.CommandCutover))

	assert.NoError(t, reader.Wait(), "the stores moved during the read")
}
