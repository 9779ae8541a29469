package cutover_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// forkWithRestoredManifest copies a runtime root and the database, and restores the manifest and host file of a
// backup into that root. Neither copy can tell that it is one.
func forkWithRestoredManifest(r *rig.Rig, t *testing.T, db *pgtest.Database, root, backup string) *rig.Rig {
	t.Helper()
	r.Disconnect()
	forkedDB, drop := db.Copy(t)
	t.Cleanup(drop)
	forkedRoot := filepath.Join(t.TempDir(), "runtime")
	require.NoError(t, os.CopyFS(forkedRoot, os.DirFS(root)))
	fork := &rig.Rig{T: t, Ops: 1000}
	fork.UseRoot(forkedRoot)
	fork.Flow.Server = forkedDB.DSN(pgtest.Admin)

	folder, err := filepath.Rel(forkedRoot, fork.Flow.Folder.Dir())
	require.NoError(t, err)
	for _, name := range []string{"manifest.json", "host.json"} {
		text := fork.ReadText(filepath.Join(backup, folder, name))
		rig.WriteFile(t, fork.MigrationFile(name), []byte(text))
	}

	fixture.SamePlace(t, forkedRoot)
	fork.LoseOriginal(db)
	fork.ExecSQL("UPDATE loopx_control_plane.loopx_migrate_home SET place = loopx_control_plane.loopx_migrate_place()")
	return fork
}

// recoverFromRestore runs the commands that status prints until the Goal is live. It allows three, not counting
// those that only continue a migration.
func recoverFromRestore(r *rig.Rig) {
	r.Helper()
	migrationSteps := []string{request.CommandImport, request.CommandCompare, request.CommandPromote}
	repairs := 0
	for {
		status := r.PeekAtStatus()
		if status.Position.Live() {
			return
		}
		require.Less(r.T, repairs, 3, "the Goal is still not live: %s", status.Position.Row().Name)

		command := runFollowingRefusals(r, r.RequireUnattendedStep(status))
		r.Logf("%s: ran %s", status.Position.Row().Name, command)
		if !slices.Contains(migrationSteps, command) {
			repairs++
		}
	}
}

// runFollowingRefusals runs a command, or what its refusal prints instead. It returns the command that succeeded.
func runFollowingRefusals(r *rig.Rig, request request.Request) string {
	r.Helper()
	for attempt := 1; ; attempt++ {
		result, err := r.TryRun(request)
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
	r := rig.New(t, "goal-file-v1")
	db := pgtest.New(t)
	r.InstallSchema(db)
	var serverCommits, journalCommits []string
	backups := map[string]string{}
	backUp := func(stage string) {
		backups[stage] = filepath.Join(t.TempDir(), "backup")
		require.NoError(t, os.CopyFS(backups[stage], os.DirFS(r.Flow.Place.Root())))
	}
	testRestores := func(now string, earlierStages []string) {
		for _, stage := range earlierStages {
			t.Run(stage+" manifest when "+now, func(t *testing.T) {
				restored := forkWithRestoredManifest(r, t, db, r.Flow.Place.Root(), backups[stage])

				recoverFromRestore(restored)

				restored.AssertOnlyWritableStoreHas(slices.Concat(serverCommits, journalCommits))
			})
			t.Run(stage+" root when "+now, func(t *testing.T) {
				restored := forkWithRestoredManifest(r, t, db, backups[stage], backups[stage])

				recoverFromRestore(restored)

				restored.AssertOnlyWritableStoreHas(serverCommits) // the backup replaced the journal
			})
		}
	}

	r.Run(rig.RequestToServer(r, request.CommandImport))
	backUp("planned")
	r.Run(rig.RequestToServer(r, request.CommandFreeze))
	backUp("frozen")
	r.Run(request.Request{Command: request.CommandImport})
	backUp("imported")

	r.Run(request.Request{Command: request.CommandCompare})
	testRestores("verified", []string{"planned"})
	backUp("verified")

	r.Run(rig.PromoteWithoutRehearsal())
	r.AppendCommits(authority.KindPostgreSQL, "live", 2)
	serverCommits = []string{"live-0", "live-1"}
	testRestores("promoted", []string{"planned", "frozen", "verified"})
	t.Run("a clone can detach instead", func(t *testing.T) {
		clone := forkWithRestoredManifest(r, t, db, backups["verified"], backups["verified"])
		requireDetachLeavesServerOpen(clone)
	})
	backUp("promoted")

	r.KillBehindFence(rig.RollbackRequest())
	testRestores("fenced", []string{"planned", "imported", "promoted"})
	backUp("fenced")

	r.Run(request.Request{Command: request.CommandResume})
	r.AppendCommits(authority.KindFile, "home", 1)
	journalCommits = []string{"home-0"}
	testRestores("rolled back", []string{"planned", "verified", "promoted", "fenced"})
}

// requireDetachLeavesServerOpen fails unless status offers to detach this root, which can then return to its
// journal without changing the server.
func requireDetachLeavesServerOpen(r *rig.Rig) {
	r.Helper()
	steps := r.PeekAtStatus().Next
	detach := slices.IndexFunc(steps, func(step states.NextStep) bool { return step.Do.Detach })
	require.NotEqual(r.T, -1, detach, "status does not offer to detach: %s", rig.FormatNextSteps(steps))
	before := r.DescribeServer()
	require.Contains(r.T, before, "Open:true", "the server was not open at the start")

	runFollowingRefusals(r, steps[detach].Do)
	runFollowingRefusals(r, request.Request{Command: request.CommandAbort})
	r.AppendCommits(authority.KindFile, "alone", 1)

	require.Equal(r.T, before, r.DescribeServer(), "the clone changed the server")
}

func TestOutdatedManifestIsUpdatedFromTheStores(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	path := r.MigrationFile("manifest.json")
	restoreManifest := map[manifest.Phase]func(){}
	r.Run(rig.RequestToSQLite(request.CommandImport))
	restoreManifest[manifest.PhasePlanned] = r.BackUpFile(path)
	r.Run(request.Request{Command: request.CommandFreeze})
	restoreManifest[manifest.PhaseFrozen] = r.BackUpFile(path)
	r.Run(request.Request{Command: request.CommandImport})
	restoreManifest[manifest.PhaseImported] = r.BackUpFile(path)
	r.Run(request.Request{Command: request.CommandCompare})
	r.Run(request.Request{Command: request.CommandPromote})
	r.AppendCommits(authority.KindSQLite, "after", 2)

	for _, phase := range []manifest.Phase{manifest.PhasePlanned, manifest.PhaseFrozen, manifest.PhaseImported} {
		t.Run(string(phase), func(t *testing.T) {
			r := r.In(t)
			restoreManifest[phase]()
			require.Equal(t, phase, r.ReadManifest().Phase, "the backup is from another phase")

			runFollowingRefusals(r, r.PeekAtStatus().Next[0].Do)

			updated := r.ReadManifest()
			assert.Equal(t, manifest.PhasePromoted, updated.Phase, "the manifest is still outdated")
			assert.Empty(t, updated.Incidents, "an incident was recorded")
		})
	}

	r.RequireManifestVerifies()
	result := r.Run(rig.RollbackRequest())
	rig.AssertExportedCount(t, 2, result)
	r.RequireAuthority(authority.KindFile)
	r.RequireFixtureReceipts(authority.KindFile, "goal-file-v1")
}

// migrateWithManifestBackup migrates to SQLite, and returns a function that restores the manifest of the freeze.
func migrateWithManifestBackup(r *rig.Rig) (restoreManifest func()) {
	r.Helper()
	r.Run(rig.FreezeToSQLite())
	restoreManifest = r.BackUpFile(r.MigrationFile("manifest.json"))
	r.Run(request.Request{Command: request.CommandImport})
	r.Run(request.Request{Command: request.CommandCompare})
	r.Run(request.Request{Command: request.CommandPromote})
	return restoreManifest
}

func TestOutdatedManifestIsClosedIfTheSourceIsGone(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	restoreManifest := migrateWithManifestBackup(r)
	r.AppendCommits(authority.KindSQLite, "after", 2)
	restoreManifest()
	require.NoError(t, os.Remove(r.RetiredJournalPath()))

	result := r.Run(request.Request{Command: request.CommandResume})

	assert.Equal(t, manifest.PhaseAborted, result.Phase, "resume did not close the migration")
	status := r.PeekAtStatus()
	assert.True(t, status.Position.Live(), "the Goal is not live: %s", status.Position.Row().Name)
	require.Equal(t, request.CommandCutover, status.Next[0].Do.Command, "status offers no new migration")
	runFollowingRefusals(r, status.Next[0].Do)
	r.RequireOperationsAfterFixture(authority.KindFile, []string{"after-0", "after-1"})
}

// An unknown or different server does not prove that the source is gone, so a rollback must remain possible.
func TestOutdatedManifestIsKeptUntilItsServerIsGiven_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyOnServer(t)
	server := r.Flow.Server
	restoreManifest := migrateWithManifestBackup(r)
	restoreManifest()
	host, err := r.Flow.Folder.LoadHost()
	require.NoError(t, err)
	host.Postgres = ""
	require.NoError(t, r.Flow.Folder.SaveHost(host))
	resume := request.Request{Command: request.CommandResume}

	r.Flow.Server = ""
	r.RequireRefusal(resume, failure.KindUsage, "server_required")

	r.AddServer()
	r.RequireRefusal(resume, failure.KindRefused, "store_identity_mismatch")

	r.Flow.Server = server
	r.Run(resume)
	r.Run(rig.RollbackRequest())
	r.RequireAuthority(authority.KindPostgreSQL)
}
