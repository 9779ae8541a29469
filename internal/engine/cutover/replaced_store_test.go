package cutover_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func TestOutcomeIsNotReplayedForAReplacedDatabase(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	firstCutover := r.PreviewRequest(rig.CutoverTo(authority.KindSQLite), "first")
	r.RequireOutcome(firstCutover, failure.KindDone, "done")
	rollback := r.PreviewRequest(rig.RollbackRequest(), "back")
	r.RequireOutcome(rollback, failure.KindDone, "done")
	r.RequireOutcome(firstCutover, failure.KindDone, "replayed")

	r.Run(rig.CutoverTo(authority.KindSQLite))

	before := r.HashRoot()
	r.RequireOutcome(firstCutover, failure.KindConflict, "operation_identity_mismatch")
	r.RequireOutcome(rollback, failure.KindDone, "replayed")
	assert.Empty(t, before.Diff(r.HashRoot()), "a retry changed the runtime root")
}

func TestOutcomeIsNotReplayedForAReinstalledServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	db := pgtest.New(t)
	r.InstallSchema(db)
	var executed []request.Request
	for _, request := range []request.Request{
		rig.RequestToServer(r, request.CommandFreeze),
		{Command: request.CommandImport},
		{Command: request.CommandCompare},
		rig.PromoteWithoutRehearsal(),
	} {
		previewed := r.PreviewRequest(request, request.Command)
		r.RequireOutcome(previewed, failure.KindDone, "done")
		r.RequireOutcome(previewed, failure.KindDone, "replayed")
		executed = append(executed, previewed)
	}

	r.ExecSQL("DROP SCHEMA loopx_control_plane CASCADE")
	r.InstallSchema(db)

	before := r.HashRoot()
	for _, request := range executed {
		r.RequireOutcome(request, failure.KindUnproved, "selected_store_mismatch")
	}
	assert.Empty(t, before.Diff(r.HashRoot()), "a retry changed the runtime root")
}

func TestPlanPinsTheHistoryOfADatabase(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	testPlanPinsHistory(t, rig.CutoverTo(authority.KindFile), rig.RollbackRequest())
}

func TestPlanPinsTheHistoryOfADatabase_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	importToFile := request.Request{Command: request.CommandImport, To: request.Target{Kind: authority.KindFile}}
	testPlanPinsHistory(t, importToFile, rig.FreezeToFile())
}

// A database's revision is its identity and a count, so it stays the same when a row is rewritten.
func testPlanPinsHistory(t *testing.T, requests ...request.Request) {
	for _, request := range requests {
		t.Run(request.Command, func(t *testing.T) {
			r := rig.NewTiny(t)
			r.MigrateToSQLite()
			r.AppendCommits(authority.KindSQLite, "later", 2)
			first := r.PreviewRequest(request, "first")
			second := r.PreviewRequest(request, "second")
			restoreDatabase := r.BackUpFile(r.Flow.Place.Database())

			r.DamageRow(damagetest.Rewrite, r.StoreRef(authority.KindSQLite), r.Rows+1)
			r.RequireOutcome(first, failure.KindConflict, "plan_changed")

			// A history that has only grown still matches the plan.
			restoreDatabase()
			r.AppendCommits(authority.KindSQLite, "since", 1)
			r.RequireOutcome(second, failure.KindDone, "done")
		})
	}
}

func TestResumedFreezeNoticesARewrittenDatabaseRow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.MigrateToSQLite()
	r.AppendCommits(authority.KindSQLite, "later", 2)
	r.KillBehindFence(rig.FreezeToFile())

	r.DamageRow(damagetest.Rewrite, r.StoreRef(authority.KindSQLite), r.Rows+1)

	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnproved, "history_rewritten")
}

func TestLostOutcomeIsNotRebuiltForAReplacedDatabase(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	firstCutover := r.PreviewRequest(rig.CutoverTo(authority.KindSQLite), "first")
	r.RequireOutcome(firstCutover, failure.KindDone, "done")
	r.Run(rig.RollbackRequest())
	r.Run(rig.CutoverTo(authority.KindSQLite))
	r.LoseOutcome("first")

	r.RequireOutcome(firstCutover, failure.KindConflict, "operation_identity_mismatch")
}
