package cutover_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// requireAdoptionRepairs fails unless status fails with that diagnosis and advises adopt, and adopt makes the Goal
// live with exactly these holds.
func requireAdoptionRepairs(r *rig.Rig, diagnosis string, holds ...string) {
	r.Helper()
	status := r.RunStatus()
	require.Equal(r.T, failure.KindUnproved, status.Position.Exit(), "wrong exit status for: %s", status.Position.Describe())
	require.Contains(r.T, status.Position.Describe(), diagnosis, "wrong diagnosis")
	var advised []string
	for _, step := range status.Next {
		advised = append(advised, step.Do.Command)
	}
	require.Contains(r.T, advised, request.CommandAdopt, "status does not advise adopt")

	accepted, err := r.TryRunAcceptingHolds(request.Request{Command: request.CommandAdopt})

	require.NoError(r.T, err, "adopt failed")
	require.Equal(r.T, holds, accepted, "adopt has the wrong holds")
	after := r.RunStatus().Position
	require.True(r.T, after.Live(), "the Goal is not live after adopt: %s", after.Describe())
}

// rewoundStoreCase is a local store that is restored from a backup, and so loses three commits that status saw.
type rewoundStoreCase struct {
	name       string
	kind       authority.Kind
	newCommits int // after the restore
	diagnosis  string
	refusal    string
	hold       string
}

var rewoundStoreCases = []rewoundStoreCase{
	{
		name:      "idle database",
		kind:      authority.KindSQLite,
		diagnosis: "at least 3 are missing, after cursor 5",
		refusal:   "commits_missing",
		hold:      "other_commits",
	},
	{
		name:       "journal with new commits",
		kind:       authority.KindFile,
		newCommits: 5,
		diagnosis:  "at least 1 is missing, up to cursor 8",
		refusal:    "commits_missing",
		hold:       "commits_missing",
	},
	{
		name:       "database with new commits",
		kind:       authority.KindSQLite,
		newCommits: 5,
		diagnosis:  "at cursor 8 is missing",
		refusal:    "selected_store_mismatch",
		hold:       "other_commits",
	},
	{
		name:      "idle journal",
		kind:      authority.KindFile,
		diagnosis: "at least 3 are missing, after cursor 5",
		refusal:   "commits_missing",
		hold:      "commits_missing",
	},
}

func (c rewoundStoreCase) run(t *testing.T) {
	r := rig.NewTiny(t)
	r.MigrateToSQLite()
	move := rig.RollbackRequest()
	if c.kind == authority.KindFile {
		r.Run(rig.RollbackRequest())
		move = rig.FreezeToSQLite()
	}
	r.AppendCommits(c.kind, "kept", 1)
	restore := r.BackUpFile(r.StoreRef(c.kind).Path)
	r.AppendCommits(c.kind, "lost", 3)
	r.RunStatus()

	restore()
	r.AppendCommits(c.kind, "since", c.newCommits)

	r.RequireRefusal(move, failure.KindUnproved, c.refusal)
	requireAdoptionRepairs(r, c.diagnosis, c.hold)
	r.Run(move)
}

func TestStoreWithMissingCommitsMovesOnlyAfterAdoption(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, c := range rewoundStoreCases[:2] {
		t.Run(c.name, c.run)
	}
}

func TestStoreWithMissingCommitsMovesOnlyAfterAdoption_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, c := range rewoundStoreCases[2:] {
		t.Run(c.name, c.run)
	}
}

func TestOldJournalRestoredAfterARollbackLosesNoCommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	restoreJournal := r.BackUpFile(r.Flow.Place.Journal())
	r.MigrateToSQLite()
	r.AppendCommits(authority.KindSQLite, "later", 3)
	r.Run(rig.RollbackRequest())
	restoreJournal()

	t.Run("a new migration is refused", func(t *testing.T) {
		r.In(t).RequireRefusal(rig.FreezeToSQLite(), failure.KindUnproved, "commits_missing")
	})

	t.Run("adopt does not ignore an unreadable database", func(t *testing.T) {
		r := r.In(t)
		require.NoError(t, fence.Select(r.Flow.Place, fence.Selection{
			Provider:      authority.KindFile,
			GoalID:        rig.Goal,
			StoreIdentity: r.ReadManifest().Source.Identity,
		}))
		rig.WriteFile(t, r.Flow.Place.Database(), []byte("a damaged database"))
		t.Cleanup(func() {
			assert.NoError(t, os.Remove(r.Flow.Place.Database()))
			assert.NoError(t, fence.Restore(r.Flow.Place, manifest.Selector{}))
		})

		refusal := r.RequireRefusal(request.Request{Command: request.CommandAdopt}, failure.KindRefused, "store_damaged")

		assert.Contains(t, refusal.Holds[0].Detail, "newer commits", "the hold does not name the risk")
	})

	t.Run("adopt returns to the quarantined target", func(t *testing.T) {
		r := r.In(t)

		requireAdoptionRepairs(r, "lacks commits", "record_outdated")

		r.RequireReceipt(authority.KindSQLite, "later-2")
		r.Run(rig.CutoverTo(authority.KindFile))
	})
}

func TestDamagedSeenFileBlocksRollbackUntilAdoption_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, migrate := range map[string]func(*rig.Rig){
		"SQLite": (*rig.Rig).MigrateToSQLite,
		"PostgreSQL": func(r *rig.Rig) {
			r.AddServer()
			r.CutoverToServer()
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.NewTiny(t)
			migrate(r)

			require.NoError(t, os.Truncate(r.MigrationFile("seen.json"), 20))

			r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "seen_unreadable")
			requireAdoptionRepairs(r, "seen.json", "seen_unreadable")
			r.Run(rig.RollbackRequest())
		})
	}
}

func TestMigrationFolderRestoredAfterARollbackLosesNoCommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)
	restoreManifest := r.BackUpFile(r.MigrationFile("manifest.json"))
	restoreCandidate := r.BackUpFile(r.StagedRef().Path)
	r.Run(request.Request{Command: request.CommandPromote})
	r.AppendCommits(authority.KindSQLite, "later", 1)
	r.Run(rig.RollbackRequest())

	restoreManifest()
	restoreCandidate()

	advice := r.RunStatus().Next[0]
	assert.Empty(t, advice.Need, "the recovery needs a person")
	r.Run(advice.Do)
	r.MigrateToSQLite()
	r.RequireReceipt(authority.KindSQLite, "later-0")
}

func TestRollbackWorksAfterAnAbortedMoveOutOfTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	r.CutoverToServer()
	r.Run(rig.FreezeToSQLite())
	r.Run(request.Request{Command: request.CommandAbort})

	r.Run(rig.RollbackRequest())

	r.RequireAuthority(authority.KindFile)
}

func TestRotatedIdentityDoesNotHideMissingCommits_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	db := pgtest.New(t)
	r.InstallSchema(db)
	r.CutoverToServer()
	r.Disconnect()
	dump, drop := db.Copy(t)
	t.Cleanup(drop)
	r.AppendCommits(authority.KindPostgreSQL, "lost", 2)
	r.RunStatus()

	r.LoseOriginal(db)
	r.Flow.Server = dump.DSN(pgtest.Admin)
	server := pgstore.Server{DSN: r.Flow.Server}
	err := pgstore.RotateIdentity(t.Context(), server, r.ReadManifest().Target.Identity, pgstore.NewIdentity())
	require.NoError(t, err)

	requireAdoptionRepairs(r, "identity", hold.IdentityRotated, "commits_missing")
	r.Run(rig.RollbackRequest())
}

// A host that saw the first migration finds the same commits under other seals.
func TestSecondMigrationIsNotMistakenForALoss_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	r.CutoverToServer()
	restoreSeenFile := r.BackUpFile(r.MigrationFile("seen.json"))
	r.Run(rig.RollbackRequest())
	r.CutoverToServer()
	restoreSeenFile()

	found := r.RunStatus().Position

	assert.True(t, found.Live(), "false alarm: %s", found.Describe())
}

func TestAdoptRecoversFromAFailoverToALaggingStandby_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	primary := pgtest.Own(t)
	busy := rig.NewTiny(t)
	rolledBack := rig.NewTiny(t)
	databases := map[*rig.Rig]*pgtest.Database{busy: primary.Database(t), rolledBack: primary.Database(t)}
	standby := primary.Standby(t)
	for r, db := range databases {
		r.InstallSchema(db)
		r.CutoverToServer()
	}
	standby.Promote(t) // it misses whatever the primary does from here on
	primary.WaitForNobody(t)

	t.Run("the standby missed commits", func(t *testing.T) {
		r := busy.In(t)
		r.AppendCommits(authority.KindPostgreSQL, "lost", 3)
		r.RunStatus()

		r.LoseOriginal(databases[busy])
		db := databases[busy].On(standby)
		r.Flow.Server = db.DSN(pgtest.Admin)
		r.AppendCommits(authority.KindPostgreSQL, "since", 5)

		r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "commits_missing")
		requireAdoptionRepairs(r, "at least 3 are missing, up to cursor 7", "commits_missing")
		reserved := db.Text(t, "SELECT count(*)::text FROM loopx_control_plane.loopx_migrate_lost")
		assert.Equal(t, "3", reserved, "the lost operations are not reserved")
		r.Run(rig.RollbackRequest())
	})

	t.Run("the standby missed a rollback", func(t *testing.T) {
		r := rolledBack.In(t)
		r.Run(rig.RollbackRequest())
		r.AppendCommits(authority.KindFile, "home", 1)

		r.LoseOriginal(databases[rolledBack])
		r.Flow.Server = databases[rolledBack].On(standby).DSN(pgtest.Admin)

		requireAdoptionRepairs(r, "restored", "record_outdated")
		r.RequireAuthority(authority.KindFile)
		r.AssertOnlyWritableStoreHas([]string{"home-0"})
		r.CutoverToServer()
	})
}
