package cutover_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
)

func TestOutcomeIsNotReplayedForAReplacedDatabase(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	firstCutover := r.previewRequest(cutoverTo(authority.KindSQLite), "first")
	r.requireOutcome(firstCutover, hold.KindDone, "done")
	rollback := r.previewRequest(rollbackRequest(), "back")
	r.requireOutcome(rollback, hold.KindDone, "done")
	r.requireOutcome(firstCutover, hold.KindDone, "replayed")

	r.run(cutoverTo(authority.KindSQLite))

	before := r.hashRoot()
	r.requireOutcome(firstCutover, hold.KindConflict, "operation_identity_mismatch")
	r.requireOutcome(rollback, hold.KindDone, "replayed")
	assert.Empty(t, before.Diff(r.hashRoot()), "a retry changed the runtime root")
}

func TestOutcomeIsNotReplayedForAReinstalledServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	db := pgtest.New(t)
	r.installSchema(db)
	var executed []cutover.Request
	for _, request := range []cutover.Request{
		requestToServer(r, cutover.CommandFreeze),
		{Command: cutover.CommandImport},
		{Command: cutover.CommandCompare},
		promoteWithoutRehearsal(),
	} {
		previewed := r.previewRequest(request, request.Command)
		r.requireOutcome(previewed, hold.KindDone, "done")
		r.requireOutcome(previewed, hold.KindDone, "replayed")
		executed = append(executed, previewed)
	}

	r.execSQL("DROP SCHEMA loopx_control_plane CASCADE")
	r.installSchema(db)

	before := r.hashRoot()
	for _, request := range executed {
		r.requireOutcome(request, hold.KindUnproved, "selected_store_mismatch")
	}
	assert.Empty(t, before.Diff(r.hashRoot()), "a retry changed the runtime root")
}

func TestPlanPinsTheHistoryOfADatabase(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	testPlanPinsHistory(t, cutoverTo(authority.KindFile), rollbackRequest())
}

func TestPlanPinsTheHistoryOfADatabase_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	importToFile := cutover.Request{Command: cutover.CommandImport, To: cutover.Target{Kind: authority.KindFile}}
	testPlanPinsHistory(t, importToFile, freezeToFile())
}

// A database's revision is its identity and a count, so it stays the same when a row is rewritten.
func testPlanPinsHistory(t *testing.T, requests ...cutover.Request) {
	for _, request := range requests {
		t.Run(request.Command, func(t *testing.T) {
			r := newTinyRig(t)
			r.migrateToSQLite()
			r.appendCommits(authority.KindSQLite, "later", 2)
			first := r.previewRequest(request, "first")
			second := r.previewRequest(request, "second")
			restoreDatabase := r.backUpFile(r.flow.Place.Database())

			r.damageRow(damagetest.Rewrite, r.storeRef(authority.KindSQLite), r.rows+1)
			r.requireOutcome(first, hold.KindConflict, "plan_changed")

			// A history that has only grown still matches the plan.
			restoreDatabase()
			r.appendCommits(authority.KindSQLite, "since", 1)
			r.requireOutcome(second, hold.KindDone, "done")
		})
	}
}

func TestResumedFreezeNoticesARewrittenDatabaseRow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "later", 2)
	r.killBehindFence(freezeToFile())

	r.damageRow(damagetest.Rewrite, r.storeRef(authority.KindSQLite), r.rows+1)

	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "history_rewritten")
}

func TestLostOutcomeIsNotRebuiltForAReplacedDatabase(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	firstCutover := r.previewRequest(cutoverTo(authority.KindSQLite), "first")
	r.requireOutcome(firstCutover, hold.KindDone, "done")
	r.run(rollbackRequest())
	r.run(cutoverTo(authority.KindSQLite))
	r.loseOutcome("first")

	r.requireOutcome(firstCutover, hold.KindConflict, "operation_identity_mismatch")
}
