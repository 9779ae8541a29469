package cutover_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// The last journal must have the revisions that it would have had if the Goal had never moved.
func TestRoundTripsFromSQLiteToAJournalKeepEveryCommit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t, name)
			r.MigrateToSQLite()
			rounds := fixture.Scale(2, 3)

			for round := range rounds {
				r.AppendCommits(authority.KindSQLite, fmt.Sprintf("lite%d", round), 10)
				r.MigrateToJournal()
				r.RequireFixtureReceipts(authority.KindFile, name)
				r.RequireManifestVerifies()

				r.AppendCommits(authority.KindFile, fmt.Sprintf("file%d", round), 10)
				result := r.Run(rig.RollbackRequest())
				rig.AssertExportedCount(t, 10, result)
				r.RequireAuthority(authority.KindSQLite)
				r.RequireFixtureReceipts(authority.KindSQLite, name)
				r.RequireManifestVerifies()
			}

			r.MigrateToJournal()
			r.RequireFixtureRevisions(name)
			assert.EqualValues(t, r.Rows+20*rounds, r.ReadHead(authority.KindFile).Cursor, "wrong number of commits")

			// That journal can be a source again.
			r.MigrateToSQLite()
		})
	}
}

func TestRoundTripsFromPostgreSQLToAJournalKeepEveryCommit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	r.MigrateStepwiseTo(authority.KindPostgreSQL)

	for round := range 3 {
		r.AppendCommits(authority.KindPostgreSQL, fmt.Sprintf("pg%d", round), 5)
		r.MigrateToJournal()
		r.RequireFixtureReceipts(authority.KindFile, "goal-file-v1")

		r.AppendCommits(authority.KindFile, fmt.Sprintf("file%d", round), 5)
		result := r.Run(rig.RollbackRequest())
		rig.AssertExportedCount(t, 5, result)
		r.RequireAuthority(authority.KindPostgreSQL)
		r.RequireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v1")
		r.RequireManifestVerifies()
	}
}

func TestCutoverToAJournalCreatesAMissingFolderIdentity_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewAfterCutover(t, "goal-file-v1")
	require.NoError(t, os.Remove(r.Flow.Place.StoreIdentity()))

	result := r.Run(request.Request{Command: request.CommandCutover, To: request.Target{Kind: authority.KindFile}})

	r.RequireJournalSelected()
	recorded := string(r.ReadManifest().Target.Identity)
	assert.Equal(t, recorded, result.Facts["store_identity"], "the result and the manifest name different stores")

	// The identity outlasts a rollback, and must not obstruct the next migration.
	r.AppendCommits(authority.KindFile, "file", 3)
	r.Run(rig.RollbackRequest())
	r.RequireAuthority(authority.KindSQLite)
	r.MigrateToJournal()
}

// LoopX's own migration to SQLite leaves the journal behind, with the beginning of the same history.
func TestOlderJournalAtTheTargetsLocationIsPreserved_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	journal := r.Flow.Place.Journal()
	older := r.ReadText(journal)
	r.MigrateToSQLite()
	r.AppendCommits(authority.KindSQLite, "lite", 4)
	rig.WriteFile(t, journal, []byte(older))

	// An abort does not mistake it for the target.
	r.Run(rig.FreezeToFile())
	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireFileText(journal, older)

	// It stays out of the way after an aborted rollback.
	r.MigrateToJournal()
	r.AppendCommits(authority.KindFile, "file", 2)
	r.KillBehindFence(rig.RollbackRequest())
	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireJournalSelected()

	// A finished rollback puts it back.
	r.Run(rig.RollbackRequest())
	r.RequireAuthority(authority.KindSQLite)
	r.RequireFileText(journal, older)
	r.RequireManifestVerifies()

	// Once it has a commit of its own, it is no longer moved away.
	r.CommitIgnoringFence(journal)
	r.RequireRefusal(rig.FreezeToFile(), failure.KindRefused, "target_in_the_way")
}

func TestOlderDatabaseAtTheTargetsLocationIsPreserved_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewAfterCutover(t, "goal-file-v1")
	r.AppendCommits(authority.KindSQLite, "lite", 2)
	moveToJournalAsLoopXDoes(r)
	r.RequireJournalSelected()
	database := r.Flow.Place.Database()
	older := r.ReadText(database)
	r.AppendCommits(authority.KindFile, "file", 3)

	// An abort does not mistake it for the target.
	r.Run(rig.FreezeToSQLite())
	r.Run(request.Request{Command: request.CommandImport})
	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireFileText(database, older)

	// It stays out of the way after an aborted rollback.
	r.MigrateToSQLite()
	r.AppendCommits(authority.KindSQLite, "more", 2)
	r.KillBehindFence(rig.RollbackRequest())
	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireAuthority(authority.KindSQLite)

	// A finished rollback puts it back.
	result := r.Run(rig.RollbackRequest())
	rig.AssertExportedCount(t, 2, result)
	r.RequireAuthority(authority.KindFile)
	r.RequireFileText(database, older)
	r.RequireManifestVerifies()

	// Once it has a commit of its own, it is no longer moved away.
	r.AppendCommits(authority.KindSQLite, "stray", 1)
	r.RequireRefusal(rig.FreezeToSQLite(), failure.KindRefused, "target_in_the_way")
}

// moveToJournalAsLoopXDoes copies the database into a journal, selects the journal, and leaves the database behind.
func moveToJournalAsLoopXDoes(r *rig.Rig) {
	r.Helper()
	journal := r.Flow.Goal().Ref(authority.KindFile, driver.AccessWrite)
	journal.Identity = authority.Identity(r.ReadText(journal.IdentityFile))
	_, err := r.Flow.Goal().CopyInto(r.Context(), storeops.CopyRequest{From: r.StoreRef(authority.KindSQLite)}, journal)
	require.NoError(r.T, err)
	selection := fence.Selection{Provider: authority.KindFile, GoalID: rig.Goal, StoreIdentity: journal.Identity}
	require.NoError(r.T, fence.Select(r.Flow.Place, selection))
}

func TestJournalOutsideTheRuntimeRootServesOnlyAsACopy_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewAfterCutover(t, "goal-file-v1")
	const identity = "file:0123456789abcdef0123456789abcdef"
	folder := t.TempDir()
	rig.WriteFile(t, filepath.Join(folder, "store-identity"), []byte(identity))
	to := request.Target{Kind: authority.KindFile, Path: filepath.Join(folder, filepath.Base(r.Flow.Place.Journal()))}

	for round := range 2 {
		r.Run(request.Request{Command: request.CommandImport, To: to})
		r.Run(request.Request{Command: request.CommandCompare})

		target := r.ReadManifest().Target
		assert.EqualValues(t, identity, target.Identity, "the copy does not have its folder's identity")
		assert.NotZero(t, target.Cursor, "the copy is empty")
		assert.True(t, target.Elsewhere, "the copy is not recorded as outside the runtime root")

		r.AppendCommits(authority.KindSQLite, fmt.Sprintf("more%d", round), 1)
		r.Run(request.Request{Command: request.CommandAbort})
		require.NoError(t, os.Remove(to.Path), "the abort did not leave the copy in place")
	}

	freeze := request.Request{Command: request.CommandFreeze, To: to}
	r.RequireRefusal(freeze, failure.KindRefused, "target_not_promotable")
}
