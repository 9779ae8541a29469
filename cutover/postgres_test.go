package cutover_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/follow"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

func TestFileToPostgreSQLAndBack(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := fixture.Scale(newRig, newFullRig)(t, "goal-file-v1")
	r.addServer()
	for round := range 2 {
		r.migrateToServer()
		r.requireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v1")
		r.appendCommits(authority.KindPostgreSQL, fmt.Sprintf("pg%d", round), 20)
		if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != "20" {
			t.Fatalf("exported %s", got)
		}
		r.requireAuthority(authority.KindFile)
		r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")
		head, err := r.openStore(authority.KindFile, side.AccessUntouched).Load(context.Background())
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
	r.addServer()
	r.run(requestToServer(r, cutover.CommandImport))
	r.appendCommits(authority.KindFile, "meanwhile", 3)
	request := requestToServer(r, cutover.CommandCutover)
	r.run(request)
	r.requireAuthority(authority.KindPostgreSQL)
	r.requireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v1")
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
}

// A row of a candidate in a server that was edited after the comparison is found before the Goal is
// frozen, and not after agents work there.
func TestEditedCandidateIsNotPromoted(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	request := requestToServer(r, cutover.CommandImport)
	request.Follow = true
	r.run(request)
	follower := follow.Follower{Flow: r.flow, Migration: r.readManifest().MigrationID, Show: func(follow.Stand) {}, For: time.Nanosecond}
	_, err := follower.Run(t.Context())
	require.NoError(t, err)
	unasked, cancel := context.WithCancel(t.Context())
	cancel()
	m := r.readManifest()
	if m.Following.Candidate = side.Changed(unasked, r.flow.Goal(), m); side.FollowedCandidate(unasked, r.flow.Goal(), m) != nil {
		t.Error("a copy that cannot be asked counts as unchanged")
	}
	const receipts = "loopx_control_plane.authority_receipts"
	r.execSQL("ALTER TABLE "+receipts+" DISABLE TRIGGER USER", "UPDATE "+receipts+" SET receipt = '{}' WHERE cursor = 7",
		"ALTER TABLE "+receipts+" ENABLE ALWAYS TRIGGER loopx_migrate_gate", "ALTER TABLE "+receipts+" ENABLE ALWAYS TRIGGER loopx_migrate_gate_all")
	request = requestToServer(r, cutover.CommandCutover)
	r.requireRefusal(request, hold.KindConflict, "candidate_diverged")
	if r.readManifest().Fence != nil {
		t.Error("the goal was frozen for it")
	}
	r.requireAuthority(authority.KindFile)
}

func TestSQLiteToPostgreSQLAndBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.migrateToSQLite()
	for round := range 2 {
		r.migrateToServer()
		r.appendCommits(authority.KindPostgreSQL, fmt.Sprintf("pg%d", round), 5)
		r.run(rollbackRequest())
		r.requireAuthority(authority.KindSQLite)
		r.requireFixtureReceipts(authority.KindSQLite, "goal-file-v1")
		r.appendCommits(authority.KindSQLite, fmt.Sprintf("lite%d", round), 5)
	}
}

func TestPostgreSQLToSQLiteAndBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v0")
	r.addServer()
	r.migrateToServer()
	for round := range 2 {
		r.appendCommits(authority.KindPostgreSQL, fmt.Sprintf("pg%d", round), 5)
		r.migrateToSQLite()
		r.requireFixtureReceipts(authority.KindSQLite, "goal-file-v0")
		r.appendCommits(authority.KindSQLite, fmt.Sprintf("lite%d", round), 5)
		if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != "5" {
			t.Fatalf("exported %s", got)
		}
		r.requireAuthority(authority.KindPostgreSQL)
		r.requireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v0")
	}
}

func TestAbortsAndUndosOnTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.runThroughCompareOnServer()
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindFile)
	r.migrateToServer()
	r.appendCommits(authority.KindPostgreSQL, "x", 2)
	r.killBehindFence(rollbackRequest())
	if err := r.tryCommit(authority.KindPostgreSQL); !errors.Is(err, authority.ErrFailed) {
		t.Fatalf("a commit on the fenced target: %v", err)
	}
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindPostgreSQL)
	r.appendCommits(authority.KindPostgreSQL, "y", 2)
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
}

func TestServerWithoutTenant(t *testing.T) {
	fixture.SkipIfShort(t)
	r := newRig(t, "goal-file-v1")
	r.addServer()
	request := requestToServer(r, cutover.CommandFreeze)
	request.To.Tenant = ""
	r.requireRefusal(request, hold.KindUsage, "tenant_required")
}

// A source that was published again stays the authority when the rollback is finished, also
// where the first try cannot get LoopX's locks: it has taken commits.
func TestSourceBackFromAServerStaysTheAuthority_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.migrateToServer()
	good := r.flow.Stores
	r.flow.Stores = unopenableStores{good, r.flow.Place.Journal(), side.AccessUntouched}
	r.requireRefusal(rollbackRequest(), hold.KindInterrupted, "interrupted")
	r.flow.Stores = good
	r.appendCommits(authority.KindFile, "since", 2)
	held, err := fence.Lock(context.Background(), r.flow.Place, fence.LockRequest{Wait: time.Second, Operation: "a writer of LoopX"})
	require.NoError(t, err)
	r.flow.LockWait = 1
	if _, err := r.tryRun(cutover.Request{Command: cutover.CommandResume}); err != nil {
		t.Logf("resume beside a writer: %v", err)
	}
	require.NoError(t, held.Release())
	r.requireAuthority(authority.KindFile)
	r.flow.LockWait = 2 * time.Second
	if r.readManifest().Intent != nil {
		r.run(cutover.Request{Command: cutover.CommandResume})
	}
	r.requireAuthority(authority.KindFile)
	if _, err := r.openStore(authority.KindFile, side.AccessUntouched).Receipt(context.Background(), "since-1"); err != nil {
		t.Errorf("receipt of the last commit: %v", err)
	}
}

func TestRollbackHoldsWhatPostgreSQLCannotStore(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.migrateToServer()
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, `nul\u0000`, 1)
	request := rollbackRequest()
	request.OperationID = "back"
	_, err := r.flow.Run(t.Context(), request)
	if err == nil || len(hold.AsRefusal(err).Holds) == 0 || hold.AsRefusal(err).Holds[0].Record != `nul\u0000-0` {
		t.Fatalf("the preview does not name the commit: %v", err)
	}
}
