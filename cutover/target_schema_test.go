package cutover_test

import (
	"database/sql"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

const (
	addColumnSQL     = "ALTER TABLE commits ADD COLUMN note TEXT"
	unlogReceiptsSQL = "ALTER TABLE loopx_control_plane.authority_receipts SET UNLOGGED"
	addConstraintSQL = "ALTER TABLE loopx_control_plane.authority_commits ADD CONSTRAINT few CHECK (cursor < 1000)"
	addRuleSQL       = "CREATE RULE tell AS ON INSERT TO loopx_control_plane.authority_events DO ALSO NOTIFY audit"
)

func (r *rig) alterSQLiteCopy(statements string) {
	r.Helper()
	ref, err := r.flow.Goal().Store(r.readManifest(), side.Target).Now(side.AccessUntouched)
	require.NoError(r.T, err)
	db, err := sql.Open("sqlite", ref.Path)
	require.NoError(r.T, err)
	_, err = db.ExecContext(r.Context(), statements)
	require.NoError(r.T, err)
	require.NoError(r.T, db.Close())
}

// assertRefusedInPreview fails unless the preview itself is refused for that reason.
func (r *rig) assertRefusedInPreview(request cutover.Request, reason string) {
	r.Helper()
	request.OperationID = "preview"
	_, err := r.flow.Run(r.Context(), request)
	assert.Equal(r.T, reason, hold.AsRefusal(err).Reason, "wrong result of the preview of %s: %v", request.Command, err)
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
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)

	r.alterSQLiteCopy(change)

	r.assertRefusedInPreview(cutover.Request{Command: cutover.CommandCompare}, "candidate_diverged")
	r.assertRefusedInPreview(cutover.Request{Command: cutover.CommandPromote}, "candidate_diverged")
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.migrateToSQLite()
}

func TestAlteredSQLiteCopyIsRefusedBeforeTheFreeze(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.run(requestToSQLite(cutover.CommandImport))

	r.alterSQLiteCopy(addColumnSQL)

	r.assertRefusedInPreview(requestToSQLite(cutover.CommandFreeze), "candidate_diverged")
	r.assertRefusedInPreview(requestToSQLite(cutover.CommandCutover), "candidate_diverged")
}

func TestSQLiteCopyWithHarmlessObjectsIsPromoted(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	r.alterSQLiteCopy(`CREATE TABLE notes (id);
		CREATE UNIQUE INDEX once ON notes (id);
		CREATE INDEX by_state ON commits (state_digest);
		CREATE VIEW report AS SELECT cursor FROM commits`)

	r.run(cutover.Request{Command: cutover.CommandPromote})

	r.appendCommits(authority.KindSQLite, "later", 1)
}

func TestResumedPromotionNoticesAnAlteredCopy(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	r.killAsSoonAs(r.hasBegun(cutover.CommandPromote), cutover.Request{Command: cutover.CommandPromote})

	r.alterSQLiteCopy(addColumnSQL)

	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "candidate_diverged")
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindFile)
}

func TestPromoteAdvisesAbortForAnEditedCopy(t *testing.T) {
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.runThroughCompare(authority.KindSQLite)
	r.alterSQLiteCopy("UPDATE commits SET receipts = '[]' WHERE cursor = 5")

	result, err := r.tryRun(cutover.Request{Command: cutover.CommandPromote})

	require.ErrorContains(t, err, "store_not_as_bound", "promote missed the edit")
	assert.Contains(t, hold.AsRefusal(err).Remedy, "abort", "wrong remedy")
	require.NotEmpty(t, result.Next, "promote prints no command")
	assert.Equal(t, cutover.CommandAbort, result.Next[0].Do.Command, "promote prints the wrong command")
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
	r := newTinyRig(t)
	r.addServer()
	r.runThroughCompareOnServer()

	r.execSQL(change)

	r.assertRefusedInPreview(promoteWithoutRehearsal(), reason)
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindFile)
}

func TestUnloggedTableIsRefusedBeforeTheFreeze(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()

	r.execSQL(unlogReceiptsSQL)

	r.assertRefusedInPreview(requestToServer(r, cutover.CommandFreeze), "schema_differs")
	r.assertRefusedInPreview(requestToServer(r, cutover.CommandCutover), "schema_differs")
}

func TestForeignObjectsAcceptedAtTheFreezeDoNotBlockPromotion_Slow(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.execSQL(addRuleSQL, addConstraintSQL)
	freeze := requestToServer(r, cutover.CommandFreeze)
	freeze.Accept = append(freeze.Accept, manifest.Accepted{Hold: "foreign_object", Owner: "ops", Reason: "harmless"})

	r.run(freeze)
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.run(promoteWithoutRehearsal())

	r.requireAuthority(authority.KindPostgreSQL)
}

func TestAlteredServerCanBeLeftAndRolledBackTo_Slow(t *testing.T) {
	t.Parallel()
	r := newTinyRigOnServer(t)
	r.execSQL(unlogReceiptsSQL, addConstraintSQL)

	r.migrateToSQLite()
	r.run(rollbackRequest())

	r.requireAuthority(authority.KindPostgreSQL)
}

func TestCutoverNoticesATableAlteredDuringItsCopy(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	alterTable := sync.OnceFunc(func() { r.execSQL(unlogReceiptsSQL) })
	hasBegun := r.hasBegun(cutover.CommandCutover)
	r.flow.Clock = func() time.Time {
		if hasBegun() {
			alterTable()
		}
		return time.Now()
	}

	r.requireRefusal(requestToServer(r, cutover.CommandCutover), hold.KindRefused, "schema_differs")

	r.requireAuthority(authority.KindFile)
}
