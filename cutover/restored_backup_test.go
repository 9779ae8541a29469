package cutover_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// forkWithRestoredManifest copies a runtime root and the database, and restores the manifest and host file of a
// backup into that root. Neither copy can tell that it is one.
func (r *rig) forkWithRestoredManifest(t *testing.T, db *pgtest.Database, root, backup string) *rig {
	t.Helper()
	r.disconnect()
	forkedDB, drop := db.Copy(t)
	t.Cleanup(drop)
	forkedRoot := filepath.Join(t.TempDir(), "runtime")
	require.NoError(t, os.CopyFS(forkedRoot, os.DirFS(root)))
	fork := &rig{T: t, ops: 1000}
	fork.useRoot(forkedRoot)
	fork.flow.Server = forkedDB.DSN(pgtest.Admin)

	folder, err := filepath.Rel(forkedRoot, fork.flow.Folder.Dir())
	require.NoError(t, err)
	for _, name := range []string{"manifest.json", "host.json"} {
		text := fork.readText(filepath.Join(backup, folder, name))
		writeFile(t, fork.migrationFile(name), []byte(text))
	}

	fixture.SamePlace(t, forkedRoot)
	fork.loseOriginal(db)
	fork.execSQL("UPDATE loopx_control_plane.loopx_migrate_home SET place = loopx_control_plane.loopx_migrate_place()")
	return fork
}

// recoverFromRestore runs the commands that status prints until the Goal is live. It allows three, not counting
// those that only continue a migration.
func (r *rig) recoverFromRestore() {
	r.Helper()
	migrationSteps := []string{cutover.CommandImport, cutover.CommandCompare, cutover.CommandPromote}
	repairs := 0
	for {
		status := r.peekAtStatus()
		if status.Position.Live() {
			return
		}
		require.Less(r.T, repairs, 3, "the Goal is still not live: %s", status.Position.Row().Name)

		command := r.runFollowingRefusals(r.requireUnattendedStep(status))
		r.Logf("%s: ran %s", status.Position.Row().Name, command)
		if !slices.Contains(migrationSteps, command) {
			repairs++
		}
	}
}

// runFollowingRefusals runs a command, or what its refusal prints instead. It returns the command that succeeded.
func (r *rig) runFollowingRefusals(request cutover.Request) string {
	r.Helper()
	for attempt := 1; ; attempt++ {
		result, err := r.tryRun(request)
		if err == nil {
			return request.Command
		}
		require.Less(r.T, attempt, 3, "the refusals go in a circle: %s: %v", request.Command, err)
		require.NotEmpty(r.T, result.Next, "%s prints no next step: %v", request.Command, err)
		require.Empty(r.T, result.Next[0].Need, "the step after %s needs a person: %v", request.Command, err)

		request = result.Next[0].Do
		for i := range request.Accept {
			request.Accept[i].Owner = "ops"
			request.Accept[i].Reason = "it was printed"
		}
	}
}

// A backup is taken at each stage of a migration and its rollback, and restored at later stages.
func TestGoalOnAServerRecoversFromARestoredBackup_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	db := pgtest.New(t)
	r.installSchema(db)
	var serverCommits, journalCommits []string
	backups := map[string]string{}
	backUp := func(stage string) {
		backups[stage] = filepath.Join(t.TempDir(), "backup")
		require.NoError(t, os.CopyFS(backups[stage], os.DirFS(r.flow.Place.Root())))
	}
	testRestores := func(now string, earlierStages []string) {
		for _, stage := range earlierStages {
			t.Run(stage+" manifest when "+now, func(t *testing.T) {
				restored := r.forkWithRestoredManifest(t, db, r.flow.Place.Root(), backups[stage])

				restored.recoverFromRestore()

				restored.assertOnlyWritableStoreHas(slices.Concat(serverCommits, journalCommits))
			})
			t.Run(stage+" root when "+now, func(t *testing.T) {
				restored := r.forkWithRestoredManifest(t, db, backups[stage], backups[stage])

				restored.recoverFromRestore()

				restored.assertOnlyWritableStoreHas(serverCommits) // the backup replaced the journal
			})
		}
	}

	r.run(requestToServer(r, cutover.CommandImport))
	backUp("planned")
	r.run(requestToServer(r, cutover.CommandFreeze))
	backUp("frozen")
	r.run(cutover.Request{Command: cutover.CommandImport})
	backUp("imported")

	r.run(cutover.Request{Command: cutover.CommandCompare})
	testRestores("verified", []string{"planned"})
	backUp("verified")

	r.run(promoteWithoutRehearsal())
	r.appendCommits(authority.KindPostgreSQL, "live", 2)
	serverCommits = []string{"live-0", "live-1"}
	testRestores("promoted", []string{"planned", "frozen", "verified"})
	t.Run("a clone can detach instead", func(t *testing.T) {
		clone := r.forkWithRestoredManifest(t, db, backups["verified"], backups["verified"])
		clone.requireDetachLeavesServerOpen()
	})
	backUp("promoted")

	r.killBehindFence(rollbackRequest())
	testRestores("fenced", []string{"planned", "imported", "promoted"})
	backUp("fenced")

	r.run(cutover.Request{Command: cutover.CommandResume})
	r.appendCommits(authority.KindFile, "home", 1)
	journalCommits = []string{"home-0"}
	testRestores("rolled back", []string{"planned", "verified", "promoted", "fenced"})
}

// requireDetachLeavesServerOpen fails unless status offers to detach this root, which can then return to its
// journal without changing the server.
func (r *rig) requireDetachLeavesServerOpen() {
	r.Helper()
	steps := r.peekAtStatus().Next
	detach := slices.IndexFunc(steps, func(step cutover.Way) bool { return step.Do.Detach })
	require.NotEqual(r.T, -1, detach, "status does not offer to detach: %s", formatNextSteps(steps))
	before := r.describeServer()
	require.Contains(r.T, before, "Open:true", "the server was not open at the start")

	r.runFollowingRefusals(steps[detach].Do)
	r.runFollowingRefusals(cutover.Request{Command: cutover.CommandAbort})
	r.appendCommits(authority.KindFile, "alone", 1)

	require.Equal(r.T, before, r.describeServer(), "the clone changed the server")
}

func TestOutdatedManifestIsUpdatedFromTheStores(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	path := r.migrationFile("manifest.json")
	restoreManifest := map[manifest.Phase]func(){}
	r.run(requestToSQLite(cutover.CommandImport))
	restoreManifest[manifest.PhasePlanned] = r.backUpFile(path)
	r.run(cutover.Request{Command: cutover.CommandFreeze})
	restoreManifest[manifest.PhaseFrozen] = r.backUpFile(path)
	r.run(cutover.Request{Command: cutover.CommandImport})
	restoreManifest[manifest.PhaseImported] = r.backUpFile(path)
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.appendCommits(authority.KindSQLite, "after", 2)

	for _, phase := range []manifest.Phase{manifest.PhasePlanned, manifest.PhaseFrozen, manifest.PhaseImported} {
		t.Run(string(phase), func(t *testing.T) {
			r := r.in(t)
			restoreManifest[phase]()
			require.Equal(t, phase, r.readManifest().Phase, "the backup is from another phase")

			r.runFollowingRefusals(r.peekAtStatus().Next[0].Do)

			updated := r.readManifest()
			assert.Equal(t, manifest.PhasePromoted, updated.Phase, "the manifest is still outdated")
			assert.Empty(t, updated.Incidents, "an incident was recorded")
		})
	}

	r.requireManifestVerifies()
	result := r.run(rollbackRequest())
	assertExportedCount(t, 2, result)
	r.requireAuthority(authority.KindFile)
	r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")
}

// migrateWithManifestBackup migrates to SQLite, and returns a function that restores the manifest of the freeze.
func (r *rig) migrateWithManifestBackup() (restoreManifest func()) {
	r.Helper()
	r.run(freezeToSQLite())
	restoreManifest = r.backUpFile(r.migrationFile("manifest.json"))
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.run(cutover.Request{Command: cutover.CommandPromote})
	return restoreManifest
}

func TestOutdatedManifestIsClosedIfTheSourceIsGone(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	restoreManifest := r.migrateWithManifestBackup()
	r.appendCommits(authority.KindSQLite, "after", 2)
	restoreManifest()
	require.NoError(t, os.Remove(r.retiredJournalPath()))

	result := r.run(cutover.Request{Command: cutover.CommandResume})

	assert.Equal(t, manifest.PhaseAborted, result.Phase, "resume did not close the migration")
	status := r.peekAtStatus()
	assert.True(t, status.Position.Live(), "the Goal is not live: %s", status.Position.Row().Name)
	require.Equal(t, cutover.CommandCutover, status.Next[0].Do.Command, "status offers no new migration")
	r.runFollowingRefusals(status.Next[0].Do)
	r.requireOperationsAfterFixture(authority.KindFile, []string{"after-0", "after-1"})
}

// An unknown or different server does not prove that the source is gone, so a rollback must remain possible.
func TestOutdatedManifestIsKeptUntilItsServerIsGiven_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigOnServer(t)
	server := r.flow.Server
	restoreManifest := r.migrateWithManifestBackup()
	restoreManifest()
	host, err := r.flow.Folder.LoadHost()
	require.NoError(t, err)
	host.Postgres = ""
	require.NoError(t, r.flow.Folder.SaveHost(host))
	resume := cutover.Request{Command: cutover.CommandResume}

	r.flow.Server = ""
	r.requireRefusal(resume, hold.KindUsage, "server_required")

	r.addServer()
	r.requireRefusal(resume, hold.KindRefused, "store_identity_mismatch")

	r.flow.Server = server
	r.run(resume)
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindPostgreSQL)
}
