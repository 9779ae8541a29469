package cutover_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

func TestOutcomeEndsWithItsDatabaseFile(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	first := r.previewRequest(cutoverTo(authority.KindSQLite), "first")
	r.requireOutcome(first, hold.KindDone, "done")
	back := r.previewRequest(rollbackRequest(), "back")
	r.requireOutcome(back, hold.KindDone, "done")
	r.requireOutcome(first, hold.KindDone, "replayed")

	r.run(cutoverTo(authority.KindSQLite))
	before := r.hashRoot()
	r.requireOutcome(first, hold.KindConflict, "operation_identity_mismatch")
	r.requireOutcome(back, hold.KindDone, "replayed")
	if changed := before.Diff(r.hashRoot()); len(changed) != 0 {
		t.Errorf("changed %v", changed)
	}
}

func TestOutcomeEndsWithItsServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	var lines []cutover.Request
	for _, request := range []cutover.Request{requestToServer(r, cutover.CommandFreeze), {Command: cutover.CommandImport},
		{Command: cutover.CommandCompare}, {Command: cutover.CommandPromote, Accept: acceptMissingRehearsal()}} {
		line := r.previewRequest(request, request.Command)
		r.requireOutcome(line, hold.KindDone, "done")
		r.requireOutcome(line, hold.KindDone, "replayed")
		lines = append(lines, line)
	}
	r.execSQL("DROP SCHEMA loopx_control_plane CASCADE")
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: r.flow.Server}, pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
	require.NoError(t, err)
	before := r.hashRoot()
	for _, line := range lines {
		r.requireOutcome(line, hold.KindUnproved, "selected_store_mismatch")
	}
	if changed := before.Diff(r.hashRoot()); len(changed) != 0 {
		t.Errorf("changed %v", changed)
	}
}

// A database's revision is its identity and a count, so it is the same after a row was rewritten.
func TestPlanBindsTheHistoryOfADatabase(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, request := range []cutover.Request{cutoverTo(authority.KindFile), rollbackRequest(),
		{Command: cutover.CommandImport, To: cutover.Target{Kind: authority.KindFile}},
		{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindFile}}} {
		t.Run(request.Command, func(t *testing.T) {
			r := newTinyRig(t)
			r.migrateToSQLite()
			r.appendCommits(authority.KindSQLite, "later", 2)
			stale, kept := r.previewRequest(request, "stale"), r.previewRequest(request, "kept")
			original := r.backUpFile(r.flow.Place.Database())
			r.damageRow(damagetest.Rewrite, r.storeRef(authority.KindSQLite), r.rows+1)
			r.requireOutcome(stale, hold.KindConflict, "plan_changed")
			original()
			r.appendCommits(authority.KindSQLite, "since", 1)
			r.requireOutcome(kept, hold.KindDone, "done")
		})
	}
}

func TestResumedFreezeBindsTheHistoryOfADatabase(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "later", 2)
	r.killBehindFence(cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindFile}})
	r.damageRow(damagetest.Rewrite, r.storeRef(authority.KindSQLite), r.rows+1)
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "history_rewritten")
}
