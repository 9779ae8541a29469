package cutover_test

import (
	"database/sql"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const (
	addColumnSQL     = "ALTER TABLE commits ADD COLUMN note TEXT"
	unlogReceiptsSQL = "ALTER TABLE loopx_control_plane.authority_receipts SET UNLOGGED"
	addConstraintSQL = "ALTER TABLE loopx_control_plane.authority_commits ADD CONSTRAINT few CHECK (cursor < 1000)"
	addRuleSQL       = "CREATE RULE tell AS ON INSERT TO loopx_control_plane.authority_events DO ALSO NOTIFY audit"
)

func alterSQLiteCopy(r *rig.Rig, statements string) {
	r.Helper()
	ref, err := r.Flow.Goal().Endpoint(r.ReadManifest(), storeops.Target).CurrentRef(driver.AccessReadOnly)
	require.NoError(r.T, err)
	db, err := sql.Open("sqlite", ref.Path)
	require.NoError(r.T, err)
	_, err = db.ExecContext(r.Context(), statements)
	require.NoError(r.T, err)
	require.NoError(r.T, db.Close())
}

// assertRefusedInPreview fails unless the preview itself is refused for that reason.
func assertRefusedInPreview(r *rig.Rig, request request.Request, reason string) {
	r.Helper()
	request.OperationID = "preview"
	_, err := r.Flow.Run(r.Context(), request)
	assert.Equal(r.T, reason, failure.AsRefusal(err).Reason, "wrong result of the preview of %s: %v", request.Command, err)
}

func TestAlteredSQLiteCopyIsNotPromoted(t *testing.T) {
	t.Parallel()
	testAlteredSQLiteCopy(t, addColumnSQL)
}

func TestAlteredSQLiteCopyIsNotPromoted_Slow(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]string{
		"column in head":    "ALTER TABLE head ADD COLUMN note TEXT",
		"trigger":           "CREATE TRIGGER closed BEFORE INSERT ON COMMITS BEGIN SELECT RAISE(ABORT, 'no'); END",
		"unique index":      "create unique index once on checkpoints (length(projection_digest))",
		"future checkpoint": "INSERT INTO checkpoints SELECT 257, projection, projection_digest FROM checkpoints LIMIT 1",
	} {
		t.Run(name, func(t *testing.T) { testAlteredSQLiteCopy(t, change) })
	}
}

func testAlteredSQLiteCopy(t *testing.T, change string) {
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)

	alterSQLiteCopy(r, change)

	assertRefusedInPreview(r, request.Request{Command: request.CommandCompare}, "candidate_diverged")
	assertRefusedInPreview(r, request.Request{Command: request.CommandPromote}, "candidate_diverged")
	r.Run(request.Request{Command: request.CommandAbort})
	r.MigrateToSQLite()
}

func TestAlteredSQLiteCopyIsRefusedBeforeTheFreeze(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.Run(rig.RequestToSQLite(request.CommandImport))

	alterSQLiteCopy(r, addColumnSQL)

	assertRefusedInPreview(r, rig.RequestToSQLite(request.CommandFreeze), "candidate_diverged")
	assertRefusedInPreview(r, rig.RequestToSQLite(request.CommandCutover), "candidate_diverged")
}

func TestSQLiteCopyWithHarmlessObjectsIsPromoted(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)
	alterSQLiteCopy(r, `CREATE TABLE notes (id);
		CREATE UNIQUE INDEX once ON notes (id);
		CREATE INDEX by_state ON commits (state_digest);
		CREATE VIEW report AS SELECT cursor FROM commits`)

	r.Run(request.Request{Command: request.CommandPromote})

	r.AppendCommits(authority.KindSQLite, "later", 1)
}

func TestResumedPromotionNoticesAnAlteredCopy(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)
	r.KillAsSoonAs(r.HasBegun(request.CommandPromote), request.Request{Command: request.CommandPromote})

	alterSQLiteCopy(r, addColumnSQL)

	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnproved, "candidate_diverged")
	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireAuthority(authority.KindFile)
}

func TestPromoteAdvisesAbortForAnEditedCopy(t *testing.T) {
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	r.RunThroughCompare(authority.KindSQLite)
	alterSQLiteCopy(r, "UPDATE commits SET receipts = '[]' WHERE cursor = 5")

	result, err := r.TryRun(request.Request{Command: request.CommandPromote})

	require.ErrorContains(t, err, "store_not_as_bound", "promote missed the edit")
	assert.Contains(t, failure.AsRefusal(err).Remedy, "abort", "wrong remedy")
	require.NotEmpty(t, result.Next, "promote prints no command")
	assert.Equal(t, request.CommandAbort, result.Next[0].Do.Command, "promote prints the wrong command")
}

func TestServerAlteredAfterTheImportIsNotPromoted(t *testing.T) {
	t.Parallel()
	t.Run("unlogged table", func(t *testing.T) { testAlteredServer(t, unlogReceiptsSQL, "schema_differs") })
	t.Run("rule", func(t *testing.T) { testAlteredServer(t, addRuleSQL, "foreign_object") })
}

func TestServerAlteredAfterTheImportIsNotPromoted_Slow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ change, reason string }{
		"constraint": {change: addConstraintSQL, reason: "foreign_object"},
		"disabled triggers": {
			change: "ALTER TABLE loopx_control_plane.authority_events DISABLE TRIGGER USER",
			reason: "loopx_migrate_not_installed",
		},
	} {
		t.Run(name, func(t *testing.T) { testAlteredServer(t, c.change, c.reason) })
	}
}

func testAlteredServer(t *testing.T, change, reason string) {
	r := rig.NewTiny(t)
	r.AddServer()
	r.RunThroughCompareOnServer()

	r.ExecSQL(change)

	assertRefusedInPreview(r, rig.PromoteWithoutRehearsal(), reason)
	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireAuthority(authority.KindFile)
}

func TestUnloggedTableIsRefusedBeforeTheFreeze(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()

	r.ExecSQL(unlogReceiptsSQL)

	assertRefusedInPreview(r, rig.RequestToServer(r, request.CommandFreeze), "schema_differs")
	assertRefusedInPreview(r, rig.RequestToServer(r, request.CommandCutover), "schema_differs")
}

func TestForeignObjectsAcceptedAtTheFreezeDoNotBlockPromotion_Slow(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	r.ExecSQL(addRuleSQL, addConstraintSQL)
	freeze := rig.RequestToServer(r, request.CommandFreeze)
	freeze.Accept = append(freeze.Accept, manifest.Accepted{Hold: "foreign_object", Owner: "ops", Reason: "harmless"})

	r.Run(freeze)
	r.Run(request.Request{Command: request.CommandImport})
	r.Run(request.Request{Command: request.CommandCompare})
	r.Run(rig.PromoteWithoutRehearsal())

	r.RequireAuthority(authority.KindPostgreSQL)
}

func TestAlteredServerCanBeLeftAndRolledBackTo_Slow(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyOnServer(t)
	r.ExecSQL(unlogReceiptsSQL, addConstraintSQL)

	r.MigrateToSQLite()
	r.Run(rig.RollbackRequest())

	r.RequireAuthority(authority.KindPostgreSQL)
}

func TestCutoverNoticesATableAlteredDuringItsCopy(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	alterTable := sync.OnceFunc(func() { r.ExecSQL(unlogReceiptsSQL) })
	hasBegun := r.HasBegun(request.CommandCutover)
	r.Flow.Clock = func() time.Time {
		if hasBegun() {
			alterTable()
		}
		return time.Now()
	}

	r.RequireRefusal(rig.RequestToServer(r, request.CommandCutover), failure.KindRefused, "schema_differs")

	r.RequireAuthority(authority.KindFile)
}
