package cutover_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// A commit on the retired journal is named with cursor and operation id, holds the
// rollback, and is dealt with by accepting it: the written-to journal is kept in
// quarantine, and the one that goes back is rebuilt with the revisions it always had.
func TestRogueCommitOnTheRetiredJournal(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v0")
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "after", 3)
	r.commitIgnoringFence(r.retiredJournalPath())
	status, err := r.flow.Status(context.Background())
	if err != nil || len(status.Tripped) != 1 || status.Tripped[0].Cursor != authority.Cursor(r.rows+1) || status.Tripped[0].OperationID != "rogue-1" {
		t.Fatalf("status names %+v, %v", status.Tripped, err)
	}
	refusal := r.requireRefusal(rollbackRequest(), hold.KindRefused, "retired_store_written")
	accepted := rollbackRequest()
	accepted.Accept = []manifest.Accepted{{Hold: "retired_store_written", Record: refusal.Holds[0].Record, Owner: "ops", Reason: "a stray script"}}
	r.run(accepted)
	r.requireAuthority(authority.KindFile)
	r.requireFixtureReceipts(authority.KindFile, "goal-file-v0")
	r.requireFixtureRevisions("goal-file-v0")
	store := r.openStore(authority.KindFile, side.AccessUntouched)
	if _, err := store.Receipt(context.Background(), "rogue-1"); !errors.Is(err, authority.ErrMissing) {
		t.Errorf("the rogue commit came back: %v", err)
	}
	if head, err := store.Load(context.Background()); err != nil || head.Cursor != authority.Cursor(r.rows+3) {
		t.Errorf("head %s, %v", head.Cursor, err)
	}
	r.quarantine()
}

// quarantine fails unless two files are listed, and verifying the manifest reports a changed byte
// in either, and a missing file.
func (r *rig) quarantine() {
	r.Helper()
	listed := r.readManifest().Quarantine
	if len(listed) != 2 {
		r.Fatalf("quarantine lists %+v", listed)
	}
	problems := func() (named []string) {
		proof, err := r.flow.Goal().ProveRecord(context.Background())
		if err != nil {
			r.Fatal(err)
		}
		for _, side := range proof.Sides {
			if side.Problem != "" {
				named = append(named, side.Where)
			}
		}
		return named
	}
	if found := problems(); len(found) != 0 {
		r.Fatalf("an untouched record has problems: %v", found)
	}
	for i, q := range listed {
		path := filepath.Join(r.flow.Place.Root(), q.Where)
		text, err := os.ReadFile(path)
		if err != nil {
			r.Fatal(err)
		}
		text[len(text)/2] ^= 1
		if err := os.WriteFile(path, text, 0o600); err != nil {
			r.Fatal(err)
		}
		if found := problems(); len(found) == 0 || found[len(found)-1] != q.Where {
			r.Errorf("quarantined file %d changed: named %v", i, found)
		}
		text[len(text)/2] ^= 1
		if err := errors.Join(os.WriteFile(path, text, 0o600), os.Rename(path, path+".away")); err != nil {
			r.Fatal(err)
		}
		if found := problems(); len(found) == 0 || found[len(found)-1] != q.Where {
			r.Errorf("quarantined file %d gone: named %v", i, found)
		}
		if err := os.Rename(path+".away", path); err != nil {
			r.Fatal(err)
		}
	}
}

func TestJournalBackAtLoopXsPlace(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	text, err := os.ReadFile(r.retiredJournalPath())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(r.flow.Place.Journal(), text, 0o600); err != nil {
		t.Fatal(err)
	}
	refusal := r.requireRefusal(rollbackRequest(), hold.KindRefused, "retired_store_written")
	accepted := rollbackRequest()
	for _, h := range refusal.Holds {
		accepted.Accept = append(accepted.Accept, manifest.Accepted{Hold: h.Code, Record: h.Record, Owner: "ops", Reason: "restored by mistake"})
	}
	r.run(accepted)
	r.requireAuthority(authority.KindFile)
	r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")
}

// A commit on the frozen journal is named, promote refuses, and abort gives the Goal
// back with that commit.
func TestRogueCommitOnTheFrozenJournal(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.run(cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindSQLite}})
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.commitIgnoringFence(r.flow.Place.Journal())
	status, err := r.flow.Status(context.Background())
	if err != nil || len(status.Tripped) != 1 || status.Tripped[0].OperationID != "rogue-1" || status.Tripped[0].Cursor != authority.Cursor(r.rows+1) {
		t.Fatalf("status names %+v, %v", status.Tripped, err)
	}
	r.requireRefusal(cutover.Request{Command: cutover.CommandPromote}, hold.KindRefused, "source_written")
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindFile)
	if head, err := r.openStore(authority.KindFile, side.AccessUntouched).Load(context.Background()); err != nil || head.Cursor != authority.Cursor(r.rows+1) {
		t.Errorf("head %s, %v", head.Cursor, err)
	}
	r.migrateToSQLite()
}

// A rollback that died behind the fence can be taken back: the target is the
// authority again and takes commits, and a later rollback carries them.
func TestUndoOfARollback(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "before", 2)
	r.killBehindFence(rollbackRequest())
	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "step_unfinished")
	if err := r.tryCommit(authority.KindSQLite); !errors.Is(err, authority.ErrFailed) {
		t.Fatalf("a commit on the fenced target: %v", err)
	}
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.undone("rollback given_up frozen")
	r.requireAuthority(authority.KindSQLite)
	r.appendCommits(authority.KindSQLite, "again", 2)
	if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != "4" {
		t.Errorf("exported %s transactions, want 4", got)
	}
	r.requireAuthority(authority.KindFile)
}

func TestResumeFinishesARollback(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v0")
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "x", 1)
	r.killBehindFence(rollbackRequest())
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireAuthority(authority.KindFile)
}

// A plan for a live source stays valid while the history contains the pinned commit. A commit after
// the preview is migrated too.
func TestPlanSurvivesACommitAndNotARewrite(t *testing.T) {
	r := newRigWithRows(t, "goal-file-v1", 70)
	freeze := cutover.Request{Command: cutover.CommandFreeze, OperationID: "op-freeze", To: cutover.Target{Kind: authority.KindSQLite}}
	preview, err := r.flow.Run(context.Background(), freeze)
	if err != nil {
		t.Fatal(err)
	}
	r.appendCommits(authority.KindFile, "late", 1)
	freeze.Execute, freeze.PlanDigest, freeze.Through = true, preview.PlanDigest, authority.Cursor(r.rows)
	other := freeze
	other.OperationID, other.Through = "op-other", authority.Cursor(r.rows-1)
	if _, err := r.flow.Run(context.Background(), other); hold.AsRefusal(err).Reason != "plan_changed" {
		t.Errorf("another place in the history: %v", err)
	}
	result, err := r.flow.Run(context.Background(), freeze)
	if err != nil || result.Facts["cursor"] != "71" {
		t.Fatalf("%v %v", result.Facts, err)
	}
	before := fixture.TreeHash(t, r.flow.Place.Root())
	for range 3 {
		again, err := r.flow.Run(context.Background(), freeze)
		if err != nil || again.Status != "replayed" || again.Facts["cursor"] != "71" {
			t.Fatalf("replay: %+v %v", again, err)
		}
	}
	conflict := freeze
	conflict.Through = authority.Cursor(r.rows - 1)
	if _, err := r.flow.Run(context.Background(), conflict); hold.AsRefusal(err).Reason != "operation_identity_mismatch" {
		t.Errorf("same id, other content: %v", err)
	}
	if changed := before.Diff(fixture.TreeHash(t, r.flow.Place.Root())); len(changed) != 0 {
		t.Errorf("replays and conflicts changed %v", changed)
	}
}

func TestCutoverWithinABudget_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v0")
	to := cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindSQLite}}
	to.MaxStall = time.Microsecond
	r.requireRefusal(to, hold.KindRefused, "stall_too_long")
	r.requireAuthority(authority.KindFile)

	r.flow.Probes = func(authority.Kind) fence.Prober { return hangingProber{} }
	to.MaxStall = 5 * time.Second
	r.requireRefusal(to, hold.KindRefused, "stall_exceeded")
	r.requireAuthority(authority.KindFile)
	if err := r.tryCommit(authority.KindFile); err != nil {
		t.Fatalf("after the undo the source takes no commit: %v", err)
	}

	r.flow.Probes = func(arm authority.Kind) fence.Prober { return selectorProber{r.flow.Place, arm} }
	to.MaxStall = time.Minute
	r.run(to)
	r.requireAuthority(authority.KindSQLite)
	r.requireFixtureReceipts(authority.KindSQLite, "goal-file-v0")
	if m := r.readManifest(); m.Promotion == nil || m.Promotion.StallMillis <= 0 || !m.Promotion.FullReread {
		t.Errorf("promotion %+v", m.Promotion)
	}
	r.undone("cutover stall_too_long", "cutover stall_exceeded frozen")
	if step := r.readManifest().Steps[0]; step.MaxStall != time.Minute.Milliseconds() || !step.ResumedAt.IsZero() {
		t.Errorf("step %+v", step)
	}
}

// undone compares what the record says of commands that were taken back.
func (r *rig) undone(want ...string) {
	r.Helper()
	var got []string
	for _, u := range r.readManifest().Undone {
		text := u.Command + " " + u.Why
		if u.FrozenAt.After(u.At) || u.At.IsZero() {
			r.Errorf("%s: frozen %v, live %v", text, u.FrozenAt, u.At)
		}
		if !u.FrozenAt.IsZero() {
			text += " frozen"
		}
		got = append(got, text)
	}
	if !slices.Equal(got, want) {
		r.Errorf("undone: %q, want %q", got, want)
	}
}

// A target that ends before it was promoted was restored from a backup.
func TestRewoundTargetIsRefused(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.run(cutover.Request{Command: cutover.CommandImport, To: cutover.Target{Kind: authority.KindSQLite}})
	staged := filepath.Join(r.flow.Folder.Staging(r.readManifest().MigrationID), filepath.Base(r.flow.Place.Database()))
	backup, err := os.ReadFile(staged)
	if err != nil {
		t.Fatal(err)
	}
	r.appendCommits(authority.KindFile, "more", 2)
	r.migrateToSQLite()
	if err := os.WriteFile(r.flow.Place.Database(), backup, 0o600); err != nil {
		t.Fatal(err)
	}
	r.requireRefusal(rollbackRequest(), hold.KindRefused, "target_rewound")
}

func TestForeignRootIsDenied(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	if os.Getuid() != 0 {
		t.Skip("only root can give a folder away")
	}
	if err := os.Chown(r.flow.Place.Root(), 65534, -1); err != nil {
		t.Fatal(err)
	}
	_, err := r.tryRun(cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindSQLite}})
	if refusal := hold.AsRefusal(err); refusal.Reason != "permission_denied" || !strings.Contains(refusal.Holds[0].Detail, "nobody") {
		t.Errorf("%v", err)
	}
	request := cutover.Request{Command: cutover.CommandFreeze, OperationID: "op-x", Execute: true, PlanDigest: "sha256:00", To: cutover.Target{Kind: authority.KindSQLite}}
	if _, err := r.flow.Run(context.Background(), request); hold.AsRefusal(err).Reason != "permission_denied" {
		t.Errorf("executed: %v", err)
	}
}
