package cutover_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// restores are backups that are put back later: which one, when, and what of it.
var restores = []struct{ older, now string }{
	{"planned", "verified"},
	{"planned", "promoted"}, {"frozen", "promoted"}, {"verified", "promoted"},
	{"planned", "fenced"}, {"imported", "fenced"}, {"promoted", "fenced"},
	{"planned", "rolled back"}, {"verified", "rolled back"}, {"promoted", "rolled back"}, {"fenced", "rolled back"},
}

// A backup of the manifest, or of the whole runtime root, is restored at every phase. Following the
// printed commands ends in one store that takes writes, and it has every commit that is left
// anywhere.
func TestOlderBackupPutBackOnAServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	db := pgtest.New(t)
	r.installSchema(db)
	r.flow.Server = db.DSN(pgtest.Admin)
	backups := map[string]string{}
	for _, stage := range []struct {
		name      string
		do        func()
		committed []string // and acknowledged until then
	}{
		{"planned", func() { r.run(requestToServer(r, cutover.CommandImport)) }, nil},
		{"frozen", func() { r.run(requestToServer(r, cutover.CommandFreeze)) }, nil},
		{"imported", func() { r.run(cutover.Request{Command: cutover.CommandImport}) }, nil},
		{"verified", func() { r.run(cutover.Request{Command: cutover.CommandCompare}) }, nil},
		{"promoted", func() {
			r.run(cutover.Request{Command: cutover.CommandPromote, Accept: acceptMissingRehearsal()})
			r.appendCommits(authority.KindPostgreSQL, "live", 2)
		}, []string{"live-0", "live-1"}},
		{"fenced", func() { r.killBehindFence(rollbackRequest()) }, []string{"live-0", "live-1"}},
		{"rolled back", func() {
			r.run(cutover.Request{Command: cutover.CommandResume})
			r.appendCommits(authority.KindFile, "home", 1)
		}, []string{"live-0", "live-1", "home-0"}},
	} {
		stage.do()
		for _, c := range restores {
			if c.now != stage.name {
				continue
			}
			t.Run("record "+c.older+", "+c.now, func(t *testing.T) {
				o := r.putBack(t, db, backups[c.older], r.flow.Place.Root())
				o.leadsOut(stage.committed)
			})
			t.Run("root "+c.older+", "+c.now, func(t *testing.T) {
				o := r.putBack(t, db, backups[c.older], backups[c.older])
				// What was committed to a journal alone is gone with the journal that the backup replaced.
				o.leadsOut(slices.DeleteFunc(slices.Clone(stage.committed), func(id string) bool { return id == "home-0" }))
			})
		}
		if stage.name == "promoted" {
			t.Run("clone", func(t *testing.T) { r.putBack(t, db, backups["verified"], backups["verified"]).livesAlone() })
		}
		backups[stage.name] = filepath.Join(t.TempDir(), "backup")
		if err := os.CopyFS(backups[stage.name], os.DirFS(r.flow.Place.Root())); err != nil {
			t.Fatal(err)
		}
	}
}

// putBack makes a runtime root of its own, and a server of its own, as they are when the record of a backup
// is put over what is in root. Nothing in it can tell that it is a copy.
func (r *rig) putBack(t *testing.T, db *pgtest.Database, backup, root string) *rig {
	t.Helper()
	r.disconnect()
	server, drop := db.Copy(t)
	t.Cleanup(drop)
	runtime := filepath.Join(t.TempDir(), "runtime")
	if err := os.CopyFS(runtime, os.DirFS(root)); err != nil {
		t.Fatal(err)
	}
	o := &rig{T: t, ops: 1000}
	o.useRoot(runtime)
	o.flow.Server = server.DSN(pgtest.Admin)
	folder, err := filepath.Rel(runtime, o.flow.Folder.Dir())
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"manifest.json", "host.json"} {
		text, err := os.ReadFile(filepath.Join(backup, folder, name))
		if err == nil {
			err = os.WriteFile(filepath.Join(o.flow.Folder.Dir(), name), text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	fixture.SamePlace(t, runtime)
	o.execSQL("UPDATE loopx_control_plane.loopx_migrate_home SET place = loopx_control_plane.loopx_migrate_place()")
	return o
}

// leadsOut follows the first printed command that needs no action by a person, until the Goal takes
// writes. It fails unless that takes at most three commands that change something, apart from those
// that run a migration, and one store has every commit.
func (r *rig) leadsOut(committed []string) {
	r.Helper()
	var walked []string
	for {
		status, err := r.flow.Status(r.Context())
		if err != nil {
			r.Fatal(err)
		}
		walked = append(walked, "["+status.Position.Row().Name+"]")
		if status.Position.Live() {
			break
		}
		changes := slices.DeleteFunc(slices.Clone(walked), func(step string) bool {
			return strings.HasPrefix(step, "[") || slices.Contains([]string{"import", "compare", "promote"}, step)
		})
		free := slices.IndexFunc(status.Next, func(w cutover.Way) bool { return w.Need == "" })
		if free < 0 || len(changes) == 3 {
			r.Fatalf("no way out: %q, next %+v", walked, status.Next)
		}
		walked = append(walked, r.follow(status.Next[free].Do))
	}
	r.Logf("%q", walked)
	r.assertOnlyWritableStoreHas(committed)
}

// livesAlone detaches a clone of the machine whose original went on, and gives the clone its Goal back. The
// Goal in the server stays as it is.
func (r *rig) livesAlone() {
	r.Helper()
	status, err := r.flow.Status(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	alone := slices.IndexFunc(status.Next, func(w cutover.Way) bool { return w.Do.Detach })
	if alone < 0 {
		r.Fatalf("a clone is led to %+v", status.Next)
	}
	before := r.describeServer()
	r.follow(status.Next[alone].Do)
	r.follow(cutover.Request{Command: cutover.CommandAbort})
	r.appendCommits(authority.KindFile, "alone", 1)
	if after := r.describeServer(); after != before || !strings.Contains(before, "Open:true") {
		r.Errorf("the server had %s, and has %s", before, after)
	}
}

// follow runs a command, and what its refusals say to run instead.
func (r *rig) follow(request cutover.Request) (ended string) {
	r.Helper()
	for range 3 {
		answer, err := r.tryRun(request)
		if err == nil {
			return request.Command
		}
		if len(answer.Next) == 0 || answer.Next[0].Need != "" {
			r.Fatalf("%s: %v", request.Command, err)
		}
		request = answer.Next[0].Do
		for i := range request.Accept {
			request.Accept[i].Owner, request.Accept[i].Reason = "ops", "it was printed"
		}
	}
	r.Fatalf("a circle ends at %s", request.Command)
	return ""
}

// A manifest from before the comparison, restored alone after the promotion, is brought up to date
// from the stores, so that a rollback is possible again.
func TestRecordFromBeforeTheComparison(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	record := filepath.Join(r.flow.Folder.Dir(), "manifest.json")
	var older [][]byte
	to := cutover.Target{Kind: authority.KindSQLite}
	for _, command := range []string{cutover.CommandImport, cutover.CommandFreeze, cutover.CommandImport, cutover.CommandCompare, cutover.CommandPromote} {
		r.run(cutover.Request{Command: command, To: to})
		to = cutover.Target{}
		text, err := os.ReadFile(record)
		require.NoError(t, err)
		older = append(older, text)
	}
	r.appendCommits(authority.KindSQLite, "after", 2)
	for i, phase := range []manifest.Phase{manifest.PhasePlanned, manifest.PhaseFrozen, manifest.PhaseImported} {
		require.NoError(t, os.WriteFile(record, older[i], 0o600))
		if is := r.readManifest().Phase; is != phase {
			t.Fatalf("the record says %s, want %s", is, phase)
		}
		status, err := r.flow.Status(t.Context())
		require.NoError(t, err)
		r.follow(status.Next[0].Do)
		if m := r.readManifest(); m.Phase != manifest.PhasePromoted || len(m.Incidents) > 0 {
			t.Errorf("from %s the record says %s, %+v", phase, m.Phase, m.Incidents)
		}
	}
	r.requireManifestVerifies()
	if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != "2" {
		t.Errorf("exported %s transactions, want 2", got)
	}
	r.requireAuthority(authority.KindFile)
	r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")
}

// Without the old store there is nothing that such a record could be brought up to. It ends, and a new migration can begin.
func TestRecordFromBeforeTheComparisonAlone(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.run(cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindSQLite}})
	record := filepath.Join(r.flow.Folder.Dir(), "manifest.json")
	older, err := os.ReadFile(record)
	require.NoError(t, err)
	for _, command := range []string{cutover.CommandImport, cutover.CommandCompare, cutover.CommandPromote} {
		r.run(cutover.Request{Command: command})
	}
	r.appendCommits(authority.KindSQLite, "after", 2)
	require.NoError(t, errors.Join(os.WriteFile(record, older, 0o600), os.Remove(r.retiredJournalPath())))
	if phase := r.run(cutover.Request{Command: cutover.CommandResume}).Phase; phase != manifest.PhaseAborted {
		t.Errorf("resume says %s of a record that it closed", phase)
	}
	status, err := r.flow.Status(t.Context())
	require.NoError(t, err)
	if !status.Position.Live() || status.Next[0].Do.Command != cutover.CommandCutover {
		t.Errorf("%s leads to %+v", status.Position.Row().Name, status.Next)
	}
	r.follow(status.Next[0].Do)
	r.requireOperationsAfterFixture(authority.KindFile, []string{"after-0", "after-1"})
}

// An unknown or different server says nothing of the old store: the manifest stays, and a rollback
// remains possible.
func TestRecordFromBeforeTheComparisonWithoutItsServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.migrateToServer()
	server, record := r.flow.Server, filepath.Join(r.flow.Folder.Dir(), "manifest.json")
	r.run(cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindSQLite}})
	older, err := os.ReadFile(record)
	require.NoError(t, err)
	for _, command := range []string{cutover.CommandImport, cutover.CommandCompare, cutover.CommandPromote} {
		r.run(cutover.Request{Command: command})
	}
	host, err := r.flow.Folder.LoadHost()
	require.NoError(t, err)
	host.Postgres, r.flow.Server = "", ""
	require.NoError(t, errors.Join(os.WriteFile(record, older, 0o600), r.flow.Folder.SaveHost(host)))
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUsage, "server_required")
	r.installSchema(pgtest.New(t))
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindRefused, "store_identity_mismatch")
	r.flow.Server = server
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindPostgreSQL)
}
