package cutover_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// requireAdoptionRepairs fails unless status fails with that diagnosis and advises adopt, and adopt makes the Goal
// live with exactly these holds.
func (r *rig) requireAdoptionRepairs(diagnosis string, holds ...string) {
	r.Helper()
	status := r.runStatus()
	require.Equal(r.T, hold.KindUnproved, status.Position.Exit(), "wrong exit status for: %s", status.Position.Means())
	require.Contains(r.T, status.Position.Means(), diagnosis, "wrong diagnosis")
	var advised []string
	for _, step := range status.Next {
		advised = append(advised, step.Do.Command)
	}
	require.Contains(r.T, advised, cutover.CommandAdopt, "status does not advise adopt")

	accepted, err := r.tryRunAcceptingHolds(cutover.Request{Command: cutover.CommandAdopt})

	require.NoError(r.T, err, "adopt failed")
	require.Equal(r.T, holds, accepted, "adopt has the wrong holds")
	after := r.runStatus().Position
	require.True(r.T, after.Live(), "the Goal is not live after adopt: %s", after.Means())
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
	r := newTinyRig(t)
	r.migrateToSQLite()
	move := rollbackRequest()
	if c.kind == authority.KindFile {
		r.run(rollbackRequest())
		move = freezeToSQLite()
	}
	r.appendCommits(c.kind, "kept", 1)
	restore := r.backUpFile(r.storeRef(c.kind).Path)
	r.appendCommits(c.kind, "lost", 3)
	r.runStatus()

	restore()
	r.appendCommits(c.kind, "since", c.newCommits)

	r.requireRefusal(move, hold.KindUnproved, c.refusal)
	r.requireAdoptionRepairs(c.diagnosis, c.hold)
	r.run(move)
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
	r := newTinyRig(t)
	restoreJournal := r.backUpFile(r.flow.Place.Journal())
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "later", 3)
	r.run(rollbackRequest())
	restoreJournal()

	t.Run("a new migration is refused", func(t *testing.T) {
		r.in(t).requireRefusal(freezeToSQLite(), hold.KindUnproved, "commits_missing")
	})

	t.Run("adopt does not ignore an unreadable database", func(t *testing.T) {
		r := r.in(t)
		require.NoError(t, fence.Select(r.flow.Place, fence.Selection{
			Provider:      authority.KindFile,
			GoalID:        goal,
			StoreIdentity: r.readManifest().Source.Identity,
		}))
		writeFile(t, r.flow.Place.Database(), []byte("a damaged database"))
		t.Cleanup(func() {
			assert.NoError(t, os.Remove(r.flow.Place.Database()))
			assert.NoError(t, fence.Restore(r.flow.Place, manifest.Selector{}))
		})

		refusal := r.requireRefusal(cutover.Request{Command: cutover.CommandAdopt}, hold.KindRefused, "store_damaged")

		assert.Contains(t, refusal.Holds[0].Detail, "newer commits", "the hold does not name the risk")
	})

	t.Run("adopt returns to the quarantined target", func(t *testing.T) {
		r := r.in(t)

		r.requireAdoptionRepairs("lacks commits", "record_outdated")

		r.requireReceipt(authority.KindSQLite, "later-2")
		r.run(cutoverTo(authority.KindFile))
	})
}

func TestDamagedSeenFileBlocksRollbackUntilAdoption_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, migrate := range map[string]func(*rig){
		"SQLite": (*rig).migrateToSQLite,
		"PostgreSQL": func(r *rig) {
			r.addServer()
			r.cutoverToServer()
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTinyRig(t)
			migrate(r)

			require.NoError(t, os.Truncate(r.migrationFile("seen.json"), 20))

			r.requireRefusal(rollbackRequest(), hold.KindUnproved, "seen_unreadable")
			r.requireAdoptionRepairs("seen.json", "seen_unreadable")
			r.run(rollbackRequest())
		})
	}
}

func TestMigrationFolderRestoredAfterARollbackLosesNoCommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	restoreManifest := r.backUpFile(r.migrationFile("manifest.json"))
	restoreCandidate := r.backUpFile(r.stagedRef().Path)
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.appendCommits(authority.KindSQLite, "later", 1)
	r.run(rollbackRequest())

	restoreManifest()
	restoreCandidate()

	advice := r.runStatus().Next[0]
	assert.Empty(t, advice.Need, "the recovery needs a person")
	r.run(advice.Do)
	r.migrateToSQLite()
	r.requireReceipt(authority.KindSQLite, "later-0")
}

func TestRollbackWorksAfterAnAbortedMoveOutOfTheServer_Slow(t *testing.T) {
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

func TestRotatedIdentityDoesNotHideMissingCommits_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	db := pgtest.New(t)
	r.installSchema(db)
	r.cutoverToServer()
	r.disconnect()
	dump, drop := db.Copy(t)
	t.Cleanup(drop)
	r.appendCommits(authority.KindPostgreSQL, "lost", 2)
	r.runStatus()

	r.loseOriginal(db)
	r.flow.Server = dump.DSN(pgtest.Admin)
	server := pgstore.Server{DSN: r.flow.Server}
	err := pgstore.RotateIdentity(t.Context(), server, r.readManifest().Target.Identity, pgstore.NewIdentity())
	require.NoError(t, err)

	r.requireAdoptionRepairs("identity", hold.IdentityRotated, "commits_missing")
	r.run(rollbackRequest())
}

// A host that saw the first migration finds the same commits under other seals.
func TestSecondMigrationIsNotMistakenForALoss_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.cutoverToServer()
	restoreSeenFile := r.backUpFile(r.migrationFile("seen.json"))
	r.run(rollbackRequest())
	r.cutoverToServer()
	restoreSeenFile()

	found := r.runStatus().Position

	assert.True(t, found.Live(), "false alarm: %s", found.Means())
}

func TestAdoptRecoversFromAFailoverToALaggingStandby_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	primary := pgtest.Own(t)
	busy := newTinyRig(t)
	rolledBack := newTinyRig(t)
	databases := map[*rig]*pgtest.Database{busy: primary.Database(t), rolledBack: primary.Database(t)}
	standby := primary.Standby(t)
	for r, db := range databases {
		r.installSchema(db)
		r.cutoverToServer()
	}
	standby.Promote(t) // it misses whatever the primary does from here on
	primary.WaitForNobody(t)

	t.Run("the standby missed commits", func(t *testing.T) {
		r := busy.in(t)
		r.appendCommits(authority.KindPostgreSQL, "lost", 3)
		r.runStatus()

		r.loseOriginal(databases[busy])
		db := databases[busy].On(standby)
		r.flow.Server = db.DSN(pgtest.Admin)
		r.appendCommits(authority.KindPostgreSQL, "since", 5)

		r.requireRefusal(rollbackRequest(), hold.KindUnproved, "commits_missing")
		r.requireAdoptionRepairs("at least 3 are missing, up to cursor 7", "commits_missing")
		reserved := db.Text(t, "SELECT count(*)::text FROM loopx_control_plane.loopx_migrate_lost")
		assert.Equal(t, "3", reserved, "the lost operations are not reserved")
		r.run(rollbackRequest())
	})

	t.Run("the standby missed a rollback", func(t *testing.T) {
		r := rolledBack.in(t)
		r.run(rollbackRequest())
		r.appendCommits(authority.KindFile, "home", 1)

		r.loseOriginal(databases[rolledBack])
		r.flow.Server = databases[rolledBack].On(standby).DSN(pgtest.Admin)

		r.requireAdoptionRepairs("restored", "record_outdated")
		r.requireAuthority(authority.KindFile)
		r.assertOnlyWritableStoreHas([]string{"home-0"})
		r.cutoverToServer()
	})
}
