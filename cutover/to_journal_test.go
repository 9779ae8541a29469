package cutover_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// Forward to a journal and back, with commits on either side; the journal has the
// revisions that it would have had, had every commit been made in it.
func TestSQLiteToFileAndBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, name)
			r.migrateToSQLite()
			for round := range fixture.Scale(2, 3) {
				r.appendCommits(authority.KindSQLite, fmt.Sprintf("lite%d", round), 10)
				r.migrateToJournal()
				r.requireFixtureReceipts(authority.KindFile, name)
				r.requireManifestVerifies()
				r.appendCommits(authority.KindFile, fmt.Sprintf("file%d", round), 10)
				if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != "10" {
					t.Fatalf("exported %s", got)
				}
				r.requireAuthority(authority.KindSQLite)
				r.requireFixtureReceipts(authority.KindSQLite, name)
				r.requireManifestVerifies()
			}
			r.migrateToJournal()
			r.requireFixtureRevisions(name)
			head, err := r.openStore(authority.KindFile, side.AccessUntouched).Load(context.Background())
			if err != nil || head.Cursor != authority.Cursor(r.rows+20*fixture.Scale(2, 3)) {
				t.Fatalf("head %s, %v", head.Cursor, err)
			}
			r.migrateToSQLite()
		})
	}
}

func TestPostgreSQLToFileAndBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.migrateToServer()
	for round := range 3 {
		r.appendCommits(authority.KindPostgreSQL, fmt.Sprintf("pg%d", round), 5)
		r.migrateToJournal()
		r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")
		r.appendCommits(authority.KindFile, fmt.Sprintf("file%d", round), 5)
		if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != "5" {
			t.Fatalf("exported %s", got)
		}
		r.requireAuthority(authority.KindPostgreSQL)
		r.requireFixtureReceipts(authority.KindPostgreSQL, "goal-file-v1")
		r.requireManifestVerifies()
	}
}

// One command, from a database in a folder that never had a journal: the journal brings
// the identity of the folder.
func TestCutoverToFileBringsAnIdentity_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	if err := os.Remove(r.flow.Place.StoreIdentity()); err != nil {
		t.Fatal(err)
	}
	result := r.run(cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindFile}})
	r.requireJournalSelected()
	if want := string(r.readManifest().Target.Identity); result.Facts["store_identity"] != want {
		t.Errorf("%v, want %s", result.Facts, want)
	}
	r.appendCommits(authority.KindFile, "file", 3)
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindSQLite)
	r.migrateToJournal() // under the identity that stays
}

// LoopX's own migration leaves the beginning of the same history at the journal's location. That
// journal is moved away while the target is there, and returns after an abort or a rollback. Any
// other journal there causes a hold.
func TestJournalThatStandsThere_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	before := r.readText(r.flow.Place.Journal())
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "lite", 4)
	home := r.flow.Place.Journal()
	if err := os.WriteFile(home, []byte(before), 0o600); err != nil {
		t.Fatal(err)
	}
	r.run(freezeToFile())
	r.run(cutover.Request{Command: cutover.CommandAbort}) // nothing was built, so the journal there is not this migration's
	r.requireFileText(home, before)
	r.migrateToJournal()
	r.appendCommits(authority.KindFile, "file", 2)
	r.killBehindFence(rollbackRequest())
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireJournalSelected()
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindSQLite)
	r.requireFileText(home, before)
	r.requireManifestVerifies()
	r.commitIgnoringFence(home)
	r.requireRefusal(freezeToFile(), hold.KindRefused, "target_in_the_way")
}

// So it is with a database: LoopX went back to the journal, and left it there.
func TestDatabaseThatStandsThere_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "lite", 2)
	home := r.flow.Place.Database()
	r.movesBack()
	before := r.readText(home)
	r.appendCommits(authority.KindFile, "file", 3)
	toSQLite := cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindSQLite}}
	r.run(toSQLite)
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireFileText(home, before)
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "more", 2)
	r.killBehindFence(rollbackRequest())
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindSQLite)
	if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != "2" {
		t.Errorf("exported %s", got)
	}
	r.requireAuthority(authority.KindFile)
	r.requireFileText(home, before)
	r.requireManifestVerifies()
	r.appendCommits(authority.KindSQLite, "stray", 1)
	r.requireRefusal(toSQLite, hold.KindRefused, "target_in_the_way")
}

// movesBack does what LoopX's own migration does from a database to a journal.
func (r *rig) movesBack() {
	r.Helper()
	g := r.flow.Goal()
	journal := g.Ref(authority.KindFile, side.AccessWrite)
	identity := authority.Identity(r.readText(journal.IdentityFile))
	journal.Identity = identity
	_, err := g.CopyInto(context.Background(), side.Rows{From: g.Ref(authority.KindSQLite, side.AccessUntouched)}, journal)
	if err == nil {
		err = fence.Select(r.flow.Place, fence.Selection{Provider: authority.KindFile, GoalID: goal, StoreIdentity: identity})
	}
	if err != nil {
		r.Fatal(err)
	}
	r.requireJournalSelected()
}

// A writer that kept the journal open and ignores the selector writes after the last commit was
// recorded, and before the move. The rollback notices, publishes nothing, and returns the Goal to
// the journal with that commit in it.
func TestWriteOnTheTargetJournalBehindTheFence(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	r.migrateToJournal()
	good, written := r.flow.Stores, false
	r.flow.Stores = afterReading{good, r.flow.Place, func() {
		if !written {
			written = true
			r.commitIgnoringFence(r.flow.Place.Journal())
		}
	}}
	_, err := r.tryRun(rollbackRequest())
	r.flow.Stores = good
	if got := hold.AsRefusal(err); got.Kind != hold.KindUnproved || got.Reason != "target_moved_while_frozen" {
		t.Fatalf("a write behind the fence: %v", err)
	}
	r.requireJournalSelected()
	if head, err := r.openStore(authority.KindFile, side.AccessUntouched).Load(context.Background()); err != nil || head.Cursor != authority.Cursor(r.rows+1) {
		t.Errorf("head %s, %v", head.Cursor, err)
	}
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindSQLite)
	if _, err := r.openStore(authority.KindSQLite, side.AccessUntouched).Receipt(context.Background(), "rogue-1"); err != nil {
		t.Errorf("the commit is not there: %v", err)
	}
}

// afterReading calls do when a journal is closed that was opened while frozen.
type afterReading struct {
	side.Stores
	place authority.Place
	do    func()
}

func (s afterReading) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	store, err := s.Stores.Open(ctx, ref)
	if err == nil && ref.Kind == authority.KindFile && fence.ReadSelector(s.place).State == fence.SelectorFrozen {
		store = afterClose{store, s.do}
	}
	return store, err
}

type afterClose struct {
	side.History
	do func()
}

func (h afterClose) Close() error {
	defer h.do()
	return h.History.Close()
}

// A journal that would be too long to read back is reported before anything is fenced, in a
// migration and in a rollback, in format v1 too.
func TestJournalThatWouldBeTooLong_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newFullRig(t, "goal-file-v1")
	r.migrateToSQLite()
	real := r.flow.Stores
	r.flow.Stores = nearlyFull{real}
	r.requireRefusal(freezeToFile(), hold.KindRefused, "journal_too_large")
	r.appendCommits(authority.KindSQLite, "few", 1)
	if _, err := r.flow.Run(context.Background(), rollbackRequest()); err != nil {
		t.Errorf("one small commit does not fill the journal: %v", err)
	}
	r.appendCommits(authority.KindSQLite, "more", 80)
	r.requireRefusal(rollbackRequest(), hold.KindRefused, "journal_too_large")
	r.requireAuthority(authority.KindSQLite)
	r.flow.Stores = real
	r.run(rollbackRequest())
}

// The estimate of how many more commits a rollback allows matches how the journal really grows
// after one.
func TestRoomOfTheWayBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		r := newRig(t, name)
		size := func() int64 {
			t.Helper()
			info, err := os.Stat(r.flow.Place.Journal())
			if err != nil {
				t.Fatal(err)
			}
			return info.Size()
		}
		before := size()
		r.migrateToSQLite()
		r.appendCommits(authority.KindSQLite, "since", 128)
		room, err := side.BackRoom(context.Background(), r.flow.Goal(), r.readManifest())
		if err != nil {
			t.Fatal(err)
		}
		r.run(rollbackRequest())
		const limit = 512 << 20
		each := (size() - before) / 128
		if want := (limit - size()) / each; room.Commits < want*9/10 || room.Commits > want*11/10 {
			t.Errorf("%s: %d commits are said to be left, and by the journal that came back %d", name, room.Commits, want)
		}
	}
}

// A journal of format v0 comes back in format v1 where that is asked for: with every row, every
// revision and every receipt.
func TestJournalComesBackUpgraded_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigWithRows(t, "goal-file-v0", 70)
	before, err := os.Stat(r.flow.Place.Journal())
	if err != nil {
		t.Fatal(err)
	}
	upgraded := rollbackRequest()
	upgraded.UpgradeJournal = true
	r.migrateToSQLite()
	r.requireRefusal(cutover.Request{Command: cutover.CommandRollback, UpgradeJournal: true, MaxStall: time.Nanosecond}, hold.KindRefused, "stall_exceeded")
	r.appendCommits(authority.KindSQLite, "later", 5)
	r.run(upgraded)
	r.requireFixtureReceipts(authority.KindFile, "goal-file-v0")
	r.requireManifestVerifies()
	short, err := os.Stat(r.flow.Place.Journal())
	if err != nil || short.Size() > before.Size()/4 {
		t.Errorf("%d bytes in format v0, upgraded %d, %v", before.Size(), short.Size(), err)
	}
	r.migrateToSQLite()
	r.requireRefusal(upgraded, hold.KindUsage, "flag_without_effect")
}

// nearlyFull measures every journal as if 64 KiB were left in it.
type nearlyFull struct{ side.Stores }

func (nearlyFull) JournalLimit() int64 { return 0 }

func (n nearlyFull) Measure(ref side.Ref, size int64, end authority.Applied, newest authority.Canonical) (side.Measure, error) {
	return n.Stores.Measure(ref, n.Stores.JournalLimit()-64<<10, end, newest)
}

// A journal elsewhere takes a copy of a live Goal; its folder keeps the identity it has.
func TestImportIntoAJournalElsewhere(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	dir := t.TempDir()
	to := cutover.Target{Kind: authority.KindFile, Path: filepath.Join(dir, filepath.Base(r.flow.Place.Journal()))}
	const identity = "file:0123456789abcdef0123456789abcdef"
	if err := os.WriteFile(filepath.Join(dir, "store-identity"), []byte(identity), 0o600); err != nil {
		t.Fatal(err)
	}
	for round := range 2 {
		r.run(cutover.Request{Command: cutover.CommandImport, To: to})
		r.run(cutover.Request{Command: cutover.CommandCompare})
		if got := r.readManifest().Target; got.Identity != identity || got.Cursor == 0 || !got.Elsewhere {
			t.Fatalf("the target is %+v", got)
		}
		r.appendCommits(authority.KindSQLite, fmt.Sprintf("more%d", round), 1)
		r.run(cutover.Request{Command: cutover.CommandAbort})
		if err := os.Remove(to.Path); err != nil {
			t.Fatal(err)
		}
	}
	r.requireRefusal(cutover.Request{Command: cutover.CommandFreeze, To: to}, hold.KindRefused, "target_not_promotable")
}
