package cutover_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// What a rollback brought back is read at its place; with another history there it turns round,
// and the target has the Goal again.
func TestSourceThatCameBackIsReadBack(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, spoil := range map[string]func(r *rig, path string){
		"a shorter history": func(*rig, string) {},
		"another last row":  func(r *rig, path string) { r.commitIgnoringFence(path) },
		"no history at all": func(r *rig, path string) { require.NoError(r.T, os.WriteFile(path, []byte("{}"), 0o600)) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "goal-file-v1")
			before, err := os.ReadFile(r.flow.Place.Journal())
			require.NoError(t, err)
			r.migrateToSQLite()
			r.appendCommits(authority.KindSQLite, "after", 1)
			other := filepath.Join(t.TempDir(), filepath.Base(r.flow.Place.Journal()))
			require.NoError(t, os.WriteFile(other, before, 0o600))
			spoil(r, other)
			called := r.beforeJournalReread(fence.SelectorFrozen, func() {
				text, err := os.ReadFile(other)
				require.NoError(t, err)
				require.NoError(t, os.WriteFile(r.flow.Place.Journal(), text, 0o600))
			})
			_, err = r.tryRun(rollbackRequest())
			if !called() || err == nil {
				t.Fatalf("the rollback went through, or never read the source back: %t, %v", called(), err)
			}
			if got := hold.AsRefusal(err).Reason; name != "no history at all" && got != "read_back_differs" {
				t.Errorf("reason %s, %v", got, err)
			}
			r.requireAuthority(authority.KindSQLite)
			r.requireManifestVerifies()
		})
	}
}

// LoopX may go on with the source as soon as it is published.
func TestLoopXGoesOnBeforeTheRollbackReadsBack(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "after", 2)
	called := r.beforeJournalReread(originalSelectorState(r), func() {
		if err := r.tryCommit(authority.KindFile); err != nil {
			t.Errorf("the published source takes no commit: %v", err)
		}
	})
	r.run(rollbackRequest())
	if !called() {
		t.Fatal("the published source was not read")
	}
	head, err := r.openStore(authority.KindFile, side.AccessUntouched).Load(context.Background())
	if err != nil || head.Cursor != authority.Cursor(r.rows+3) {
		t.Errorf("head %s, %v", head.Cursor, err)
	}
}

// A rollback that was killed after the source was published has set aside two stores. The run that
// finishes it records both.
func TestFinishedRollbackListsWhatWasSetAside_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, forward := range map[string]func(r *rig){
		"from sqlite":     (*rig).migrateToSQLite,
		"from postgresql": func(r *rig) { r.addServer(); r.migrateToServer() },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "goal-file-v1")
			forward(r)
			r.beforeJournalReread(originalSelectorState(r), func() { panic(killSignal{}) })
			r.runUntilKilled(func() { _, _ = r.tryRun(rollbackRequest()) })
			r.run(cutover.Request{Command: cutover.CommandResume})
			if listed := r.readManifest().Quarantine; len(listed) != 2 {
				t.Errorf("the record lists %+v", listed)
			}
			r.requireManifestVerifies()
		})
	}
}
