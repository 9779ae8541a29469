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

func freezeToFile() cutover.Request {
	return cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindFile}}
}

// forwardToFile promotes the Goal from a database to a journal.
func (r *rig) forwardToFile() {
	r.Helper()
	r.do(freezeToFile())
	r.do(cutover.Request{Command: cutover.CommandImport})
	r.do(cutover.Request{Command: cutover.CommandCompare})
	r.do(cutover.Request{Command: cutover.CommandPromote})
	r.isJournal()
}

// isJournal fails unless an explicit selector names the journal, which is in format v1.
func (r *rig) isJournal() {
	r.Helper()
	r.authority(authority.KindFile)
	selected := fence.ReadSelector(r.flow.Place).Selection
	identity, err := os.ReadFile(r.flow.Place.StoreIdentity())
	if err != nil || selected == nil || selected.Provider != authority.KindFile || string(selected.StoreIdentity) != string(identity) {
		r.Fatalf("the selector says %+v and the folder %s, %v", selected, identity, err)
	}
	lineage, err := r.open(authority.KindFile, side.AccessUntouched).Audit(context.Background(), nil, nil)
	if err != nil || lineage.Format != authority.FormatFileV1 {
		r.Fatalf("the journal is %s, %v", lineage.Format, err)
	}
}

// provesWell fails unless the whole record proves.
func (r *rig) provesWell() {
	r.Helper()
	proof, err := r.flow.Goal().ProveRecord(context.Background())
	if err != nil {
		r.Fatal(err)
	}
	for _, side := range proof.Sides {
		if side.Problem != "" {
			r.Fatalf("%s %s %s: %s", side.Side, side.Kind, side.Where, side.Problem)
		}
	}
}

// Forward to a journal and back, with commits on either side; the journal has the
// revisions that it would have had, had every commit been made in it.
func TestSQLiteToFileAndBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, name)
			r.forward()
			for round := range fixture.Scale(2, 3) {
				r.commits(authority.KindSQLite, fmt.Sprintf("lite%d", round), 10)
				r.forwardToFile()
				r.receipts(authority.KindFile, name)
				r.provesWell()
				r.commits(authority.KindFile, fmt.Sprintf("file%d", round), 10)
				if got := r.do(onlyRollback()).Facts["exported_transactions"]; got != "10" {
					t.Fatalf("exported %s", got)
				}
				r.authority(authority.KindSQLite)
				r.receipts(authority.KindSQLite, name)
				r.provesWell()
			}
			r.forwardToFile()
			r.revisions(name)
			head, err := r.open(authority.KindFile, side.AccessUntouched).Load(context.Background())
			if err != nil || head.Cursor != authority.Cursor(r.rows+20*fixture.Scale(2, 3)) {
				t.Fatalf("head %s, %v", head.Cursor, err)
			}
			r.forward()
		})
	}
}

func TestPostgreSQLToFileAndBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.onServer()
	r.forwardToServer()
	for round := range 3 {
		r.commits(authority.KindPostgreSQL, fmt.Sprintf("pg%d", round), 5)
		r.forwardToFile()
		r.receipts(authority.KindFile, "goal-file-v1")
		r.commits(authority.KindFile, fmt.Sprintf("file%d", round), 5)
		if got := r.do(onlyRollback()).Facts["exported_transactions"]; got != "5" {
			t.Fatalf("exported %s", got)
		}
		r.authority(authority.KindPostgreSQL)
		r.receipts(authority.KindPostgreSQL, "goal-file-v1")
		r.provesWell()
	}
}

// One command, from a database in a folder that never had a journal: the journal brings
// the identity of the folder.
func TestCutoverToFileBringsAnIdentity_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.forward()
	if err := os.Remove(r.flow.Place.StoreIdentity()); err != nil {
		t.Fatal(err)
	}
	result := r.do(cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindFile}})
	r.isJournal()
	if want := string(r.manifest().Target.Identity); result.Facts["store_identity"] != want {
		t.Errorf("%v, want %s", result.Facts, want)
	}
	r.commits(authority.KindFile, "file", 3)
	r.do(onlyRollback())
	r.authority(authority.KindSQLite)
	r.forwardToFile() // under the identity that stays
}

// LoopX's own migration leaves the beginning of the same history at the journal's location. That
// journal is moved away while the target is there, and returns after an abort or a rollback. Any
// other journal there causes a hold.
func TestJournalThatStandsThere_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	before := r.text(r.flow.Place.Journal())
	r.forward()
	r.commits(authority.KindSQLite, "lite", 4)
	home := r.flow.Place.Journal()
	if err := os.WriteFile(home, []byte(before), 0o600); err != nil {
		t.Fatal(err)
	}
	r.do(freezeToFile())
	r.do(cutover.Request{Command: cutover.CommandAbort}) // nothing was built, so the journal there is not this migration's
	r.stands(home, before)
	r.forwardToFile()
	r.commits(authority.KindFile, "file", 2)
	r.dies(onlyRollback())
	r.do(cutover.Request{Command: cutover.CommandAbort})
	r.isJournal()
	r.do(onlyRollback())
	r.authority(authority.KindSQLite)
	r.stands(home, before)
	r.provesWell()
	r.stranger(home)
	r.refused(freezeToFile(), hold.KindRefused, "target_in_the_way")
}

// So it is with a database: LoopX went back to the journal, and left it there.
func TestDatabaseThatStandsThere_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.forward()
	r.commits(authority.KindSQLite, "lite", 2)
	home := r.flow.Place.Database()
	r.movesBack()
	before := r.text(home)
	r.commits(authority.KindFile, "file", 3)
	toSQLite := cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindSQLite}}
	r.do(toSQLite)
	r.do(cutover.Request{Command: cutover.CommandImport})
	r.do(cutover.Request{Command: cutover.CommandAbort})
	r.stands(home, before)
	r.forward()
	r.commits(authority.KindSQLite, "more", 2)
	r.dies(onlyRollback())
	r.do(cutover.Request{Command: cutover.CommandAbort})
	r.authority(authority.KindSQLite)
	if got := r.do(onlyRollback()).Facts["exported_transactions"]; got != "2" {
		t.Errorf("exported %s", got)
	}
	r.authority(authority.KindFile)
	r.stands(home, before)
	r.provesWell()
	r.commits(authority.KindSQLite, "stray", 1)
	r.refused(toSQLite, hold.KindRefused, "target_in_the_way")
}

// movesBack does what LoopX's own migration does from a database to a journal.
func (r *rig) movesBack() {
	r.Helper()
	g := r.flow.Goal()
	journal := g.Ref(authority.KindFile, side.AccessWrite)
	identity := authority.Identity(r.text(journal.IdentityFile))
	journal.Identity = identity
	_, err := g.CopyInto(context.Background(), side.Rows{From: g.Ref(authority.KindSQLite, side.AccessUntouched)}, journal)
	if err == nil {
		err = fence.Select(r.flow.Place, fence.Selection{Provider: authority.KindFile, GoalID: goal, StoreIdentity: identity})
	}
	if err != nil {
		r.Fatal(err)
	}
	r.isJournal()
}

func (r *rig) text(path string) string {
	r.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		r.Fatal(err)
	}
	return string(text)
}

func (r *rig) stands(path, text string) {
	r.Helper()
	if got := r.text(path); got != text {
		r.Fatalf("%s is not what stood there: %d bytes, want %d", filepath.Base(path), len(got), len(text))
	}
}

// A writer that kept the journal open and ignores the selector writes after the last commit was
// recorded, and before the move. The rollback notices, publishes nothing, and returns the Goal to
// the journal with that commit in it.
func TestWriteOnTheTargetJournalBehindTheFence(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.forward()
	r.forwardToFile()
	good, written := r.flow.Stores, false
	r.flow.Stores = afterReading{good, r.flow.Place, func() {
		if !written {
			written = true
			r.stranger(r.flow.Place.Journal())
		}
	}}
	_, err := r.try(onlyRollback())
	r.flow.Stores = good
	if got := hold.AsRefusal(err); got.Kind != hold.KindUnproved || got.Reason != "target_moved_while_frozen" {
		t.Fatalf("a write behind the fence: %v", err)
	}
	r.isJournal()
	if head, err := r.open(authority.KindFile, side.AccessUntouched).Load(context.Background()); err != nil || head.Cursor != authority.Cursor(r.rows+1) {
		t.Errorf("head %s, %v", head.Cursor, err)
	}
	r.do(onlyRollback())
	r.authority(authority.KindSQLite)
	if _, err := r.open(authority.KindSQLite, side.AccessUntouched).Receipt(context.Background(), "rogue-1"); err != nil {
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

// meddling lets a stranger write on the journal as soon as the comparison has looked at it
// for the last time.
type meddling struct {
	side.Stores
	journal string
	write   func()
	done    *bool
}

func (m meddling) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	store, err := m.Stores.Open(ctx, ref)
	if err != nil || ref.Path != m.journal {
		return store, err
	}
	return watched{store, m}, nil
}

type watched struct {
	side.History
	m meddling
}

func (w watched) View(ctx context.Context) (authority.View, error) {
	view, err := w.History.View(ctx)
	return lastLook{view, w.m}, err
}

type lastLook struct {
	authority.View
	m meddling
}

func (l lastLook) Close() error {
	err := l.View.Close()
	if !*l.m.done {
		*l.m.done = true
		l.m.write()
	}
	return err
}

// A journal that would be too long to read back is reported before anything is fenced, in a
// migration and in a rollback, in format v1 too.
func TestJournalThatWouldBeTooLong_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := wholeRig(t, "goal-file-v1")
	r.forward()
	real := r.flow.Stores
	r.flow.Stores = nearlyFull{real}
	r.refused(freezeToFile(), hold.KindRefused, "journal_too_large")
	r.commits(authority.KindSQLite, "few", 1)
	if _, err := r.flow.Run(context.Background(), onlyRollback()); err != nil {
		t.Errorf("one small commit does not fill the journal: %v", err)
	}
	r.commits(authority.KindSQLite, "more", 80)
	r.refused(onlyRollback(), hold.KindRefused, "journal_too_large")
	r.authority(authority.KindSQLite)
	r.flow.Stores = real
	r.do(onlyRollback())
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
		r.forward()
		r.commits(authority.KindSQLite, "since", 128)
		room, err := side.BackRoom(context.Background(), r.flow.Goal(), r.manifest())
		if err != nil {
			t.Fatal(err)
		}
		r.do(onlyRollback())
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
	r := rigAt(t, "goal-file-v0", 70)
	before, err := os.Stat(r.flow.Place.Journal())
	if err != nil {
		t.Fatal(err)
	}
	upgraded := onlyRollback()
	upgraded.UpgradeJournal = true
	r.forward()
	r.refused(cutover.Request{Command: cutover.CommandRollback, UpgradeJournal: true, MaxStall: time.Nanosecond}, hold.KindRefused, "stall_exceeded")
	r.commits(authority.KindSQLite, "later", 5)
	r.do(upgraded)
	r.receipts(authority.KindFile, "goal-file-v0")
	r.provesWell()
	short, err := os.Stat(r.flow.Place.Journal())
	if err != nil || short.Size() > before.Size()/4 {
		t.Errorf("%d bytes in format v0, upgraded %d, %v", before.Size(), short.Size(), err)
	}
	r.forward()
	r.refused(upgraded, hold.KindUsage, "flag_without_effect")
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
	r.forward()
	dir := t.TempDir()
	to := cutover.Target{Kind: authority.KindFile, Path: filepath.Join(dir, filepath.Base(r.flow.Place.Journal()))}
	const identity = "file:0123456789abcdef0123456789abcdef"
	if err := os.WriteFile(filepath.Join(dir, "store-identity"), []byte(identity), 0o600); err != nil {
		t.Fatal(err)
	}
	for round := range 2 {
		r.do(cutover.Request{Command: cutover.CommandImport, To: to})
		r.do(cutover.Request{Command: cutover.CommandCompare})
		if got := r.manifest().Target; got.Identity != identity || got.Cursor == 0 || !got.Elsewhere {
			t.Fatalf("the target is %+v", got)
		}
		r.commits(authority.KindSQLite, fmt.Sprintf("more%d", round), 1)
		r.do(cutover.Request{Command: cutover.CommandAbort})
		if err := os.Remove(to.Path); err != nil {
			t.Fatal(err)
		}
	}
	r.refused(cutover.Request{Command: cutover.CommandFreeze, To: to}, hold.KindRefused, "target_not_promotable")
}
