package cutover_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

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
	r := tinyRig(t)
	r.forward()
	other := fence.Selection{Provider: authority.KindSQLite, GoalID: goal, StoreIdentity: "sqlite:0123456789abcdef0123456789abcdef"}
	r.whileAhead(func() { must(t, fence.Select(r.flow.Place, other)) })
	r.refused(onlyRollback(), hold.KindUnproved, "selector_changed")
	if now := fence.ReadSelector(r.flow.Place).Selection; now == nil || now.StoreIdentity != other.StoreIdentity {
		t.Errorf("the selector is %+v", now)
	}
	r.refused(onlyRollback(), hold.KindUnproved, "target_not_authority")
}

func TestUnreadableSurroundingsRefuseAPlan(t *testing.T) {
	t.Parallel()
	r := tinyRig(t)
	loop := filepath.Join(r.flow.Place.ShadowOutbox(), "todos")
	must(t, os.MkdirAll(filepath.Dir(loop), 0o700))
	must(t, os.Symlink("todos", loop))
	r.underFire = true // the tree cannot be hashed
	r.refused(freezeToSQLite(), hold.KindUnproved, "surroundings_unreadable")
	r.selectorIs(fence.SelectorAbsent)
}

func TestJournalThatReappearsIsNotOverwritten(t *testing.T) {
	t.Parallel()
	r := tinyRig(t)
	const written = "what a program without locks wrote"
	r.flow.Watch = func(side.Progress) {
		if there, _ := side.Exists(r.flow.Place.Journal()); !there {
			put(t, r.flow.Place.Journal(), []byte(written))
		}
	}
	r.refused(cutoverTo(authority.KindSQLite), hold.KindUnproved, "both_places_taken")
	r.selectorIs(fence.SelectorFrozen)
	if text, err := os.ReadFile(r.flow.Place.Journal()); err != nil || string(text) != written {
		t.Errorf("the file is %q, %v", text, err)
	}
}

func TestRollbackFromATargetThatShrinks(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.forward()
	r.commits(authority.KindSQLite, "kept", 1)
	restore := r.backUpFile(r.flow.Place.Database())
	r.commits(authority.KindSQLite, "gone", 1)
	stop := r.atExport(exportUse{writing: true}, 0, func(string) error { restore(); return nil })
	r.refused(onlyRollback(), hold.KindUnproved, "export_short")
	stop()
	r.selectorIs(fence.SelectorSelection)
}

// Without the writer fence LoopX goes to the legacy files, whatever the selector says.
func TestAbortReadsTheAuthorityBack(t *testing.T) {
	t.Parallel()
	r := tinyRig(t)
	r.do(freezeToSQLite())
	must(t, os.Remove(r.flow.Place.WriterFence()))
	r.refused(cutover.Request{Command: cutover.CommandAbort}, hold.KindUnproved, "authority_not_restored")
}

func TestRollbackRefusesAnArchiveOfAnotherHistory(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newFilesRig(t)
	r.forward()
	path := r.flow.Folder.Retained(r.manifest().MigrationID, 2)
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	store := r.sqlite(side.AccessWrite)
	_, err := export.WriteArchive(t.Context(), path, store)
	must(t, err)
	r.mutate(store, "later", 1)
	must(t, store.Close())
	r.refused(backToFiles(), hold.KindUnproved, "archive_differs")
	r.authority(authority.KindSQLite)
}

func TestRollbackRefusesDamagedKeptFiles(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newFilesRig(t)
	r.forward()
	damagetest.Edit(t, filepath.Join(r.flow.Place.Root(), r.manifest().Kept.Where), func(text []byte) []byte {
		text[len(text)/2] ^= 1
		return text
	})
	r.refused(backToFiles(), hold.KindUnproved, "kept_files_damaged")
	r.selectorIs(fence.SelectorSelection)
}

func (r *rig) unhealthy(reason string) {
	r.Helper()
	if got := hold.AsRefusal(r.status().Health.Err()); got.Kind != hold.KindUnproved || got.Reason != reason {
		r.Errorf("status: %v, want %s", got, reason)
	}
}

func TestStatusOfAGoalBehindAnAbandonedLock(t *testing.T) {
	t.Parallel()
	r := tinyRig(t)
	put(t, r.flow.Place.Journal()+".ts-effect.lock", fmt.Appendf(nil, `{"pid":%d,"token":"loopx-migrate:%[1]d:x"}`, os.Getpid()))
	r.unhealthy("lock_stuck")
}

func TestStatusOfAGoalBehindAForeignFence(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.forward()
	head, store := r.head(authority.KindSQLite), r.open(authority.KindSQLite, side.AccessWrite)
	must(t, store.(side.Fencer).EngageFence(t.Context(), "dba", authority.Applied{Cursor: head.Cursor, Revision: head.Revision}))
	must(t, store.Close())
	r.unhealthy("authority_closed")
}

func TestALeftoverFenceIsLifted(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, kind := range []authority.Kind{authority.KindSQLite, authority.KindPostgreSQL} {
		for _, command := range []string{cutover.CommandResume, cutover.CommandAbort} {
			t.Run(string(kind)+"/"+command, func(t *testing.T) {
				r := tinyRig(t)
				if kind == authority.KindSQLite {
					r.forward()
				} else {
					r.onServer()
					r.forwardToServer()
				}
				head := r.head(kind)
				ref, err := r.flow.Goal().Store(r.manifest(), side.Target).Ref(side.OwnPlace, side.AccessWrite)
				must(t, err)
				must(t, r.flow.Goal().With(t.Context(), ref, func(s side.History) error {
					return s.(side.Fencer).EngageFence(t.Context(), "loopx-migrate:lost", authority.Applied{Cursor: head.Cursor, Revision: head.Revision})
				}))
				if kind == authority.KindSQLite { // in PostgreSQL, a lost manifest needs adopt first
					must(t, os.RemoveAll(r.flow.Folder.Dir()))
				}
				r.do(cutover.Request{Command: command})
				r.commits(kind, "after", 1)
				if kind == authority.KindPostgreSQL {
					r.do(cutover.Request{Command: cutover.CommandRollback})
				}
			})
		}
	}
}
