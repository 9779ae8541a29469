package cutover_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// cloned is a copy that cannot tell that it is one, as after a copy of the whole disk.
func (r *rig) cloned() *rig {
	r.Helper()
	c := r.copyRoot()
	fixture.SamePlace(r, c.flow.Place.Root())
	return c
}

// refusesAll tries every command that could change the Goal in the server.
func (r *rig) refusesAll(kind hold.Kind, reason string, requests ...cutover.Request) {
	r.Helper()
	tree := r.hashRoot()
	for _, request := range requests {
		_ = r.requireRefusal(request, kind, reason)
	}
	if changed := tree.Diff(r.hashRoot()); len(changed) != 0 {
		r.Errorf("the copy changed: %v", changed)
	}
}

// A runtime root is copied at each stage of a migration into the server, and of the rollback. Every
// command in the copy is told which root is the owner, whether or not the original has continued.
func TestACopiedRootChangesNothing(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	all := []cutover.Request{{Command: cutover.CommandAbort}, rollbackRequest(), {Command: cutover.CommandPromote, Accept: acceptMissingRehearsal()},
		{Command: cutover.CommandImport}, {Command: cutover.CommandResume}, requestToServer(r, cutover.CommandFreeze), requestToServer(r, cutover.CommandCutover)}
	var copies []*rig
	keep := func() { copies = append(copies, r.copyRoot()) }
	r.run(requestToServer(r, cutover.CommandFreeze))
	keep()
	r.run(cutover.Request{Command: cutover.CommandImport})
	keep()
	r.run(cutover.Request{Command: cutover.CommandCompare})
	keep()
	copies[2].refusesAll(hold.KindRefused, "led_elsewhere", all...) // the original is idle
	r.run(cutover.Request{Command: cutover.CommandPromote, Accept: acceptMissingRehearsal()})
	keep()
	r.appendCommits(authority.KindPostgreSQL, "live", 3)
	r.assertServerUnchangedBy(func() {
		for _, c := range copies {
			c.refusesAll(hold.KindRefused, "led_elsewhere", all...)
		}
	})
	r.requireAuthority(authority.KindPostgreSQL)
	r.appendCommits(authority.KindPostgreSQL, "after-the-copies", 1)
	r.killBehindFence(rollbackRequest())
	keep()
	copies[4].refusesAll(hold.KindRefused, "led_elsewhere", all...)
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireAuthority(authority.KindFile)
	keep()
	r.appendCommits(authority.KindFile, "home", 1)
	before := r.describeServer()
	for _, c := range copies[3:5] {
		c.refusesAll(hold.KindRefused, "led_elsewhere", all...)
	}
	copies[5].refusesAll(hold.KindRefused, "led_elsewhere", requestToServer(r, cutover.CommandFreeze), requestToServer(r, cutover.CommandCutover))
	if after := r.describeServer(); after != before || strings.Contains(before, "Open:true") {
		t.Errorf("the server had %s, and has %s", before, after)
	}
	r.appendCommits(authority.KindFile, "home-again", 1)
}

// A copy of the whole disk does not know that it is one. The server does, as soon as the original
// has made a change there that the copy's record does not know.
func TestAClonedDiskIsToldByTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.runThroughCompareOnServer()
	verified := r.cloned()
	r.run(cutover.Request{Command: cutover.CommandPromote, Accept: acceptMissingRehearsal()})
	promoted := r.cloned()
	r.appendCommits(authority.KindPostgreSQL, "live", 3)
	r.assertServerUnchangedBy(func() {
		_ = verified.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindRefused, "record_outdated")
	})
	r.run(rollbackRequest())
	again := requestToServer(r, cutover.CommandCutover)
	again.MaxStall = time.Minute
	r.run(again)
	r.appendCommits(authority.KindPostgreSQL, "live-again", 3)
	r.assertServerUnchangedBy(func() { _ = promoted.requireRefusal(rollbackRequest(), hold.KindRefused, "record_outdated") })
	r.requireAuthority(authority.KindPostgreSQL)
	r.appendCommits(authority.KindPostgreSQL, "after-the-clones", 1)
}

// A copy that is detached lives alone, and the original goes on to the server.
func TestADetachedCopyLivesAlone_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.runThroughCompareOnServer()
	c := r.copyRoot()
	root, _, err := r.flow.Folder.Root()
	if err != nil {
		t.Fatal(err)
	}
	c.run(cutover.Request{Command: cutover.CommandAdopt, Detach: true,
		Accept: []manifest.Accepted{{Hold: hold.LedElsewhere, Record: root.ID, Owner: "ops", Reason: "it is for staging"}}})
	r.assertServerUnchangedBy(func() { c.run(cutover.Request{Command: cutover.CommandAbort}) })
	c.requireAuthority(authority.KindFile)
	c.appendCommits(authority.KindFile, "staging", 2)
	r.run(cutover.Request{Command: cutover.CommandPromote, Accept: acceptMissingRehearsal()})
	r.requireAuthority(authority.KindPostgreSQL)
	r.appendCommits(authority.KindPostgreSQL, "live", 2)
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
}

// A Goal that LoopX or an earlier release put into the server has no owner, and its rows have no
// seals. Once adopted, it can be moved like any other.
func TestAGoalThatNobodyLeads_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.migrateToServer()
	r.execSQL("SELECT set_config('loopx_migrate.turning', 'yes', FALSE)",
		"UPDATE loopx_control_plane.loopx_migrate_fences SET lead = '', lead_name = '', epoch = 0, step = ''",
		"DELETE FROM loopx_control_plane.loopx_migrate_seals")
	r.refusesAll(hold.KindRefused, "not_led", rollbackRequest(), freezeToSQLite())
	adopt := cutover.Request{Command: cutover.CommandAdopt}
	preview, err := r.tryRun(adopt)
	if err == nil || len(preview.Next) == 0 {
		t.Fatalf("an adoption that accepts nothing: %v, next %v", err, preview.Next)
	}
	r.run(preview.Next[0].Do)
	if said := r.readServerLog(); said[len(said)-1] != "adopt done" {
		t.Errorf("the server says: %v", said)
	}
	r.appendCommits(authority.KindPostgreSQL, "adopted", 2)
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
	r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")
	_ = r.requireRefusal(adopt, hold.KindRefused, "nothing_to_adopt")
}

// A dump is restored into a second database, which gets an identity of its own, as the manual says.
// One command makes a host continue with that database.
func TestARotatedIdentityIsAdopted_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.migrateToServer()
	r.execSQL("UPDATE loopx_control_plane.loopx_migrate_home SET place = 'where it was dumped'")
	r.refusesAll(hold.KindRefused, "database_copy", rollbackRequest(), freezeToSQLite())
	server := pgstore.Server{DSN: r.flow.Server}
	old, err := pgstore.InstalledIdentity(t.Context(), server)
	if err == nil {
		err = pgstore.RotateIdentity(t.Context(), server, old, pgstore.NewIdentity())
	}
	if err != nil {
		t.Fatal(err)
	}
	status, err := r.flow.Status(t.Context())
	if err != nil || !status.Verdict.Blocked || status.Next[0].Do.Command != cutover.CommandAdopt {
		t.Fatalf("after the rotation: %+v, %v, next %+v", status.Verdict, err, status.Next)
	}
	preview, err := r.tryRun(status.Next[0].Do)
	if err == nil || len(preview.Next) == 0 {
		t.Fatalf("an adoption that accepts nothing: %v", err)
	}
	before := fence.ReadSelector(r.flow.Place).Selection
	r.run(preview.Next[0].Do)
	// A run that was killed before its last write left the selector unchanged; the same command
	// finishes it.
	if err := fence.Select(r.flow.Place, *before); err != nil {
		t.Fatal(err)
	}
	if preview, err = r.tryRun(status.Next[0].Do); err == nil || len(preview.Next) == 0 {
		t.Fatalf("an adoption that died cannot be ended: %v", err)
	}
	r.run(preview.Next[0].Do)
	r.requireAuthority(authority.KindPostgreSQL)
	r.appendCommits(authority.KindPostgreSQL, "rotated", 2)
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
	r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")
}

// A clone from before a promotion cannot take the Goal away, even if nothing was committed since.
func TestACloneOfAnIdleGoalIsToldByTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.runThroughCompareOnServer()
	clone := r.cloned()
	r.run(cutover.Request{Command: cutover.CommandPromote, Accept: acceptMissingRehearsal()})
	r.assertServerUnchangedBy(func() {
		_ = clone.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindRefused, "record_outdated")
	})
	r.requireAuthority(authority.KindPostgreSQL)
	r.appendCommits(authority.KindPostgreSQL, "live", 1)
}

// An earlier release, which recorded no owner, began a migration. The runtime root that finishes it
// owns the Goal.
func TestAnEarlierReleasesMigrationIsLed_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.runThroughCompareOnServer()
	host, err := r.flow.Folder.LoadHost()
	if err != nil {
		t.Fatal(err)
	}
	host.Place = nil
	if err := r.flow.Folder.SaveHost(host); err != nil {
		t.Fatal(err)
	}
	snap, err := r.flow.Folder.Load()
	if err != nil {
		t.Fatal(err)
	}
	snap.Manifest.Lead = nil
	if _, err := r.flow.Folder.Save(snap, snap.Manifest); err != nil {
		t.Fatal(err)
	}
	r.execSQL("SELECT set_config('loopx_migrate.turning', 'yes', FALSE)",
		"UPDATE loopx_control_plane.loopx_migrate_fences SET lead = '', lead_name = '', epoch = 0, step = ''")
	r.run(cutover.Request{Command: cutover.CommandPromote, Accept: acceptMissingRehearsal()})
	r.appendCommits(authority.KindPostgreSQL, "live", 1)
	r.run(rollbackRequest())
}

// The owning root is lost after a rollback. Its copy takes ownership, and migrates into the server
// again.
func TestTheLeadOfAClosedPlaceIsTaken_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.migrateToServer()
	r.run(rollbackRequest())
	root, _, err := r.flow.Folder.Root()
	if err != nil {
		t.Fatal(err)
	}
	c, other := r.copyRoot(), r.copyRoot()
	take := cutover.Request{Command: cutover.CommandAdopt, OperationID: "op-take", TakeLead: true,
		Accept: []manifest.Accepted{{Hold: hold.LedElsewhere, Record: root.ID, Owner: "ops", Reason: "it is gone"}}}
	host, err := c.flow.Folder.LoadHost()
	require.NoError(t, err)
	host.Postgres = strings.Replace(host.Postgres, pgtest.Admin, "operator", 1)
	require.NoError(t, c.flow.Folder.SaveHost(host))
	seen, err := c.bindCommand(beside.Adopt)(t.Context(), take)
	if err != nil {
		t.Fatal(err)
	}
	// The command that this preview printed gives ownership to no other copy.
	if _, err := other.bindCommand(beside.Adopt)(t.Context(), seen.Next[0].Do); hold.AsRefusal(err).Reason != "plan_changed" {
		t.Fatalf("another copy: %v", err)
	}
	c.run(take)
	if kept, err := c.flow.Folder.LoadHost(); err != nil || !strings.Contains(kept.Postgres, "operator") {
		t.Errorf("agents would connect as the owner of the tables: %s, %v", kept.Postgres, err)
	}
	again := requestToServer(c, cutover.CommandCutover)
	again.MaxStall = time.Minute
	c.run(again)
	c.requireAuthority(authority.KindPostgreSQL)
	c.assertServerUnchangedBy(func() {
		r.refusesAll(hold.KindRefused, "target_in_the_way", requestToServer(r, cutover.CommandFreeze), again)
	}) // it is there after all
	c.appendCommits(authority.KindPostgreSQL, "live", 1)
}

// The owning root is lost for good during a rollback, while the server is fenced or later. A backup
// of that root takes ownership, connected as the owner of the tables, and recovers the Goal.
func TestABackupTakesTheLeadOfARollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	t.Run("died", func(t *testing.T) {
		r, c := backupTakesTheLead(t, (*rig).killBehindFence)
		leads, _, err := c.flow.Folder.Root()
		if err != nil {
			t.Fatal(err)
		}
		c.assertServerUnchangedBy(func() { // the former owner still exists after all
			for _, command := range []string{cutover.CommandResume, cutover.CommandAbort, cutover.CommandRollback} {
				told := r.requireRefusal(cutover.Request{Command: command}, hold.KindRefused, "led_elsewhere")
				if !strings.Contains(told.Sentence, leads.Name+", whose last step there was on 2") {
					t.Errorf("%s is told: %s", command, told.Sentence)
				}
			}
		})
		c.goesHome()
	})
	t.Run("done", func(t *testing.T) {
		_, c := backupTakesTheLead(t, func(r *rig, back cutover.Request) { r.run(back) })
		c.goesHome()
	})
}

// goesHome takes the Goal from the server back to its journal, with what came since.
func (r *rig) goesHome() {
	r.Helper()
	r.appendCommits(authority.KindPostgreSQL, "later", 2)
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
	r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")
}

func backupTakesTheLead(t *testing.T, rollback func(*rig, cutover.Request)) (r, c *rig) {
	t.Helper()
	r = newRig(t, "goal-file-v1")
	r.addServer()
	r.migrateToServer()
	c = r.copyRoot()
	r.appendCommits(authority.KindPostgreSQL, "live", 3)
	rollback(r, rollbackRequest())
	root, _, err := c.flow.Folder.Root()
	if err != nil {
		t.Fatal(err)
	}
	take := cutover.Request{Command: cutover.CommandAdopt, TakeLead: true,
		Accept: []manifest.Accepted{{Hold: hold.LedElsewhere, Record: root.ID, Owner: "ops", Reason: "the host burnt down"}}}
	c.run(take)
	for range 3 {
		status, err := c.flow.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if status.Position.Live() {
			break
		}
		c.run(status.Next[0].Do)
	}
	c.requireAuthority(authority.KindPostgreSQL)
	c.assertOnlyWritableStoreHas([]string{"live-0", "live-1", "live-2"})
	return r, c
}

// A root is copied and both are promoted. Later the copy's database comes to production's place, by a
// restore of the wrong backup: the same identity, as many commits, and others.
func TestACopysDatabaseAtProductionsPlace(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.run(freezeToSQLite())
	r.run(cutover.Request{Command: cutover.CommandImport})
	c := r.copyRoot()
	for _, one := range []*rig{r, c} {
		one.run(cutover.Request{Command: cutover.CommandCompare})
		one.run(cutover.Request{Command: cutover.CommandPromote})
	}
	r.appendCommits(authority.KindSQLite, "production", 2)
	c.appendCommits(authority.KindSQLite, "staging", 2)
	status, err := r.flow.Status(t.Context())
	if err == nil {
		err = r.flow.Folder.Remember(status.Position.Newest())
	}
	if err == nil {
		err = os.Rename(c.flow.Place.Database(), r.flow.Place.Database())
	}
	if err != nil {
		t.Fatal(err)
	}
	status, err = r.flow.Status(t.Context())
	if err != nil || status.Position.Live() || status.Position.Row().Name != "the selected store's identity changed" {
		t.Fatalf("status says %q, %v", status.Position.Row().Name, err)
	}
	_ = r.requireRefusal(rollbackRequest(), hold.KindUnproved, "selected_store_mismatch")
	preview, _ := r.tryRun(status.Next[0].Do)
	if len(preview.Next) == 0 {
		t.Fatal("an adoption that accepts nothing names no line")
	}
	r.run(preview.Next[0].Do)
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
}

// A rollback is tried on a copy, and the command that its preview printed is run on the original by
// mistake.
func TestTheLineOfACopyIsNotForTheOriginal(t *testing.T) {
	fixture.SkipIfShort(t)
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	back := rollbackRequest()
	plan := r.copyRoot().previewDigest(back, "op-back")
	if _, err := r.tryExecute(back, "op-back", plan); hold.AsRefusal(err).Reason != "plan_changed" {
		t.Errorf("the original: %v", err)
	}
	r.requireAuthority(authority.KindSQLite)
}
