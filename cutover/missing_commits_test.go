package cutover_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// adopts fails unless status is unhealthy and says so, and adopt with exactly these holds repairs
// the Goal.
func (r *rig) adopts(says string, holds ...string) {
	r.Helper()
	s := r.runStatus()
	printed := slices.ContainsFunc(s.Next, func(w cutover.Way) bool { return w.Do.Command == cutover.CommandAdopt })
	if s.Position.Exit() != hold.KindUnproved || !printed || !strings.Contains(s.Position.Means(), says) {
		r.Fatalf("status exits %d, prints %s and says: %s", s.Position.Exit(), formatNextSteps(s.Next), s.Position.Means())
	}
	if got, err := r.tryRunAcceptingHolds(cutover.Request{Command: cutover.CommandAdopt}); err != nil || !slices.Equal(got, holds) {
		r.Fatalf("adopt has the holds %v, want %v; %v", got, holds, err)
	}
	if s := r.runStatus(); !s.Position.Live() {
		r.Fatalf("after adopt: %s", s.Position.Means())
	}
}

func TestMissingCommitsInLocalStores(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, c := range []struct {
		kind                authority.Kind
		since               int
		says, refusal, hold string
	}{
		{authority.KindSQLite, 0, "at least 3 are missing, after cursor 5", "commits_missing", "other_commits"},
		{authority.KindSQLite, 5, "at cursor 8 is missing", "selected_store_mismatch", "other_commits"},
		{authority.KindFile, 0, "at least 3 are missing, after cursor 5", "commits_missing", "commits_missing"},
		{authority.KindFile, 5, "at least 1 is missing, up to cursor 8", "commits_missing", "commits_missing"},
	} {
		r := newTinyRig(t)
		r.migrateToSQLite()
		path, move := r.flow.Place.Database(), rollbackRequest()
		if c.kind == authority.KindFile {
			r.run(move)
			path, move = r.flow.Place.Journal(), freezeToSQLite()
		}
		r.appendCommits(c.kind, "kept", 1)
		restore := r.backUpFile(path)
		r.appendCommits(c.kind, "lost", 3)
		r.runStatus()
		restore()
		r.appendCommits(c.kind, "since", c.since)
		_ = r.requireRefusal(move, hold.KindUnproved, c.refusal)
		r.adopts(c.says, c.hold)
		r.run(move)
	}
}

// The quarantined target still has what the older journal lacks.
func TestOldJournalRestoredAfterARollback(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	restore := r.backUpFile(r.flow.Place.Journal())
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "later", 3)
	r.run(rollbackRequest())
	restore()
	_ = r.requireRefusal(freezeToSQLite(), hold.KindUnproved, "commits_missing")
	restoreSelector := func() { require.NoError(t, fence.Restore(r.flow.Place, manifest.Selector{})) }
	require.NoError(t, fence.Select(r.flow.Place, fence.Selection{Provider: authority.KindFile, GoalID: goal, StoreIdentity: r.readManifest().Source.Identity}))
	require.NoError(t, os.WriteFile(r.flow.Place.Database(), []byte("a damaged database"), 0o600))
	if held := r.requireRefusal(cutover.Request{Command: cutover.CommandAdopt}, hold.KindRefused, "store_damaged"); !strings.Contains(held.Holds[0].Detail, "newer commits") {
		t.Fatalf("adopt passes over a store that it cannot read: %s", held.Holds[0].Detail)
	}
	require.NoError(t, os.Remove(r.flow.Place.Database()))
	restoreSelector()
	r.adopts("lacks commits", "record_outdated")
	r.requireReceipt(authority.KindSQLite, "later-2")
	r.run(cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindFile}})
}

func TestDamagedSeenFile_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, migrate := range []func(*rig){(*rig).migrateToSQLite, func(r *rig) { r.addServer(); r.cutoverToServer() }} {
		r := newTinyRig(t)
		migrate(r)
		require.NoError(t, os.Truncate(filepath.Join(r.flow.Folder.Dir(), "seen.json"), 20))
		_ = r.requireRefusal(rollbackRequest(), hold.KindUnproved, "seen_unreadable")
		r.adopts("seen.json", "seen_unreadable")
		r.run(rollbackRequest())
	}
}

func TestManifestFolderLaidOverARollback(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.run(freezeToSQLite())
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	oldManifest := r.backUpFile(filepath.Join(r.flow.Folder.Dir(), "manifest.json"))
	oldCandidate := r.backUpFile(filepath.Join(r.flow.Folder.Staging(r.readManifest().MigrationID), filepath.Base(r.flow.Place.Database())))
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.appendCommits(authority.KindSQLite, "later", 1)
	r.run(rollbackRequest())
	oldManifest()
	oldCandidate()
	next := r.runStatus().Next[0]
	if next.Need != "" {
		t.Errorf("status asks to %s", next.Need)
	}
	r.run(next.Do)
	r.migrateToSQLite()
	r.requireReceipt(authority.KindSQLite, "later-0")
}

func TestRollbackAfterAnAbortedMoveOutOfTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.cutoverToServer()
	r.run(freezeToSQLite())
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
}

func TestMissingCommitsAfterARotatedIdentity_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r, db := newTinyRig(t), pgtest.New(t)
	r.installSchema(db)
	r.cutoverToServer()
	r.disconnect()
	dump, drop := db.Copy(t)
	t.Cleanup(drop)
	r.appendCommits(authority.KindPostgreSQL, "lost", 2)
	r.runStatus()
	r.flow.Server = dump.DSN(pgtest.Admin)
	require.NoError(t, pgstore.RotateIdentity(t.Context(), pgstore.Server{DSN: r.flow.Server}, r.readManifest().Target.Identity, pgstore.NewIdentity()))
	r.adopts("identity", hold.IdentityRotated, "commits_missing")
	r.run(rollbackRequest())
}

// A host that saw the first migration finds the same commits under other seals.
func TestMigratingAgainIsNoLoss(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.cutoverToServer()
	seenBefore := r.backUpFile(filepath.Join(r.flow.Folder.Dir(), "seen.json"))
	r.run(rollbackRequest())
	r.cutoverToServer()
	seenBefore()
	if p := r.runStatus().Position; !p.Live() {
		t.Error(p.Means())
	}
}

// A streaming standby stops following. On the primary one Goal takes commits and another is rolled back.
func TestFailoverToALaggingStandby_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	primary := pgtest.Own(t)
	busy, back := newTinyRig(t), newTinyRig(t)
	databases := map[*rig]*pgtest.Database{busy: primary.Database(t), back: primary.Database(t)}
	standby := primary.Standby(t)
	for r, db := range databases {
		r.installSchema(db)
		r.cutoverToServer()
	}
	standby.Promote(t)
	primary.WaitForNobody(t)
	busy.appendCommits(authority.KindPostgreSQL, "lost", 3)
	busy.runStatus()
	back.run(rollbackRequest())
	back.appendCommits(authority.KindFile, "home", 1)
	for r, db := range databases {
		r.flow.Server = db.On(standby).DSN(pgtest.Admin)
	}

	busy.appendCommits(authority.KindPostgreSQL, "since", 5)
	_ = busy.requireRefusal(rollbackRequest(), hold.KindUnproved, "commits_missing")
	busy.adopts("at least 3 are missing, up to cursor 7", "commits_missing")
	if got := databases[busy].On(standby).Text(t, "SELECT count(*)::text FROM loopx_control_plane.loopx_migrate_lost"); got != "3" {
		t.Errorf("%s operations are reserved, want 3", got)
	}
	busy.run(rollbackRequest())

	back.adopts("restored", "record_outdated")
	back.requireAuthority(authority.KindFile)
	back.assertOnlyWritableStoreHas([]string{"home-0"})
	back.cutoverToServer()
}
