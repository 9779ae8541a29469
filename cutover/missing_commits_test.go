package cutover_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// tinyRig is a journal of four commits.
func tinyRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{T: t, rows: 4}
	r.moveTo(filepath.Join(t.TempDir(), "runtime"))
	fixture.FileV0(t, r.flow.Place.FileDir(), goal, fixture.History(7, r.rows, 2, 20))
	must(t, os.MkdirAll(filepath.Dir(r.flow.Place.WriterFence()), 0o700))
	must(t, fence.ColdImport{OperationID: "op-loopx"}.Engage(r.flow.Place))
	return r
}

// status does what the command does: it looks, and remembers the head.
func (r *rig) status() cutover.Status {
	r.Helper()
	s, err := r.flow.Status(r.Context())
	must(r.T, err)
	if newest := s.Position.Newest(); newest.Cursor != 0 {
		_ = side.Remember(r.Context(), r.flow.Goal(), newest) // there may be no migration folder
	}
	return s
}

// accepting runs a command with the holds of its preview accepted, and returns their codes.
func (r *rig) accepting(request cutover.Request) (codes []string, err error) {
	r.Helper()
	request.Accept = nil
	preview, err := r.try(request)
	if err == nil || preview.Plan == nil {
		return nil, err
	}
	for _, h := range preview.Plan.Holds {
		if h.Accepted {
			continue
		}
		codes = append(codes, h.Code)
		request.Accept = append(request.Accept, manifest.Accepted{Hold: h.Code, Record: h.Record, Owner: "ops", Reason: "restored"})
	}
	_, err = r.try(request)
	return codes, err
}

// adopts fails unless status is unhealthy and says so, and adopt with exactly these holds repairs
// the Goal.
func (r *rig) adopts(says string, holds ...string) {
	r.Helper()
	s := r.status()
	printed := slices.ContainsFunc(s.Next, func(w cutover.Way) bool { return w.Do.Command == cutover.CommandAdopt })
	if s.Position.Exit() != hold.KindUnproved || !printed || !strings.Contains(s.Position.Means(), says) {
		r.Fatalf("status exits %d, prints %s and says: %s", s.Position.Exit(), words(s.Next), s.Position.Means())
	}
	if got, err := r.accepting(cutover.Request{Command: cutover.CommandAdopt}); err != nil || !slices.Equal(got, holds) {
		r.Fatalf("adopt has the holds %v, want %v; %v", got, holds, err)
	}
	if s := r.status(); !s.Position.Live() {
		r.Fatalf("after adopt: %s", s.Position.Means())
	}
}

func (r *rig) hasReceipt(kind authority.Kind, operation string) {
	r.Helper()
	r.authority(kind)
	store := r.open(kind, side.AccessUntouched)
	_, err := store.Receipt(r.Context(), operation)
	must(r.T, errors.Join(err, store.Close()))
}

// backUpFile returns what restores a file.
func (r *rig) backUpFile(path string) func() {
	text, err := os.ReadFile(path)
	must(r.T, err)
	return func() { must(r.T, os.WriteFile(path, text, 0o600)) }
}

func (r *rig) cutoverToServer() {
	r.Helper()
	request := toServer(r, cutover.CommandCutover)
	r.do(request)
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
		r := tinyRig(t)
		r.forward()
		path, move := r.flow.Place.Database(), onlyRollback()
		if c.kind == authority.KindFile {
			r.do(move)
			path, move = r.flow.Place.Journal(), freezeToSQLite()
		}
		r.commits(c.kind, "kept", 1)
		restore := r.backUpFile(path)
		r.commits(c.kind, "lost", 3)
		r.status()
		restore()
		r.commits(c.kind, "since", c.since)
		_ = r.refused(move, hold.KindUnproved, c.refusal)
		r.adopts(c.says, c.hold)
		r.do(move)
	}
}

// The quarantined target still has what the older journal lacks.
func TestOldJournalRestoredAfterARollback(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	restore := r.backUpFile(r.flow.Place.Journal())
	r.forward()
	r.commits(authority.KindSQLite, "later", 3)
	r.do(onlyRollback())
	restore()
	_ = r.refused(freezeToSQLite(), hold.KindUnproved, "commits_missing")
	restoreSelector := func() { must(t, fence.Restore(r.flow.Place, manifest.Selector{})) }
	must(t, fence.Select(r.flow.Place, fence.Selection{Provider: authority.KindFile, GoalID: goal, StoreIdentity: r.manifest().Source.Identity}))
	must(t, os.WriteFile(r.flow.Place.Database(), []byte("a damaged database"), 0o600))
	if held := r.refused(cutover.Request{Command: cutover.CommandAdopt}, hold.KindRefused, "store_damaged"); !strings.Contains(held.Holds[0].Detail, "newer commits") {
		t.Fatalf("adopt passes over a store that it cannot read: %s", held.Holds[0].Detail)
	}
	must(t, os.Remove(r.flow.Place.Database()))
	restoreSelector()
	r.adopts("lacks commits", "record_outdated")
	r.hasReceipt(authority.KindSQLite, "later-2")
	r.do(cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindFile}})
}

func TestDamagedSeenFile_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, migrate := range []func(*rig){(*rig).forward, func(r *rig) { r.onServer(); r.cutoverToServer() }} {
		r := tinyRig(t)
		migrate(r)
		must(t, os.Truncate(filepath.Join(r.flow.Folder.Dir(), "seen.json"), 20))
		_ = r.refused(onlyRollback(), hold.KindUnproved, "seen_unreadable")
		r.adopts("seen.json", "seen_unreadable")
		r.do(onlyRollback())
	}
}

func TestManifestFolderLaidOverARollback(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.do(freezeToSQLite())
	r.do(cutover.Request{Command: cutover.CommandImport})
	r.do(cutover.Request{Command: cutover.CommandCompare})
	oldManifest := r.backUpFile(filepath.Join(r.flow.Folder.Dir(), "manifest.json"))
	oldCandidate := r.backUpFile(filepath.Join(r.flow.Folder.Staging(r.manifest().MigrationID), filepath.Base(r.flow.Place.Database())))
	r.do(cutover.Request{Command: cutover.CommandPromote})
	r.commits(authority.KindSQLite, "later", 1)
	r.do(onlyRollback())
	oldManifest()
	oldCandidate()
	next := r.status().Next[0]
	if next.Need != "" {
		t.Errorf("status asks to %s", next.Need)
	}
	r.do(next.Do)
	r.forward()
	r.hasReceipt(authority.KindSQLite, "later-0")
}

func TestRollbackAfterAnAbortedMoveOutOfTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.onServer()
	r.cutoverToServer()
	r.do(freezeToSQLite())
	r.do(cutover.Request{Command: cutover.CommandAbort})
	r.do(onlyRollback())
	r.authority(authority.KindFile)
}

func TestMissingCommitsAfterARotatedIdentity_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r, db := tinyRig(t), pgtest.New(t)
	r.install(db)
	r.cutoverToServer()
	r.disconnect()
	dump, drop := db.Copy(t)
	t.Cleanup(drop)
	r.commits(authority.KindPostgreSQL, "lost", 2)
	r.status()
	r.flow.Server = dump.DSN(pgtest.Admin)
	must(t, pgstore.RotateIdentity(t.Context(), pgstore.Server{DSN: r.flow.Server}, r.manifest().Target.Identity, pgstore.NewIdentity()))
	r.adopts("identity", hold.IdentityRotated, "commits_missing")
	r.do(onlyRollback())
}

// A host that saw the first migration finds the same commits under other seals.
func TestMigratingAgainIsNoLoss(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.onServer()
	r.cutoverToServer()
	seenBefore := r.backUpFile(filepath.Join(r.flow.Folder.Dir(), "seen.json"))
	r.do(onlyRollback())
	r.cutoverToServer()
	seenBefore()
	if p := r.status().Position; !p.Live() {
		t.Error(p.Means())
	}
}

// A streaming standby stops following. On the primary one Goal takes commits and another is rolled back.
func TestFailoverToALaggingStandby_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	primary := pgtest.Own(t)
	busy, back := tinyRig(t), tinyRig(t)
	databases := map[*rig]*pgtest.Database{busy: primary.Database(t), back: primary.Database(t)}
	standby := primary.Standby(t)
	for r, db := range databases {
		r.install(db)
		r.cutoverToServer()
	}
	standby.Promote(t)
	primary.WaitForNobody(t)
	busy.commits(authority.KindPostgreSQL, "lost", 3)
	busy.status()
	back.do(onlyRollback())
	back.commits(authority.KindFile, "home", 1)
	for r, db := range databases {
		r.flow.Server = db.On(standby).DSN(pgtest.Admin)
	}

	busy.commits(authority.KindPostgreSQL, "since", 5)
	_ = busy.refused(onlyRollback(), hold.KindUnproved, "commits_missing")
	busy.adopts("at least 3 are missing, up to cursor 7", "commits_missing")
	if got := databases[busy].On(standby).Text(t, "SELECT count(*)::text FROM loopx_control_plane.loopx_migrate_lost"); got != "3" {
		t.Errorf("%s operations are reserved, want 3", got)
	}
	busy.do(onlyRollback())

	back.adopts("restored", "record_outdated")
	back.authority(authority.KindFile)
	back.everyCommit([]string{"home-0"})
	back.cutoverToServer()
}
