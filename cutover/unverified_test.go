package cutover_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/side"
)

func TestRollbackLeavesAChangedSelectorAlone(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	other := fence.Selection{Provider: authority.KindSQLite, GoalID: goal, StoreIdentity: "sqlite:0123456789abcdef0123456789abcdef"}
	r.afterPrecopy(func() { require.NoError(t, fence.Select(r.flow.Place, other)) })
	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "selector_changed")
	if now := fence.ReadSelector(r.flow.Place).Selection; now == nil || now.StoreIdentity != other.StoreIdentity {
		t.Errorf("the selector is %+v", now)
	}
	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "target_not_authority")
}

func TestUnreadableSurroundingsRefuseAPlan(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	loop := filepath.Join(r.flow.Place.ShadowOutbox(), "todos")
	require.NoError(t, os.MkdirAll(filepath.Dir(loop), 0o700))
	require.NoError(t, os.Symlink("todos", loop))
	r.hasConcurrentWriter = true // the tree cannot be hashed
	r.requireRefusal(freezeToSQLite(), hold.KindUnproved, "surroundings_unreadable")
	r.requireSelectorState(fence.SelectorAbsent)
}

func TestJournalThatReappearsIsNotOverwritten(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	const written = "what a program without locks wrote"
	r.flow.Watch = func(side.Progress) {
		if there, _ := side.Exists(r.flow.Place.Journal()); !there {
			writeFile(t, r.flow.Place.Journal(), []byte(written))
		}
	}
	r.requireRefusal(cutoverTo(authority.KindSQLite), hold.KindUnproved, "both_places_taken")
	r.requireSelectorState(fence.SelectorFrozen)
	if text, err := os.ReadFile(r.flow.Place.Journal()); err != nil || string(text) != written {
		t.Errorf("the file is %q, %v", text, err)
	}
}

func TestRollbackFromATargetThatShrinks(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "kept", 1)
	restore := r.backUpFile(r.flow.Place.Database())
	r.appendCommits(authority.KindSQLite, "gone", 1)
	stop := r.beforeExportOpen(exportUse{writing: true}, 0, func(string) error { restore(); return nil })
	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "export_short")
	stop()
	r.requireSelectorState(fence.SelectorSelection)
}

// Without the writer fence LoopX goes to the legacy files, whatever the selector says.
func TestAbortReadsTheAuthorityBack(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.run(freezeToSQLite())
	require.NoError(t, os.Remove(r.flow.Place.WriterFence()))
	r.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindUnproved, "authority_not_restored")
}

func TestRollbackRefusesAnArchiveOfAnotherHistory(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	path := r.flow.Folder.Retained(r.readManifest().MigrationID, 2)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	store := r.openSQLite(side.AccessWrite)
	_, err := export.WriteArchive(t.Context(), path, store)
	require.NoError(t, err)
	r.commitTodoChanges(store, "later", 1)
	require.NoError(t, store.Close())
	r.requireRefusal(rollbackToMarkdown(), hold.KindUnproved, "archive_differs")
	r.requireAuthority(authority.KindSQLite)
}

func TestRollbackRefusesDamagedKeptFiles(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	damagetest.Edit(t, filepath.Join(r.flow.Place.Root(), r.readManifest().Kept.Where), func(text []byte) []byte {
		text[len(text)/2] ^= 1
		return text
	})
	r.requireRefusal(rollbackToMarkdown(), hold.KindUnproved, "kept_files_damaged")
	r.requireSelectorState(fence.SelectorSelection)
}

func (r *rig) unhealthy(reason string) {
	r.Helper()
	if got := hold.AsRefusal(r.runStatus().Health.Err()); got.Kind != hold.KindUnproved || got.Reason != reason {
		r.Errorf("status: %v, want %s", got, reason)
	}
}

func TestStatusOfAGoalBehindAnAbandonedLock(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	writeFile(t, r.flow.Place.Journal()+".ts-effect.lock", fmt.Appendf(nil, `{"pid":%d,"token":"loopx-migrate:%[1]d:x"}`, os.Getpid()))
	r.unhealthy("lock_stuck")
}

func TestStatusOfAGoalBehindAForeignFence(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	head, store := r.readHead(authority.KindSQLite), r.openStore(authority.KindSQLite, side.AccessWrite)
	require.NoError(t, store.(side.Fencer).EngageFence(t.Context(), "dba", authority.Applied{Cursor: head.Cursor, Revision: head.Revision}))
	require.NoError(t, store.Close())
	r.unhealthy("authority_closed")
}

func TestALeftoverFenceIsLifted(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, kind := range []authority.Kind{authority.KindSQLite, authority.KindPostgreSQL} {
		for _, command := range []string{cutover.CommandResume, cutover.CommandAbort} {
			t.Run(string(kind)+"/"+command, func(t *testing.T) {
				r := newTinyRig(t)
				if kind == authority.KindSQLite {
					r.migrateToSQLite()
				} else {
					r.addServer()
					r.migrateToServer()
				}
				head := r.readHead(kind)
				ref, err := r.flow.Goal().Store(r.readManifest(), side.Target).Ref(side.OwnPlace, side.AccessWrite)
				require.NoError(t, err)
				require.NoError(t, r.flow.Goal().With(t.Context(), ref, func(s side.History) error {
					return s.(side.Fencer).EngageFence(t.Context(), "loopx-migrate:lost", authority.Applied{Cursor: head.Cursor, Revision: head.Revision})
				}))
				if kind == authority.KindSQLite { // in PostgreSQL, a lost manifest needs adopt first
					require.NoError(t, os.RemoveAll(r.flow.Folder.Dir()))
				}
				r.run(cutover.Request{Command: command})
				r.appendCommits(kind, "after", 1)
				if kind == authority.KindPostgreSQL {
					r.run(cutover.Request{Command: cutover.CommandRollback})
				}
			})
		}
	}
}
