package cutover_test

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// printed returns the request that a preview prints.
func (r *rig) printed(request cutover.Request, operation string) cutover.Request {
	r.Helper()
	request.OperationID = operation
	preview, err := r.flow.Run(r.Context(), request)
	must(r.T, err)
	return preview.Next[0].Do
}

// answers executes a request and fails unless it ends with that reason, or with that status for a success.
func (r *rig) answers(request cutover.Request, kind hold.Kind, want string) {
	r.Helper()
	result, err := r.flow.Run(r.Context(), request)
	gotKind, got := hold.KindDone, result.Status
	if err != nil {
		gotKind, got = hold.AsRefusal(err).Kind, hold.AsRefusal(err).Reason
	}
	if gotKind != kind || got != want {
		r.Fatalf("%s: %d %s (%v), want %d %s", request.Command, gotKind, got, err, kind, want)
	}
}

func TestOutcomeEndsWithItsDatabaseFile(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	first := r.printed(cutoverTo(authority.KindSQLite), "first")
	r.answers(first, hold.KindDone, "done")
	back := r.printed(onlyRollback(), "back")
	r.answers(back, hold.KindDone, "done")
	r.answers(first, hold.KindDone, "replayed")

	r.do(cutoverTo(authority.KindSQLite))
	before := r.tree()
	r.answers(first, hold.KindConflict, "operation_identity_mismatch")
	r.answers(back, hold.KindDone, "replayed")
	if changed := before.Diff(r.tree()); len(changed) != 0 {
		t.Errorf("changed %v", changed)
	}
}

func TestOutcomeEndsWithItsServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.onServer()
	var lines []cutover.Request
	for _, request := range []cutover.Request{toServer(r, cutover.CommandFreeze), {Command: cutover.CommandImport},
		{Command: cutover.CommandCompare}, {Command: cutover.CommandPromote, Accept: unrehearsed()}} {
		line := r.printed(request, request.Command)
		r.answers(line, hold.KindDone, "done")
		r.answers(line, hold.KindDone, "replayed")
		lines = append(lines, line)
	}
	r.inServer("DROP SCHEMA loopx_control_plane CASCADE")
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: r.flow.Server}, pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
	must(t, err)
	before := r.tree()
	for _, line := range lines {
		r.answers(line, hold.KindUnproved, "selected_store_mismatch")
	}
	if changed := before.Diff(r.tree()); len(changed) != 0 {
		t.Errorf("changed %v", changed)
	}
}

// A database's revision is its identity and a count, so it is the same after a row was rewritten.
func TestPlanBindsTheHistoryOfADatabase(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, request := range []cutover.Request{cutoverTo(authority.KindFile), onlyRollback(),
		{Command: cutover.CommandImport, To: cutover.Target{Kind: authority.KindFile}},
		{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindFile}}} {
		t.Run(request.Command, func(t *testing.T) {
			r := tinyRig(t)
			r.forward()
			r.commits(authority.KindSQLite, "later", 2)
			stale, kept := r.printed(request, "stale"), r.printed(request, "kept")
			original := r.backUpFile(r.flow.Place.Database())
			r.spoil(damagetest.Rewrite, r.home(authority.KindSQLite), r.rows+1)
			r.answers(stale, hold.KindConflict, "plan_changed")
			original()
			r.commits(authority.KindSQLite, "since", 1)
			r.answers(kept, hold.KindDone, "done")
		})
	}
}

func TestResumedFreezeBindsTheHistoryOfADatabase(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.forward()
	r.commits(authority.KindSQLite, "later", 2)
	r.dies(cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindFile}})
	r.spoil(damagetest.Rewrite, r.home(authority.KindSQLite), r.rows+1)
	r.refused(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "history_rewritten")
}
