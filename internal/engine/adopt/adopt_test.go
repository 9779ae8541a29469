package adopt_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
)

var adoptRequest = migrate.Request{Command: request.CommandAdopt}

// requirePreviewRefused fails unless a preview is refused with this code and text, as its error or as one of its holds.
func (g goal) requirePreviewRefused(r migrate.Request, code, text string) {
	g.Helper()
	_, err := g.Preview(g.Context(), r)
	holds := failure.AsRefusal(err).Holds
	if !slices.ContainsFunc(holds, func(h hold.Hold) bool { return h.Code == code && strings.Contains(h.Detail, text) }) {
		requireRefusal(g.T, err, code, text)
	}
}

// previewAccepted previews a request with all its holds accepted.
func (g goal) previewAccepted(r migrate.Request) migrate.Plan {
	g.Helper()
	plan, _ := g.Preview(g.Context(), r)
	for _, h := range plan.Holds {
		r.Accept = append(r.Accept, migrate.Acceptance{Hold: h.Code, Record: h.Record, Reason: "test"})
	}
	plan, err := g.Preview(g.Context(), r)
	require.NoError(g.T, err)
	return plan
}

// watchedStores lets a test act before a store is opened or glanced at, and hide what a store can do beyond authority.History.
type watchedStores struct {
	driver.Drivers
	before func(driver.Ref)
	plain  func(driver.Ref) bool
}

func (s watchedStores) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	s.before(ref)
	return s.Drivers.Glance(ctx, ref)
}

func (s watchedStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	s.before(ref)
	store, err := s.Drivers.Open(ctx, ref)
	if err == nil && s.plain(ref) {
		return struct{ authority.History }{store}, nil
	}
	return store, err
}

// beforeFirstAccess calls do before the first access to a store that matches.
func (g goal) beforeFirstAccess(matches func(driver.Ref) bool, do func()) {
	done := false
	g.Flow.Stores = watchedStores{g.Flow.Stores, func(ref driver.Ref) {
		if !done && matches(ref) {
			done = true
			do()
		}
	}, func(driver.Ref) bool { return false }}
}

func (g goal) hideAbilities(of func(driver.Ref) bool) {
	g.Flow.Stores = watchedStores{g.Flow.Stores, func(driver.Ref) {}, of}
}

func (g goal) local(kind authority.Kind) driver.Ref {
	return g.Flow.Goal().Ref(kind, driver.AccessReadOnly)
}

func (g goal) retired() driver.Ref {
	g.Helper()
	ref, err := g.Flow.Goal().Endpoint(g.manifest(), storeops.Source).Ref(storeops.Retired, driver.AccessReadOnly)
	require.NoError(g.T, err)
	return ref
}

// commitTo commits without LoopX's lock, and replaces a text in the state.
func (g goal) commitTo(ref driver.Ref, operation, from, to string) {
	g.Helper()
	ref.Access = driver.AccessWrite
	require.NoError(g.T, g.Flow.Goal().With(g.Context(), ref, func(store authority.History) error {
		head, err := store.Load(g.Context())
		if err == nil {
			_, err = store.Commit(g.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: operation, Events: []byte("[]"),
				Receipts: []byte("[]"), Projection: bytes.Replace(head.Projection, []byte(from), []byte(to), 1)})
		}
		return err
	}))
}

func (g goal) damage(ref driver.Ref, cursor authority.Cursor) {
	g.Helper()
	if !damagetest.Byte(g, g.Flow.Stores, ref, cursor) {
		g.Fatalf("row %s of %s could not be damaged", cursor, ref.Path)
	}
}

// interruptAdoption makes adopt compare all copies, whatever their heads say.
func (g goal) interruptAdoption() {
	g.Helper()
	require.NoError(g.T, errors.Join(os.MkdirAll(g.Flow.Folder.Dir(), 0o700), g.Flow.Folder.BeginAdoption()))
}

func (g goal) seeHead() {
	g.Helper()
	_, err := g.Status(g.Context())
	require.NoError(g.T, err)
}

func TestAdoptRefuses(t *testing.T) {
	for name, c := range map[string]struct {
		open       func(*testing.T) goal
		code, text string
		spoil      func(goal)
	}{
		"a healthy Goal": {journalGoal, "nothing_to_adopt", "PostgreSQL was not checked", func(goal) {}},
		"a Goal without any store": {journalGoal, "store_missing", "no readable copy", func(g goal) {
			g.interruptAdoption()
			require.NoError(g.T, os.Remove(g.Flow.Place.Journal()))
		}},
		"a store of which no commit verifies": {journalGoal, "store_not_as_bound", "no other copy has its commits", func(g goal) {
			g.damage(g.local(migrate.File), 1)
			g.interruptAdoption()
		}},
		"to pass over a store of a newer format": {journalGoal, "store_not_as_bound", "may have the newest commits", func(g goal) {
			g.run(moveTo(migrate.SQLite))
			g.write(g.Flow.Place.Journal(), bytes.Replace(g.journalWith(), []byte("store_v1"), []byte("store_v9"), 1))
			g.interruptAdoption()
		}},
		"to pass over a store that it cannot open": {journalGoal, "provider_read_unavailable", "", func(g goal) {
			require.NoError(g.T, os.MkdirAll(g.Flow.Place.Database(), 0o700))
			g.interruptAdoption()
		}},
		"to drop the commits of a copy that diverged": {journalGoal, "other_commits", "1 commit(s) after cursor 4", func(g goal) {
			g.run(moveTo(migrate.SQLite))
			g.commit("live")
			g.write(g.retired().Path, g.journalWith("only-here"))
			g.interruptAdoption()
		}},
		"to forget commits that this host saw": {journalGoal, "commits_missing", "2 commit(s) up to cursor 6", func(g goal) {
			g.run(moveTo(migrate.SQLite))
			g.commit("seen-1", "seen-2")
			g.seeHead()
			require.NoError(g.T, os.Remove(g.Flow.Place.Database()))
			g.interruptAdoption()
		}},
		"to forget a commit that the manifest records": {journalGoal, "commits_missing", "up to cursor 5", func(g goal) {
			g.commit("migrated")
			g.run(moveTo(migrate.SQLite))
			g.write(g.retired().Path, g.journalWith("other-1", "other-2"))
			require.NoError(g.T, os.Remove(g.Flow.Place.Database()))
			g.interruptAdoption()
		}},
		"to prefer Markdown files to a damaged store": {markdownGoal, "store_damaged", "commits that the Markdown files lack", func(g goal) {
			g.write(g.Flow.Place.Database(), []byte("a damaged database"))
			g.interruptAdoption()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := c.open(t)
			c.spoil(g)
			g.requirePreviewRefused(adoptRequest, c.code, c.text)
		})
	}
}

// restoredJournal has rolled back, and then got an older journal. The quarantined database has more.
func restoredJournal(t *testing.T) goal {
	t.Helper()
	g := journalGoal(t)
	older := g.read(g.Flow.Place.Journal())
	g.run(moveTo(migrate.SQLite))
	g.commit("later")
	g.run(rollback)
	g.write(g.Flow.Place.Journal(), older)
	return g
}

func TestAdoptKeepsAStoreThatTookACommitSinceItWasCompared(t *testing.T) {
	t.Parallel()
	g := restoredJournal(t)
	plan, longer := g.previewAccepted(adoptRequest), g.journalWith("meanwhile")
	g.beforeFirstAccess(func(driver.Ref) bool { return pathname.Exists(filepath.Join(g.Flow.Folder.Dir(), "adopting")) },
		func() { g.write(g.Flow.Place.Journal(), longer) })
	_, err := g.Execute(t.Context(), plan)
	requireRefusal(t, err, "plan_changed", "took a commit after it was compared")
	if !bytes.Contains(g.read(g.Flow.Place.Journal()), []byte("meanwhile")) {
		t.Error("the journal was replaced")
	}
}

func TestAdoptAllExecutesOnlyWhatWasPreviewed(t *testing.T) {
	t.Parallel()
	goals := map[string]goal{"healthy": journalGoal(t), "restored": restoredJournal(t)}
	all := func(r request.Request, ids ...string) (*adopt.Adoptions, error) {
		return adopt.RunAll(t.Context(), ids, func(id string) (*cutover.Flow, error) { return goals[id].Flow, nil }, r)
	}
	_, err := all(adoptRequest, "healthy")
	requireRefusal(t, err, "nothing_to_adopt", "")
	held, err := all(adoptRequest, "healthy", "restored")
	requireRefusal(t, err, "record_outdated", "must be accepted")

	r := *held.Next
	r.OperationID, r.Accept[0].Owner, r.Accept[0].Reason = "all", "ops", "test"
	preview, err := all(r, "healthy", "restored")
	require.NoError(t, err)
	goals["since"] = restoredJournal(t)
	_, err = all(*preview.Next, "healthy", "restored", "since")
	requireRefusal(t, err, "plan_changed", "")
	if done, err := all(*preview.Next, "healthy", "restored"); err != nil || done.Adopted != 1 {
		t.Errorf("%+v, %v", done, err)
	}
}

// planRepair plans to rebuild a live store from the retired one.
func (g goal) planRepair(live driver.Ref) reconcile.Repair {
	g.Helper()
	var copies []reconcile.Copy
	for _, ref := range []driver.Ref{g.retired(), live} {
		c, err := reconcile.Examine(g.Context(), g.Flow.Goal(), ref)
		require.NoError(g.T, err)
		copies = append(copies, c)
	}
	sound, damaged := reconcile.Separate(g.manifest(), copies)
	if len(sound) != 1 {
		g.Fatalf("%d copies are sound", len(sound))
	}
	repair, err := reconcile.Plan(g.Context(), g.Flow.Goal(), sound[0], damaged)
	require.NoError(g.T, err)
	return repair
}

func TestRebuildReplacesNothingThatChangedSinceThePlan(t *testing.T) {
	for name, c := range map[string]struct {
		code, text string
		// change is called before the plan, and returns what happens after it.
		change func(goal) func()
	}{
		"a commit to the sound copy": {"plan_changed", "after it was compared", func(g goal) func() {
			return func() { g.commitTo(g.retired(), "meanwhile", "", "") }
		}},
		"a commit behind the lock": {"plan_changed", "after it was read", func(g goal) func() {
			g.beforeFirstAccess(func(ref driver.Ref) bool { return strings.Contains(ref.Path, "rebuilt") },
				func() { g.commitTo(g.local(migrate.SQLite), "meanwhile", "", "") })
			return func() {}
		}},
		"a lost commit": {"read_back_differs", "", func(g goal) func() {
			older := g.read(g.Flow.Place.Database())
			g.commitTo(g.local(migrate.SQLite), "planned", "", "")
			return func() {
				require.NoError(g.T, g.Flow.Stores.Settle(g.Context(), g.Flow.Goal().Ref(migrate.SQLite, driver.AccessWrite)))
				g.write(g.Flow.Place.Database(), older)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := openGoal(t, migrate.Options{RuntimeRoot: filepath.Join(fixture.CopyAt(t, "goal-file-v1", 66), "runtime")}) // past a checkpoint
			g.run(moveTo(migrate.SQLite))
			g.damage(g.local(migrate.SQLite), 2)
			change := c.change(g)
			repair := g.planRepair(g.local(migrate.SQLite))
			change()
			requireRefusal(t, repair.Rebuild(t.Context(), repair.Home(g.manifest()), g.Flow.Folder.Quarantine("adopt-1")), c.code, c.text)
			if live, err := reconcile.Examine(t.Context(), g.Flow.Goal(), g.local(migrate.SQLite)); err != nil || !live.Damaged {
				t.Errorf("the database was replaced: %v", err)
			}
		})
	}
}

func TestRebuildNeedsAJournalThatCanAppend(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	g.run(moveTo(migrate.SQLite))
	g.damage(g.local(migrate.SQLite), 2)
	g.hideAbilities(func(ref driver.Ref) bool { return ref.Access == driver.AccessCreate })
	home := g.Flow.Goal().Ref(migrate.File, driver.AccessWrite)
	home.Identity, home.Format = g.manifest().Source.Identity, authority.FormatFileV0
	requireRefusal(t, g.planRepair(g.local(migrate.SQLite)).Rebuild(t.Context(), home, t.TempDir()), "source_cannot_append", "")
}

// The later commit of a rewritten copy was made on a state that the true history never had.
func TestRepairTakesNoCommitThatFollowsAnotherState(t *testing.T) {
	t.Parallel()
	g, forged := journalGoal(t), journalGoal(t)
	g.commitTo(g.local(migrate.File), "fifth", "", "")
	g.run(moveTo(migrate.SQLite))
	forged.commitTo(forged.local(migrate.File), "fifth", `"handoff_mode"`, `"h":1,"handoff_mode"`)
	forged.commit("sixth")
	if repair := g.planRepair(forged.local(migrate.File)); repair.End() != 5 || repair.Missing != 1 {
		t.Errorf("the repair ends at cursor %s, and lacks %s", repair.End(), repair.Missing)
	}
}
