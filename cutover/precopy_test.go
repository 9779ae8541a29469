package cutover_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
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

// wholeReads lists which stores are read from their beginning while the selector is frozen, and
// where rows of the target are read or counted again that were proved before.
type wholeReads struct {
	side.Stores
	place  authority.Place
	target authority.Kind
	proved authority.Cursor // of the target, before the selector was frozen
	seen   *[]string
}

func (s wholeReads) note(what string) {
	if fence.ReadSelector(s.place).State == fence.SelectorFrozen {
		*s.seen = append(*s.seen, what)
	}
}

func (s wholeReads) counts(ref side.Ref) {
	if ref.Kind == s.target && ref.Path == s.place.Database() && ref.Proved < s.proved {
		s.note("count from " + ref.Proved.String())
	}
}

func (s wholeReads) Settle(ctx context.Context, ref side.Ref) error {
	s.counts(ref)
	return s.Stores.Settle(ctx, ref)
}

func (s wholeReads) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	s.counts(ref)
	store, err := s.Stores.Open(ctx, ref)
	if err != nil || ref.Quarantine != "" || ref.Access == side.AccessWrite || ref.Access == side.AccessCreate {
		return store, err
	}
	return wholeRead{store, s, ref}, nil
}

type wholeRead struct {
	side.History
	in  wholeReads
	ref side.Ref
}

func (h wholeRead) note(how string) {
	h.in.note(how + " " + string(h.ref.Kind) + " " + filepath.Base(h.ref.Path))
}

func (h wholeRead) View(ctx context.Context) (authority.View, error) {
	h.note("view")
	return h.History.View(ctx)
}

func (h wholeRead) Audit(ctx context.Context, from *authority.Bookmark, visit func(authority.Row) error) (authority.Lineage, error) {
	if from == nil || h.ref.Kind == h.in.target && from.Cursor < h.in.proved {
		h.note("audit")
	}
	return h.History.Audit(ctx, from, visit)
}

// The write stall of a rollback reads no history from its beginning, and of the target only what came
// since it was proved, for every pair of stores whose source is a file.
func TestRollbackReadsOnlyTheTailBehindTheFence_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, c := range map[string]struct {
		forward func(r *rig)
		target  authority.Kind
		source  authority.Kind
	}{
		"journal to sqlite":     {(*rig).forward, authority.KindSQLite, authority.KindFile},
		"journal to postgresql": {func(r *rig) { r.onServer(); r.forwardToServer() }, authority.KindPostgreSQL, authority.KindFile},
		"sqlite to postgresql":  {func(r *rig) { r.forward(); r.onServer(); r.forwardToServer() }, authority.KindPostgreSQL, authority.KindSQLite},
		"sqlite to journal":     {func(r *rig) { r.forward(); r.forwardToFile() }, authority.KindFile, authority.KindSQLite},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "goal-file-v1")
			c.forward(r)
			r.commits(c.target, "before", 3)
			var seen []string
			r.flow.Stores = wholeReads{r.flow.Stores, r.flow.Place, c.target, authority.Cursor(r.rows + 3), &seen}
			late := r.whileAhead(func() { r.commits(c.target, "late", 2) })
			if got := r.do(onlyRollback()).Facts["exported_transactions"]; got != "5" || !late() {
				t.Errorf("exported %s transactions, want 5", got)
			}
			if len(seen) != 0 {
				t.Errorf("read again behind the fence: %s", strings.Join(seen, ", "))
			}
			r.authority(c.source)
			r.receipts(c.source, "goal-file-v1")
			for _, id := range []string{"before-2", "late-0", "late-1"} {
				if _, err := r.open(c.source, side.AccessUntouched).Receipt(context.Background(), id); err != nil {
					t.Errorf("receipt of %s: %v", id, err)
				}
			}
			r.provesWell()
		})
	}
}

// whileAhead calls do once when a rollback that is live has written its export and is about
// to compare.
func (r *rig) whileAhead(do func()) (called func() bool) {
	done := false
	folder := filepath.Join(r.flow.Folder.Staging(r.manifest().MigrationID), "export")
	r.flow.Watch = func(p side.Progress) {
		exports, err := os.ReadDir(folder)
		if done || p.Act != "verify" || err != nil || len(exports) == 0 || fence.ReadSelector(r.flow.Place).State == fence.SelectorFrozen {
			return
		}
		done = true
		do()
	}
	return func() bool { return done }
}

// atExport calls do before a rollback opens its export, with how often it was opened before
// for the same use; an error is the answer of that opening.
type atExport struct {
	side.Stores
	opened map[exportUse]int
	do     func(use exportUse, before int) error
}

type exportUse struct {
	writing bool
	fenced  bool // the selector is frozen
}

func (s atExport) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	if filepath.Base(filepath.Dir(ref.Path)) == "export" {
		place, err := authority.NewPlace(strings.Split(ref.Path, "/authority-transition/")[0], ref.Goal)
		if err != nil {
			return nil, err
		}
		use := exportUse{ref.Access == side.AccessWrite, fence.ReadSelector(place).State == fence.SelectorFrozen}
		before := s.opened[use]
		s.opened[use]++
		if err := s.do(use, before); err != nil {
			return nil, err
		}
	}
	return s.Stores.Open(ctx, ref)
}

// atExport lets something happen at an opening of the export; the function gives the stores back.
func (r *rig) atExport(use exportUse, nth int, do func(path string) error) (stop func()) {
	good, done := r.flow.Stores, false
	path := filepath.Join(r.flow.Folder.Staging(r.manifest().MigrationID), "export", filepath.Base(r.flow.Place.Journal()))
	r.flow.Stores = atExport{good, map[exportUse]int{}, func(now exportUse, before int) error {
		if done || now != use || before != nth {
			return nil
		}
		done = true
		return do(path)
	}}
	return func() {
		r.Helper()
		r.flow.Stores = good
		if !done {
			r.Fatalf("the export was not opened so: %+v, time %d", use, nth)
		}
	}
}

// Commits made between the verification of the live target and its pre-copy are copied only after
// the fence.
func TestCommitsAfterTheProofOfALiveTarget(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.forward()
	r.commits(authority.KindSQLite, "before", 1)
	stop := r.atExport(exportUse{writing: true}, 0, func(string) error { r.commits(authority.KindSQLite, "meanwhile", 2); return nil })
	if got := r.do(onlyRollback()).Facts["exported_transactions"]; got != "3" {
		t.Errorf("exported %s transactions, want 3", got)
	}
	stop()
	r.authority(authority.KindFile)
	r.receipts(authority.KindFile, "goal-file-v1")
}

// An export that does not hold what the target holds stops the rollback, which turns round by
// itself: the target is as it was, with every commit.
func TestExportThatDiffersStopsTheRollback(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, c := range map[string]struct {
		use    exportUse
		nth    int
		late   int // commits between the verification and the fence, without which nothing is read during the downtime
		spoil  func(r *rig, path string, older []byte)
		reason string
	}{
		"before its proof":      {exportUse{}, 0, 0, func(r *rig, path string, older []byte) { must(r.T, os.WriteFile(path, older, 0o600)) }, "read_back_differs"},
		"before the comparison": {exportUse{}, 2, 0, func(r *rig, path string, older []byte) { must(r.T, os.WriteFile(path, older, 0o600)) }, "export_differs"},
		"behind the fence":      {exportUse{fenced: true}, 0, 1, func(r *rig, path string, _ []byte) { r.stranger(path) }, "export_differs"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "goal-file-v1")
			older, err := os.ReadFile(r.flow.Place.Journal())
			must(t, err)
			r.forward()
			r.commits(authority.KindSQLite, "after", 2)
			written := r.atExport(exportUse{writing: true}, 0, func(string) error { r.commits(authority.KindSQLite, "late", c.late); return nil })
			stop := r.atExport(c.use, c.nth, func(path string) error { c.spoil(r, path, older); return nil })
			r.refused(onlyRollback(), hold.KindUnproved, c.reason)
			stop()
			written()
			r.authority(authority.KindSQLite)
			r.commits(authority.KindSQLite, "free", 1)
			if got := r.do(onlyRollback()).Facts["exported_transactions"]; got != strconv.Itoa(3+c.late) {
				t.Errorf("exported %s transactions, want %d", got, 3+c.late)
			}
			r.authority(authority.KindFile)
			if _, err := r.open(authority.KindFile, side.AccessUntouched).Receipt(context.Background(), "free-0"); err != nil {
				t.Errorf("receipt of the last commit: %v", err)
			}
		})
	}
}

// One that goes on with a dead run and gets no locks opens the target again.
func TestRollbackOfADeadRunThatGetsNoLocks(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.forward()
	r.commits(authority.KindSQLite, "after", 2)
	r.dies(onlyRollback())
	if err := r.write(authority.KindSQLite); !errors.Is(err, authority.ErrFailed) {
		t.Fatalf("a commit on the fenced target: %v", err)
	}
	held, err := fence.Lock(context.Background(), r.flow.Place, fence.LockRequest{Wait: time.Second, Operation: "a writer of LoopX"})
	must(t, err)
	r.flow.LockWait = 1
	r.refused(cutover.Request{Command: cutover.CommandResume}, hold.KindUnreachable, "lock_timeout")
	must(t, held.Release())
	r.authority(authority.KindSQLite)
	r.flow.LockWait = 2 * time.Second
	if got := r.do(onlyRollback()).Facts["exported_transactions"]; got != "2" {
		t.Errorf("exported %s transactions, want 2", got)
	}
	r.authority(authority.KindFile)
}

// A run that died while it wrote the export left a journal that does not verify. It is made again.
func TestRollbackOfADeadRunWithATornExport(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.forward()
	r.commits(authority.KindSQLite, "after", 2)
	r.dies(onlyRollback())
	export := filepath.Join(r.flow.Folder.Staging(r.manifest().MigrationID), "export", filepath.Base(r.flow.Place.Journal()))
	text, err := os.ReadFile(export)
	must(t, err)
	must(t, os.WriteFile(export, text[:len(text)/2], 0o600))
	if got := r.do(cutover.Request{Command: cutover.CommandResume}).Facts["exported_transactions"]; got != "2" {
		t.Errorf("exported %s transactions, want 2", got)
	}
	r.authority(authority.KindFile)
	r.receipts(authority.KindFile, "goal-file-v1")
	r.provesWell()
}

// A rollback that cannot get LoopX's locks is given up, and leaves nothing to finish.
func TestRollbackThatGetsNoLocks(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.forward()
	r.commits(authority.KindSQLite, "after", 2)
	held, err := fence.Lock(context.Background(), r.flow.Place, fence.LockRequest{Wait: time.Second, Operation: "a writer of LoopX"})
	must(t, err)
	r.flow.LockWait = 1
	refusal := r.refused(onlyRollback(), hold.KindUnreachable, "lock_timeout")
	must(t, held.Release())
	if m := r.manifest(); m.Intent != nil || m.Rollback != nil {
		t.Errorf("after %v the record has intent %+v, rollback %+v", refusal, m.Intent, m.Rollback)
	}
	if state := fence.ReadSelector(r.flow.Place).State; state != fence.SelectorSelection {
		t.Errorf("the selector is %v", state)
	}
	r.commits(authority.KindSQLite, "free", 1)
	r.flow.LockWait = 2 * time.Second
	if got := r.do(onlyRollback()).Facts["exported_transactions"]; got != "3" {
		t.Errorf("exported %s transactions, want 3", got)
	}
	var why []string
	for _, q := range r.manifest().Quarantine {
		why = append(why, filepath.Base(q.Where))
	}
	if !slices.ContainsFunc(why, func(name string) bool { return strings.HasPrefix(name, "export-") }) {
		t.Errorf("the export that was given up is not listed: %v", why)
	}
}

// A store that went out of use is read after writers can continue. No writer waits for that, and
// nothing stays unfinished if it cannot be read.
func TestUnreadableStoreOutOfUse(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.forward()
	r.commits(authority.KindSQLite, "after", 1)
	unreadable := func(path string) error { return errors.Join(os.Remove(path), os.Mkdir(path, 0o700)) }
	written := r.atExport(exportUse{writing: true}, 0, func(string) error { r.commits(authority.KindSQLite, "late", 1); return nil })
	stop := r.atExport(exportUse{fenced: true}, 0, unreadable)
	r.refused(onlyRollback(), hold.KindUnreachable, string(authority.ReasonReadUnavailable))
	stop()
	written()
	r.authority(authority.KindSQLite)
	r.commits(authority.KindSQLite, "free", 1)

	database := filepath.Join(r.flow.Folder.Quarantine(r.manifest().MigrationID), filepath.Base(r.flow.Place.Database()))
	retired := filepath.Join(r.flow.Folder.Retired(r.manifest().MigrationID), filepath.Base(r.flow.Place.Journal()))
	called := r.whenBack(originalState(r), func() { must(t, errors.Join(unreadable(database), unreadable(retired))) })
	if got := r.do(onlyRollback()).Facts["exported_transactions"]; got != "3" || !called() {
		t.Errorf("exported %s transactions, want 3", got)
	}
	r.authority(authority.KindFile)
	var found []string
	for _, i := range r.manifest().Incidents {
		found = append(found, i.Code+" "+i.Detail)
	}
	want := []string{"set_aside_unreadable file: ", "set_aside_unreadable sqlite: ", "set_aside_unreadable file: "} // of the copy that was given up, and of both stores
	if !slices.EqualFunc(found, want, strings.HasPrefix) || r.manifest().Phase != manifest.PhaseRolledBack || r.manifest().Intent != nil {
		t.Errorf("incidents %q, want %q, in a finished record", found, want)
	}
}

// awayWhen is a server that does not answer any more from some moment on.
type awayWhen struct {
	side.Stores
	away *bool
}

func (s awayWhen) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	if *s.away && ref.Kind == authority.KindPostgreSQL {
		return nil, hold.Unreachable("server_unreachable", "the server does not answer", nil)
	}
	return s.Stores.Open(ctx, ref)
}

// A server that becomes unreachable after the source is restored keeps no agent from the source,
// and the manifest records what it lacks.
func TestServerAwayAfterTheWayBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.onServer()
	r.forwardToServer()
	away := false
	r.flow.Stores = awayWhen{r.flow.Stores, &away}
	r.whenBack(originalState(r), func() { away = true })
	r.do(onlyRollback())
	r.authority(authority.KindFile)
	if found := r.manifest().Incidents; !away || len(found) != 1 || found[0].Detail != "postgresql: server_unreachable" {
		t.Errorf("incidents %+v", found)
	}
	away = false
	proof, err := r.flow.Goal().ProveRecord(t.Context())
	must(t, err)
	for _, s := range proof.Sides {
		if s.Problem != "" {
			t.Errorf("%s, which nobody touched: %s", s.Side, s.Problem)
		}
	}
}
