package migrate_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func auditStore(t *testing.T, goal *migrate.Goal, name string) authority.Lineage {
	t.Helper()
	store, err := goal.OpenStore(t.Context(), name)
	require.NoError(t, err)
	defer store.Close()
	lineage, err := store.Audit(t.Context(), nil, nil)
	require.NoError(t, err)
	require.NotZero(t, lineage.Transactions)
	return lineage
}

// repeatHead commits the present state again.
func repeatHead(t *testing.T, store authority.History) error {
	t.Helper()
	head, err := store.Load(t.Context())
	require.NoError(t, err)
	_, err = store.Commit(t.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: "again",
		Events: []byte("[]"), Receipts: []byte("[]"), Projection: head.Projection})
	return err
}

func requireRefusesCommits(t *testing.T, goal *migrate.Goal, name string) {
	t.Helper()
	before := auditStore(t, goal, name)
	store, err := goal.OpenStore(t.Context(), name)
	require.NoError(t, err)
	defer store.Close()

	require.Error(t, repeatHead(t, store), name)

	assert.Equal(t, before.End.Cursor, auditStore(t, goal, name).End.Cursor)
}

func TestOpenedStoresHaveTheHistoryAndTakeNoCommit(t *testing.T) {
	t.Parallel()
	goal := open(t)
	before := auditStore(t, goal, "journal")
	requireRefusesCommits(t, goal, "journal")

	apply(t, goal, toSQLite)

	assert.Equal(t, before.Logical, auditStore(t, goal, "sqlite").Logical)
	requireRefusesCommits(t, goal, "sqlite")
	for _, name := range []string{"postgres", "markdown", "sqllite"} {
		_, err := goal.OpenStore(t.Context(), name)
		refused(t, err, "store_url_invalid")
	}
}

func TestStoreInPostgreSQLIsFoundByItsName_Slow(t *testing.T) {
	goal := open(t)
	before := auditStore(t, goal, "journal")
	move := toSQLite
	move.To = migrate.Target{Kind: migrate.PostgreSQL, Server: newInstalledDatabase(t), Tenant: "acme"}
	move.Accept = []migrate.Acceptance{
		{Hold: "needs_service_runtime", Reason: "a test"}, {Hold: "rehearsal_missing", Reason: "a test"}}
	apply(t, goal, move)

	assert.Equal(t, before.Logical, auditStore(t, goal, "postgres").Logical)
	assert.Equal(t, before.Logical, auditStore(t, goal, move.To.Server).Logical)
	requireRefusesCommits(t, goal, "postgres")
}

func TestCandidateIsRefusedWhereOnlyAMigrationMayWrite(t *testing.T) {
	t.Parallel()
	goal, elsewhere := open(t), t.TempDir()
	root := goal.Found.RuntimeRoot
	link, taken := filepath.Join(elsewhere, "link"), filepath.Join(elsewhere, "taken.db")
	require.NoError(t, os.Symlink(filepath.Join(root, "authority"), link))
	require.NoError(t, os.WriteFile(taken, nil, 0o600))
	before := fixture.TreeHash(t, root)

	for url, want := range map[string]string{
		"sqlite":   "target_not_standalone",
		"sqlite:":  "target_not_standalone",
		"journal":  "target_not_standalone",
		"postgres": "pair_not_supported",
		"markdown": "store_url_invalid",

		"sqlite:" + root + "/authority/sqlite-v0/": "target_not_standalone",
		"sqlite:" + link + "/sqlite-v0/":           "target_not_standalone",
		"journal:" + link + "/file-v0/other.json":  "target_not_standalone",
		"postgres:///loopx?host=" + elsewhere:      "pair_not_supported",
		"sqlite:" + taken:                          "place_taken",
	} {
		t.Run(url, func(t *testing.T) {
			_, err := goal.CreateCandidate(t.Context(), url)
			refused(t, err, want)
		})
	}
	fixture.Unchanged(t, root, before)
}

func TestHistoryIsCopiedAndExportedOnlyByAPreviewedRequest(t *testing.T) {
	t.Parallel()
	goal, dir := open(t), t.TempDir()
	want := auditStore(t, goal, "journal").Logical
	database, archive := filepath.Join(dir, "copy.db"), filepath.Join(dir, "history.jsonl")

	preview, err := goal.CopyAlone(t.Context(), migrate.Request{}, "journal", "sqlite:"+database)
	require.NoError(t, err)
	assert.NoFileExists(t, database)
	_, err = goal.CopyAlone(t.Context(), preview.Next[0].Do, "journal", "sqlite:"+database)
	require.NoError(t, err)
	assert.Equal(t, want, auditStore(t, goal, "sqlite:"+database).Logical)

	preview, err = goal.ExportArchive(t.Context(), migrate.Request{}, "journal", archive)
	require.NoError(t, err)
	assert.NoFileExists(t, archive)
	_, err = goal.ExportArchive(t.Context(), preview.Next[0].Do, "journal", archive)
	require.NoError(t, err)
	seal, err := export.VerifyFile(t.Context(), archive)
	require.NoError(t, err)
	assert.Equal(t, want, seal.Lineage.Logical)
}

// loseACommit lets this host see a new commit in SQLite, and then puts the earlier file back.
func loseACommit(t *testing.T, goal *migrate.Goal) {
	t.Helper()
	ref := goal.Flow.Goal().Ref(migrate.SQLite, driver.AccessWrite)
	earlier, err := os.ReadFile(ref.Path)
	require.NoError(t, err)
	store, err := goal.Flow.Stores.Open(t.Context(), ref)
	require.NoError(t, err)
	require.NoError(t, repeatHead(t, store))
	require.NoError(t, store.Close())
	_, err = goal.Status(t.Context())
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(ref.Path, earlier, 0o600))
}

func TestAdoptAllContinuesAnOlderStoreOnlyUnderItsHolds(t *testing.T) {
	t.Parallel()
	goal := open(t)
	goals := []*migrate.Goal{goal}
	apply(t, goal, toSQLite)
	_, err := migrate.AdoptAll(t.Context(), goals, migrate.Request{})
	refused(t, err, "nothing_to_adopt")
	_, err = migrate.AdoptAll(t.Context(), append(goals, goal), migrate.Request{})
	refused(t, err, "usage")
	loseACommit(t, goal)

	held, err := migrate.AdoptAll(t.Context(), goals, migrate.Request{})
	refused(t, err, "other_commits")
	require.NotNil(t, held)
	var request migrate.Request
	for _, h := range held.Holds {
		request.Accept = append(request.Accept, migrate.Acceptance{Hold: h.Code, Record: h.Record, Reason: "it is gone"})
	}
	preview, err := migrate.AdoptAll(t.Context(), goals, request)
	require.NoError(t, err)
	done, err := migrate.AdoptAll(t.Context(), goals, *preview.Next)

	require.NoError(t, err)
	assert.Equal(t, 1, done.Adopted)
	status, err := goal.Status(t.Context())
	require.NoError(t, err)
	assert.Equal(t, "yes", status.Health.Answer)
}
