package cutover_test

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/side"
)

func patientCutover(kind authority.Kind) cutover.Request {
	return cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: kind}}
}

func TestWhatAReaderInTheStallGets_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	journal := func(t *testing.T) *rig { return newRig(t, "goal-file-v1") }
	database := func(t *testing.T) *rig { r := journal(t); r.run(patientCutover(authority.KindSQLite)); return r }
	markdown := func(t *testing.T) *rig { return newMarkdownRig(t).rig }
	fromMarkdown := patientCutover(authority.KindSQLite)
	fromMarkdown.WritersStopped = true
	freeze := cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindSQLite}}
	for _, c := range []struct {
		name          string
		goal          func(*testing.T) *rig
		request       cutover.Request
		undone, waits bool
		gets          authority.Kind // empty for the frozen selector
	}{
		{"cutover", journal, patientCutover(authority.KindSQLite), false, true, authority.KindSQLite},
		{"cutover undone, no selector before", journal, patientCutover(authority.KindSQLite), true, true, authority.KindFile},
		{"rollback, no selector before", database, rollbackRequest(), false, true, authority.KindFile},
		{"rollback undone", database, rollbackRequest(), true, true, authority.KindSQLite},
		{"cutover to a journal", database, patientCutover(authority.KindFile), false, true, authority.KindFile},
		{"from Markdown", markdown, fromMarkdown, false, true, authority.KindSQLite},
		{"from Markdown, undone", markdown, fromMarkdown, true, true, ""},
		{"freeze", journal, freeze, false, false, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := c.goal(t)
			var content <-chan string
			r.duringStall(func() error {
				var waits bool
				content, waits = fixture.ReadWaiting(r.flow.Place.Selector())
				locked := lockfile.Running(r.flow.Place.TodoWriterLock()).PID == os.Getpid()
				if waits != c.waits || locked != c.waits {
					t.Errorf("readers wait: %t, writers wait: %t; want %t", waits, locked, c.waits)
				}
				if now, err := r.flow.Look(t.Context()); err != nil || now.Verdict.Reason != "migration_frozen" {
					t.Errorf("this program sees %+v, %v", now.Verdict, err)
				}
				if c.undone {
					return errors.New("it could not be started")
				}
				return nil
			})
			if _, err := r.tryRun(c.request); (err != nil) != c.undone || content == nil {
				t.Fatalf("the move ended with %v", err)
			}
			text := <-content
			var got fence.Selection
			require.NoError(t, json.Unmarshal([]byte(text), &got))
			want := fence.Selection{SchemaVersion: fence.FrozenSchema, GoalID: r.flow.Place.GoalID()}
			if c.gets != "" {
				r.requireAuthority(c.gets)
				store := r.openStore(c.gets, side.AccessLive)
				identity, err := store.Identity(t.Context())
				require.NoError(t, errors.Join(err, store.Close()))
				want.SchemaVersion, want.Provider, want.StoreIdentity = fence.SelectorSchema, c.gets, identity
			}
			if got != want {
				t.Errorf("the reader got %s, want %+v", text, want)
			}
		})
	}
}

// The shell represents LoopX's background process. It has found no selector, is busy until after
// the freeze, and only then opens the journal.
func TestAReadInFlightFindsTheOldStore(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	const read = `until [ -e "$2" ]; do :; done; i=0; while [ $i -lt 40000 ]; do i=$((i+1)); done; [ -e "$3" ] && [ ! -e "$4" ]`
	place := r.flow.Place
	reader := exec.CommandContext(t.Context(), "/bin/sh", "-c", read, "effect_runtime_server.ts", "--info", place.Selector(), place.Journal(), place.Database())
	require.NoError(t, reader.Start())
	r.flow.Probes = nil
	r.run(patientCutover(authority.KindSQLite))
	if err := reader.Wait(); err != nil {
		t.Errorf("the stores moved under a read in flight: %v", err)
	}
}
