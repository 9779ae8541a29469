package cutover_test

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// An interrupted freeze refuses to resume if the journal has lost commits meanwhile: the history no
// longer contains the commit that the plan pinned.
func TestResumedFreezeKeepsThePlansPlace(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	restore := r.backUpFile(r.flow.Place.Journal())
	r.appendCommits(authority.KindFile, "later", 2)
	r.killBehindFence(freezeToSQLite())
	restore()
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "history_rewritten")
}

// Abort lifts no fence if the source has lost the pinned history.
func TestAbortProvesTheSource(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	restore := r.backUpFile(r.flow.Place.Journal())
	r.appendCommits(authority.KindFile, "later", 2)
	whole := r.backUpFile(r.flow.Place.Journal())
	r.run(freezeToSQLite())
	restore()
	r.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindUnproved, "store_not_as_bound")
	if v := fence.ReadSelector(r.flow.Place); v.State != fence.SelectorFrozen {
		t.Fatalf("the selector is %s", v.State)
	}
	whole()
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireAuthority(authority.KindFile)
}

// A candidate that was edited after the comparison is not published.
func TestEditedCandidateIsNotPublished(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	r.run(freezeToSQLite())
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	staged := filepath.Join(r.flow.Folder.Staging(r.readManifest().MigrationID), filepath.Base(r.flow.Place.Database()))
	db, err := sql.Open("sqlite", staged)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := db.Exec("update commits set receipts='[]' where cursor=5; pragma wal_checkpoint(truncate)"); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	r.requireRefusal(cutover.Request{Command: cutover.CommandPromote}, hold.KindUnproved, "store_not_as_bound")
	if v := fence.ReadSelector(r.flow.Place); v.State != fence.SelectorFrozen {
		t.Fatalf("the selector is %s", v.State)
	}
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindFile)
}

// The id of one command does not answer for another.
func TestOperationIDOfAnotherCommand(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	r.run(freezeToSQLite()) // op-1
	outcomes, err := filepath.Glob(filepath.Join(r.flow.Folder.Dir(), "outcomes", "*.json"))
	if err != nil || len(outcomes) != 1 {
		t.Fatalf("%v %v", outcomes, err)
	}
	if err := os.Remove(outcomes[0]); err != nil { // as if it had died before it was stored
		t.Fatal(err)
	}
	_, err = r.flow.Run(context.Background(), cutover.Request{Command: cutover.CommandImport, OperationID: "op-1", Execute: true,
		PlanDigest: "sha256:" + strings.Repeat("0", 64)})
	if refusal := hold.AsRefusal(err); refusal.Kind != hold.KindConflict || refusal.Reason != "operation_identity_mismatch" {
		t.Errorf("%v", err)
	}
	_, err = r.flow.Run(context.Background(), cutover.Request{Command: cutover.CommandImport, OperationID: "../x", Execute: true, PlanDigest: "sha256:0"})
	if refusal := hold.AsRefusal(err); refusal.Kind != hold.KindUsage || refusal.Reason != "operation_id_invalid" {
		t.Errorf("an id that climbs: %v", err)
	}
}

// A selector that was removed by hand is reported, and abort recovers the Goal.
func TestSelectorRemovedByHand(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	r.run(freezeToSQLite())
	if err := os.Remove(r.flow.Place.Selector()); err != nil {
		t.Fatal(err)
	}
	status, err := r.flow.Status(context.Background())
	if err != nil || status.State != "fence_lost" {
		t.Fatalf("status %+v, %v", status.State, err)
	}
	r.requireRefusal(cutover.Request{Command: cutover.CommandImport}, hold.KindUnproved, "fence_lost")
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindFile)
}

// An abort of an interrupted rollback does not take the authority from the store that has it now.
func TestUndoLeavesAnotherAuthorityAlone(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	r.killBehindFence(rollbackRequest())
	selection, err := fence.SelectionText(fence.Selection{Provider: authority.KindFile, GoalID: goal, StoreIdentity: "file:0123456789abcdef0123456789abcdef"})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(r.flow.Place.Selector(), selection, 0o600); err != nil {
		t.Fatal(err)
	}
	r.run(cutover.Request{Command: cutover.CommandAbort})
	if text, err := os.ReadFile(r.flow.Place.Selector()); err != nil || string(text) != string(selection) {
		t.Errorf("the selector was changed: %s %v", text, err)
	}
}

// After a pre-copy to another store is aborted, the earlier migration can still be rolled back.
func TestGivenUpPreCopyKeepsTheWayBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "x", 2)
	r.run(requestToServer(r, cutover.CommandImport))
	r.run(cutover.Request{Command: cutover.CommandAbort})
	if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != "2" {
		t.Errorf("exported %s", got)
	}
	r.requireAuthority(authority.KindFile)
}

// A hold that comes up while a cutover copies is found behind the fence, and the fence is taken
// back.
func TestHoldDuringThePreCopy(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	r.flow.Watch = func(p side.Progress) {
		if p.Act != "copy" || r.changed {
			return
		}
		r.changed = true
		r.commitForeignBinding()
	}
	r.requireRefusal(cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindSQLite}},
		hold.KindRefused, "store_binding")
	r.requireAuthority(authority.KindFile)
	if err := r.tryCommit(authority.KindFile); err != nil {
		t.Errorf("the source takes no commit: %v", err)
	}
}

// A --to that differs from where the migration goes is refused, not passed over.
func TestAnotherTargetIsRefused(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	elsewhere := cutover.Target{Kind: authority.KindSQLite, Path: filepath.Join(t.TempDir(), "a.sqlite")}
	r.run(cutover.Request{Command: cutover.CommandImport, To: elsewhere})
	r.requireRefusal(freezeToSQLite(), hold.KindRefused, "target_differs")
	other := cutover.Target{Kind: authority.KindSQLite, Path: filepath.Join(t.TempDir(), "b.sqlite")}
	r.requireRefusal(cutover.Request{Command: cutover.CommandImport, To: other}, hold.KindRefused, "target_differs")
}

// A source that was published again, and lost before it was read in full, may have taken commits:
// giving it up is accepted by name.
func TestSourceLostAfterItsReturn(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	good := r.flow.Stores
	r.flow.Stores = unopenableStores{good, r.flow.Place.Journal(), side.AccessUntouched}
	r.requireRefusal(rollbackRequest(), hold.KindInterrupted, "interrupted")
	r.flow.Stores = good
	r.requireAuthority(authority.KindFile)
	r.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindRefused, "already_restored")
	require.NoError(t, os.Remove(r.flow.Place.Journal()))
	r.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindRefused, "commits_lost")
	r.run(cutover.Request{Command: cutover.CommandAbort, Accept: []manifest.Accepted{{Hold: "commits_lost", Record: "0",
		Owner: "ops", Reason: "the disk is gone"}}})
	r.requireAuthority(authority.KindSQLite)
	r.appendCommits(authority.KindSQLite, "on", 1)
}

// A target that was published, and lost before it was read in full, is not given up: the selector
// names it. Put back, it is continued.
func TestTargetLostAfterItsPublication(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.run(freezeToSQLite())
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	good, home := r.flow.Stores, r.flow.Place.Database()
	r.flow.Stores = blind{good, home}
	r.requireRefusal(cutover.Request{Command: cutover.CommandPromote}, hold.KindInterrupted, "interrupted")
	r.flow.Stores = good
	require.NoError(t, os.Rename(home, home+".lost"))
	r.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindRefused, "already_published")
	require.NoError(t, os.Rename(home+".lost", home))
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireAuthority(authority.KindSQLite)
}

// blind is a store whose identity cannot be read once it is at its default location.
type blind struct {
	side.Stores
	home string
}

func (s blind) Glance(ctx context.Context, ref side.Ref) (authority.Glance, error) {
	if ref.Path == s.home {
		return authority.Glance{}, context.Canceled
	}
	return s.Stores.Glance(ctx, ref)
}

// A repair of the manifest waits for LoopX's writers, and changes nothing while they hold a lock.
func TestMendingWaitsForTheLocks(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	require.NoError(t, os.Remove(r.flow.Place.Selector()))
	held, err := fence.Lock(context.Background(), r.flow.Place, fence.LockRequest{Wait: time.Second, Operation: "a writer of LoopX"})
	require.NoError(t, err)
	r.flow.LockWait = 1
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnreachable, "lock_timeout")
	if state := fence.ReadSelector(r.flow.Place).State; state != fence.SelectorAbsent {
		t.Errorf("the selector is %s", state)
	}
	require.NoError(t, held.Release())
	r.flow.LockWait = 2 * time.Second
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireAuthority(authority.KindSQLite)
}

// leaks is a writer whose write goes through.
type leaks struct{}

func (leaks) Probe(context.Context) (manifest.Probe, error) {
	return manifest.Probe{By: "a writer", Answer: "written"}, nil
}

// An incident from before the publication says nothing against what was published.
func TestPromotionAfterAnIncident(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	good := r.flow.Probes
	r.flow.Probes = func(authority.Kind) fence.Prober { return leaks{} }
	r.requireRefusal(freezeToSQLite(), hold.KindUnproved, "fence_does_not_hold")
	r.flow.Probes = good
	if len(r.readManifest().Incidents) == 0 {
		t.Fatal("no incident is on record")
	}
	r.run(freezeToSQLite())
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	stores := r.flow.Stores
	r.flow.Stores = unopenableStores{stores, r.flow.Place.Database(), side.AccessLive}
	r.requireRefusal(cutover.Request{Command: cutover.CommandPromote}, hold.KindInterrupted, "interrupted")
	r.flow.Stores = stores
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireAuthority(authority.KindSQLite)
}
