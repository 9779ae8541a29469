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
	addsColumn     = "ALTER TABLE commits ADD COLUMN note TEXT"
	unlogsReceipts = "ALTER TABLE loopx_control_plane.authority_receipts SET UNLOGGED"
	addsConstraint = "ALTER TABLE loopx_control_plane.authority_commits ADD CONSTRAINT few CHECK (cursor < 1000)"
	addsRule       = "CREATE RULE tell AS ON INSERT TO loopx_control_plane.authority_events DO ALSO NOTIFY audit"
)

func newRigWithComparedCopy(t *testing.T) *rig {
	r := newRig(t, "goal-file-v1")
	r.run(requestToSQLite(cutover.CommandFreeze))
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	return r
}

func (r *rig) alterSQLiteCopy(statements string) {
	r.Helper()
	ref, err := r.flow.Goal().Store(r.readManifest(), side.Target).Now(side.AccessUntouched)
	require.NoError(r, err)
	db, err := sql.Open("sqlite", ref.Path)
	require.NoError(r, err)
	_, err = db.Exec(statements)
	require.NoError(r, err)
	require.NoError(r, db.Close())
}

// previewReason returns the reason code with which a preview is refused, or "".
func (r *rig) previewReason(request cutover.Request) string {
	request.OperationID = "preview"
	if _, err := r.flow.Run(r.Context(), request); err != nil {
		return hold.AsRefusal(err).Reason
	}
	return ""
}

func TestAlteredSQLiteCopyIsNotPromoted(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]string{
		"column in commits": addsColumn,
		"column in head":    "ALTER TABLE head ADD COLUMN note TEXT",
		"trigger":           "CREATE TRIGGER closed BEFORE INSERT ON COMMITS BEGIN SELECT RAISE(ABORT, 'no'); END",
		"unique index":      "create unique index once on checkpoints (length(projection_digest))",
		"future checkpoint": "INSERT INTO checkpoints SELECT 257, projection, projection_digest FROM checkpoints LIMIT 1",
	} {
		t.Run(name, func(t *testing.T) {
			r := newRigWithComparedCopy(t)
			r.alterSQLiteCopy(change)
			for _, command := range []string{cutover.CommandCompare, cutover.CommandPromote} {
				assert.Equal(t, "candidate_diverged", r.previewReason(cutover.Request{Command: command}), command)
			}
			r.run(cutover.Request{Command: cutover.CommandAbort})
			r.migrateToSQLite()
		})
	}
}

func TestAlteredSQLiteCopyIsRefusedBeforeTheFreeze(t *testing.T) {
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.run(requestToSQLite(cutover.CommandImport))
	r.alterSQLiteCopy(addsColumn)
	for _, command := range []string{cutover.CommandFreeze, cutover.CommandCutover} {
		assert.Equal(t, "candidate_diverged", r.previewReason(requestToSQLite(command)), command)
	}
}

func TestSQLiteCopyWithHarmlessObjectsIsPromoted(t *testing.T) {
	t.Parallel()
	r := newRigWithComparedCopy(t)
	r.alterSQLiteCopy(`CREATE TABLE notes (id); CREATE UNIQUE INDEX once ON notes (id);
		CREATE INDEX by_state ON commits (state_digest); CREATE VIEW report AS SELECT cursor FROM commits`)
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.appendCommits(authority.KindSQLite, "later", 1)
}

func TestServerThatWasAlteredAfterTheImportIsNotPromoted(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ change, reason string }{
		"unlogged table":    {unlogsReceipts, "schema_differs"},
		"constraint":        {addsConstraint, "foreign_object"},
		"rule":              {addsRule, "foreign_object"},
		"disabled triggers": {"ALTER TABLE loopx_control_plane.authority_events DISABLE TRIGGER USER", "loopx_migrate_not_installed"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRemoteRig(t)
			r.runThroughCompareOnServer()
			r.db.Exec(t, test.change)
			assert.Equal(t, test.reason, r.previewReason(cutover.Request{Command: cutover.CommandPromote, Accept: acceptMissingRehearsal()}))
			r.run(cutover.Request{Command: cutover.CommandAbort})
			r.requireAuthority(authority.KindFile)
		})
	}
}

func TestUnloggedTableHoldsThePreview(t *testing.T) {
	t.Parallel()
	r := newRemoteRig(t)
	r.db.Exec(t, unlogsReceipts)
	for _, command := range []string{cutover.CommandFreeze, cutover.CommandCutover} {
		assert.Equal(t, "schema_differs", r.previewReason(requestToServer(r.rig, command)), command)
	}
}

func TestForeignObjectsThatTheFreezeAcceptedArePromoted(t *testing.T) {
	t.Parallel()
	r := newRemoteRig(t)
	r.db.Exec(t, addsRule, addsConstraint)
	freeze := requestToServer(r.rig, cutover.CommandFreeze)
	freeze.Accept = append(freeze.Accept, manifest.Accepted{Hold: "foreign_object", Owner: "ops", Reason: "harmless"})
	r.run(freeze)
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.run(cutover.Request{Command: cutover.CommandPromote, Accept: acceptMissingRehearsal()})
	r.requireAuthority(authority.KindPostgreSQL)
}

func TestAlteredServerCanBeLeftAndRolledBackTo(t *testing.T) {
	t.Parallel()
	r := newRemoteRig(t)
	r.migrateToServer()
	r.db.Exec(t, unlogsReceipts, addsConstraint)
	r.migrateToSQLite()
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindPostgreSQL)
}

// alterOnceBegun runs a statement when the next command has recorded its plan and then reads the clock.
func (r *remoteRig) alterOnceBegun(statement string) {
	alter := sync.OnceFunc(func() { r.db.Exec(r.T, statement) })
	r.flow.Clock = func() time.Time {
		if snapshot, err := r.flow.Folder.Load(); err == nil && snapshot.Manifest != nil && snapshot.Manifest.Intent != nil {
			alter()
		}
		return time.Now()
	}
}

func TestCutoverNoticesATableAlteredDuringItsCopy(t *testing.T) {
	t.Parallel()
	r := newRemoteRig(t)
	r.alterOnceBegun(unlogsReceipts)
	r.requireRefusal(requestToServer(r.rig, cutover.CommandCutover), hold.KindRefused, "schema_differs")
	r.requireAuthority(authority.KindFile)
}

func TestResumedPromotionNoticesAnAlteredCopy(t *testing.T) {
	t.Parallel()
	r := newRigWithComparedCopy(t)
	r.killAsSoonAs(func() bool { return r.readManifest().Intent != nil }, cutover.Request{Command: cutover.CommandPromote})
	r.alterSQLiteCopy(addsColumn)
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "candidate_diverged")
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindFile)
}

func TestPromoteAdvisesAbortForAnEditedCopy(t *testing.T) {
	t.Parallel()
	r := newRigWithComparedCopy(t)
	r.alterSQLiteCopy("UPDATE commits SET receipts = '[]' WHERE cursor = 5")

	result, err := r.tryRun(cutover.Request{Command: cutover.CommandPromote})

	require.ErrorContains(t, err, "store_not_as_bound")
	assert.Contains(t, hold.AsRefusal(err).Remedy, "abort")
	require.NotEmpty(t, result.Next)
	assert.Equal(t, cutover.CommandAbort, result.Next[0].Do.Command)
}
