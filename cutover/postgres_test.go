package cutover_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/follow"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

const tenant = "harbour"

// onServer gives the rig a database server of its own, installed, and the URL by which
// the operator reaches it.
func (r *rig) onServer() {
	r.Helper()
	r.install(pgtest.New(r.T))
}

// install makes a database the one that the rig's Goal can go to.
func (r *rig) install(db *pgtest.Database) {
	r.Helper()
	_, err := pgstore.Install(context.Background(), pgstore.Server{DSN: db.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
	if err != nil {
		r.Fatal(err)
	}
	r.flow.Server = db.DSN(pgtest.Admin)
}

func toServer(r *rig, command string) cutover.Request {
	request := cutover.Request{Command: command, To: cutover.Target{Kind: authority.KindPostgreSQL, Server: r.flow.Server, Tenant: tenant},
		Accept: []manifest.Accepted{{Hold: "needs_service_runtime", Record: tenant, Owner: "ops", Reason: "the service runtime is there"}}}
	if command == cutover.CommandCutover {
		request.Accept = append(request.Accept, unrehearsed()...)
	}
	return request
}

// unrehearsed accepts a promotion into a server without a rehearsal.
func unrehearsed() []manifest.Accepted {
	return []manifest.Accepted{{Hold: hold.RehearsalMissing, Record: "postgresql", Owner: "ops", Reason: "it is a test"}}
}

// verifiedOnServer advances the Goal until its candidate on the server can be promoted.
func (r *rig) verifiedOnServer() {
	r.Helper()
	r.do(toServer(r, cutover.CommandFreeze))
	r.do(cutover.Request{Command: cutover.CommandImport})
	r.do(cutover.Request{Command: cutover.CommandCompare})
}

// forwardToServer promotes the Goal from wherever it is to the server.
func (r *rig) forwardToServer() {
	r.Helper()
	r.verifiedOnServer()
	r.do(cutover.Request{Command: cutover.CommandPromote, Accept: unrehearsed()})
	r.authority(authority.KindPostgreSQL)
}

func TestFileToPostgreSQLAndBack(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := fixture.Scale(newRig, wholeRig)(t, "goal-file-v1")
	r.onServer()
	for round := range 2 {
		r.forwardToServer()
		r.receipts(authority.KindPostgreSQL, "goal-file-v1")
		r.commits(authority.KindPostgreSQL, fmt.Sprintf("pg%d", round), 20)
		if got := r.do(onlyRollback()).Facts["exported_transactions"]; got != "20" {
			t.Fatalf("exported %s", got)
		}
		r.authority(authority.KindFile)
		r.receipts(authority.KindFile, "goal-file-v1")
		head, err := r.open(authority.KindFile, side.AccessUntouched).Load(context.Background())
		if want := authority.Cursor(r.rows + 20*(round+1)); err != nil || head.Cursor != want {
			t.Fatalf("head %s, %v, want %s", head.Cursor, err, want)
		}
	}
}

// What an import of a live source left in the server is this migration's own candidate, and causes
// no hold.
func TestPreCopyToPostgreSQL_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.onServer()
	r.do(toServer(r, cutover.CommandImport))
	r.commits(authority.KindFile, "meanwhile", 3)
	request := toServer(r, cutover.CommandCutover)
	r.do(request)
	r.authority(authority.KindPostgreSQL)
	r.receipts(authority.KindPostgreSQL, "goal-file-v1")
	r.do(onlyRollback())
	r.authority(authority.KindFile)
}

// A row of a candidate in a server that was edited after the comparison is found before the Goal is
// frozen, and not after agents work there.
func TestEditedCandidateIsNotPromoted(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.onServer()
	request := toServer(r, cutover.CommandImport)
	request.Follow = true
	r.do(request)
	follower := follow.Follower{Flow: r.flow, Migration: r.manifest().MigrationID, Show: func(follow.Stand) {}, For: time.Nanosecond}
	_, err := follower.Run(t.Context())
	must(t, err)
	unasked, cancel := context.WithCancel(t.Context())
	cancel()
	m := r.manifest()
	if m.Following.Candidate = side.Changed(unasked, r.flow.Goal(), m); side.FollowedCandidate(unasked, r.flow.Goal(), m) != nil {
		t.Error("a copy that cannot be asked counts as unchanged")
	}
	const receipts = "loopx_control_plane.authority_receipts"
	r.inServer("ALTER TABLE "+receipts+" DISABLE TRIGGER USER", "UPDATE "+receipts+" SET receipt = '{}' WHERE cursor = 7",
		"ALTER TABLE "+receipts+" ENABLE ALWAYS TRIGGER loopx_migrate_gate", "ALTER TABLE "+receipts+" ENABLE ALWAYS TRIGGER loopx_migrate_gate_all")
	request = toServer(r, cutover.CommandCutover)
	r.refused(request, hold.KindConflict, "candidate_diverged")
	if r.manifest().Fence != nil {
		t.Error("the goal was frozen for it")
	}
	r.authority(authority.KindFile)
}

func TestSQLiteToPostgreSQLAndBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.onServer()
	r.forward()
	for round := range 2 {
		r.forwardToServer()
		r.commits(authority.KindPostgreSQL, fmt.Sprintf("pg%d", round), 5)
		r.do(onlyRollback())
		r.authority(authority.KindSQLite)
		r.receipts(authority.KindSQLite, "goal-file-v1")
		r.commits(authority.KindSQLite, fmt.Sprintf("lite%d", round), 5)
	}
}

func TestPostgreSQLToSQLiteAndBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v0")
	r.onServer()
	r.forwardToServer()
	for round := range 2 {
		r.commits(authority.KindPostgreSQL, fmt.Sprintf("pg%d", round), 5)
		r.forward()
		r.receipts(authority.KindSQLite, "goal-file-v0")
		r.commits(authority.KindSQLite, fmt.Sprintf("lite%d", round), 5)
		if got := r.do(onlyRollback()).Facts["exported_transactions"]; got != "5" {
			t.Fatalf("exported %s", got)
		}
		r.authority(authority.KindPostgreSQL)
		r.receipts(authority.KindPostgreSQL, "goal-file-v0")
	}
}

func TestAbortsAndUndosOnTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.onServer()
	r.verifiedOnServer()
	r.do(cutover.Request{Command: cutover.CommandAbort})
	r.authority(authority.KindFile)
	r.forwardToServer()
	r.commits(authority.KindPostgreSQL, "x", 2)
	r.dies(onlyRollback())
	if err := r.write(authority.KindPostgreSQL); !errors.Is(err, authority.ErrFailed) {
		t.Fatalf("a commit on the fenced target: %v", err)
	}
	r.do(cutover.Request{Command: cutover.CommandAbort})
	r.authority(authority.KindPostgreSQL)
	r.commits(authority.KindPostgreSQL, "y", 2)
	r.do(onlyRollback())
	r.authority(authority.KindFile)
}

func TestServerWithoutTenant(t *testing.T) {
	fixture.SkipIfShort(t)
	r := newRig(t, "goal-file-v1")
	r.onServer()
	request := toServer(r, cutover.CommandFreeze)
	request.To.Tenant = ""
	r.refused(request, hold.KindUsage, "tenant_required")
}

// A source that was published again stays the authority when the rollback is finished, also
// where the first try cannot get LoopX's locks: it has taken commits.
func TestSourceBackFromAServerStaysTheAuthority_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.onServer()
	r.forwardToServer()
	good := r.flow.Stores
	r.flow.Stores = unread{good, r.flow.Place.Journal(), side.AccessUntouched}
	r.refused(onlyRollback(), hold.KindInterrupted, "interrupted")
	r.flow.Stores = good
	r.commits(authority.KindFile, "since", 2)
	held, err := fence.Lock(context.Background(), r.flow.Place, fence.LockRequest{Wait: time.Second, Operation: "a writer of LoopX"})
	must(t, err)
	r.flow.LockWait = 1
	if _, err := r.try(cutover.Request{Command: cutover.CommandResume}); err != nil {
		t.Logf("resume beside a writer: %v", err)
	}
	must(t, held.Release())
	r.authority(authority.KindFile)
	r.flow.LockWait = 2 * time.Second
	if r.manifest().Intent != nil {
		r.do(cutover.Request{Command: cutover.CommandResume})
	}
	r.authority(authority.KindFile)
	if _, err := r.open(authority.KindFile, side.AccessUntouched).Receipt(context.Background(), "since-1"); err != nil {
		t.Errorf("receipt of the last commit: %v", err)
	}
}

func TestRollbackHoldsWhatPostgreSQLCannotStore(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.onServer()
	r.forwardToServer()
	r.forward()
	r.commits(authority.KindSQLite, `nul\u0000`, 1)
	request := onlyRollback()
	request.OperationID = "back"
	_, err := r.flow.Run(t.Context(), request)
	if err == nil || len(hold.AsRefusal(err).Holds) == 0 || hold.AsRefusal(err).Holds[0].Record != `nul\u0000-0` {
		t.Fatalf("the preview does not name the commit: %v", err)
	}
}
