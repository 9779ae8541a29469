package cutover_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// The last journal must have the revisions that it would have had if the Goal had never moved.
func TestRoundTripsFromSQLiteToAJournalKeepEveryCommit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, name)
			r.migrateToSQLite()
			rounds := fixture.Scale(2, 3)

			for round := range rounds {
				r.appendCommits(authority.KindSQLite, fmt.Sprintf("lite%d", round), 10)
				r.migrateToJournal()
				r.requireFixtureReceipts(authority.KindFile, name)
				r.requireManifestVerifies()

				r.appendCommits(authority.KindFile, fmt.Sprintf("file%d", round), 10)
				result := r.run(rollbackRequest())
				assertExportedCount(t, 10, result)
				r.requireAuthority(authority.KindSQLite)
				r.requireFixtureReceipts(authority.KindSQLite, name)
				r.requireManifestVerifies()
			}

			r.migrateToJournal()
			r.requireFixtureRevisions(name)
			assert.EqualValues(t, r.rows+20*rounds, r.readHead(authority.KindFile).Cursor, "wrong number of commits")

			// That journal can be a source again.
			r.migrateToSQLite()
		})
	}
}

func TestRoundTripsFromPostgreSQLToAJournalKeepEveryCommit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateStepwiseTo(authority.KindPostgreSQL)

	for round := range 3 {
		r.appendCommits(authority.KindPostgreSQL, fmt.Sprintf("pg%d", round), 5)
		r.migrateToJournal()
		r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")

		r.appendCommits(authority.KindFile, fmt.Sprintf("file%d", round), 5)
		result := r.run(rollbackRequest())
		assertExportedCount(t, 5, result)
		r.requireAuthority(authority.KindPostgreSQL)
		r.requireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v1")
		r.requireManifestVerifies()
	}
}

func TestCutoverToAJournalCreatesAMissingFolderIdentity_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigAfterCutover(t, "goal-file-v1")
	require.NoError(t, os.Remove(r.flow.Place.StoreIdentity()))

	result := r.run(cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindFile}})

	r.requireJournalSelected()
	recorded := string(r.readManifest().Target.Identity)
	assert.Equal(t, recorded, result.Facts["store_identity"], "the result and the manifest name different stores")

	// The identity outlasts a rollback, and must not obstruct the next migration.
	r.appendCommits(authority.KindFile, "file", 3)
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindSQLite)
	r.migrateToJournal()
}

// LoopX's own migration to SQLite leaves the journal behind, with the beginning of the same history.
func TestOlderJournalAtTheTargetsLocationIsPreserved_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	journal := r.flow.Place.Journal()
	older := r.readText(journal)
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "lite", 4)
	writeFile(t, journal, []byte(older))

	// An abort does not mistake it for the target.
	r.run(freezeToFile())
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireFileText(journal, older)

	// It stays out of the way after an aborted rollback.
	r.migrateToJournal()
	r.appendCommits(authority.KindFile, "file", 2)
	r.killBehindFence(rollbackRequest())
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireJournalSelected()

	// A finished rollback puts it back.
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindSQLite)
	r.requireFileText(journal, older)
	r.requireManifestVerifies()

	// Once it has a commit of its own, it is no longer moved away.
	r.commitIgnoringFence(journal)
	r.requireRefusal(freezeToFile(), hold.KindRefused, "target_in_the_way")
}

func TestOlderDatabaseAtTheTargetsLocationIsPreserved_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigAfterCutover(t, "goal-file-v1")
	r.appendCommits(authority.KindSQLite, "lite", 2)
	r.moveToJournalAsLoopXDoes()
	r.requireJournalSelected()
	database := r.flow.Place.Database()
	older := r.readText(database)
	r.appendCommits(authority.KindFile, "file", 3)

	// An abort does not mistake it for the target.
	r.run(freezeToSQLite())
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireFileText(database, older)

	// It stays out of the way after an aborted rollback.
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "more", 2)
	r.killBehindFence(rollbackRequest())
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindSQLite)

	// A finished rollback puts it back.
	result := r.run(rollbackRequest())
	assertExportedCount(t, 2, result)
	r.requireAuthority(authority.KindFile)
	r.requireFileText(database, older)
	r.requireManifestVerifies()

	// Once it has a commit of its own, it is no longer moved away.
	r.appendCommits(authority.KindSQLite, "stray", 1)
	r.requireRefusal(freezeToSQLite(), hold.KindRefused, "target_in_the_way")
}

// moveToJournalAsLoopXDoes copies the database into a journal, selects the journal, and leaves the database behind.
func (r *rig) moveToJournalAsLoopXDoes() {
	r.Helper()
	journal := r.flow.Goal().Ref(authority.KindFile, side.AccessWrite)
	journal.Identity = authority.Identity(r.readText(journal.IdentityFile))
	_, err := r.flow.Goal().CopyInto(r.Context(), side.Rows{From: r.storeRef(authority.KindSQLite)}, journal)
	require.NoError(r.T, err)
	selection := fence.Selection{Provider: authority.KindFile, GoalID: goal, StoreIdentity: journal.Identity}
	require.NoError(r.T, fence.Select(r.flow.Place, selection))
}

func TestJournalOutsideTheRuntimeRootServesOnlyAsACopy_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigAfterCutover(t, "goal-file-v1")
	const identity = "file:0123456789abcdef0123456789abcdef"
	folder := t.TempDir()
	writeFile(t, filepath.Join(folder, "store-identity"), []byte(identity))
	to := cutover.Target{Kind: authority.KindFile, Path: filepath.Join(folder, filepath.Base(r.flow.Place.Journal()))}

	for round := range 2 {
		r.run(cutover.Request{Command: cutover.CommandImport, To: to})
		r.run(cutover.Request{Command: cutover.CommandCompare})

		target := r.readManifest().Target
		assert.EqualValues(t, identity, target.Identity, "the copy does not have its folder's identity")
		assert.NotZero(t, target.Cursor, "the copy is empty")
		assert.True(t, target.Elsewhere, "the copy is not recorded as outside the runtime root")

		r.appendCommits(authority.KindSQLite, fmt.Sprintf("more%d", round), 1)
		r.run(cutover.Request{Command: cutover.CommandAbort})
		require.NoError(t, os.Remove(to.Path), "the abort did not leave the copy in place")
	}

	freeze := cutover.Request{Command: cutover.CommandFreeze, To: to}
	r.requireRefusal(freeze, hold.KindRefused, "target_not_promotable")
}
