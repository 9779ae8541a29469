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

	"github.com/stretchr/testify/require"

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
		"journal to sqlite":     {(*rig).migrateToSQLite, authority.KindSQLite, authority.KindFile},
		"journal to postgresql": {func(r *rig) { r.addServer(); r.migrateToServer() }, authority.KindPostgreSQL, authority.KindFile},
		"sqlite to postgresql":  {func(r *rig) { r.migrateToSQLite(); r.addServer(); r.migrateToServer() }, authority.KindPostgreSQL, authority.KindSQLite},
		"sqlite to journal":     {func(r *rig) { r.migrateToSQLite(); r.migrateToJournal() }, authority.KindFile, authority.KindSQLite},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "goal-file-v1")
			c.forward(r)
			r.appendCommits(c.target, "before", 3)
			var seen []string
			r.flow.Stores = wholeReads{r.flow.Stores, r.flow.Place, c.target, authority.Cursor(r.rows + 3), &seen}
			late := r.afterPrecopy(func() { r.appendCommits(c.target, "late", 2) })
			if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != "5" || !late() {
				t.Errorf("exported %s transactions, want 5", got)
			}
			if len(seen) != 0 {
				t.Errorf("read again behind the fence: %s", strings.Join(seen, ", "))
			}
			r.requireAuthority(c.source)
			r.requireFixtureReceipts(c.source, "goal-file-v1")
			for _, id := range []string{"before-2", "late-0", "late-1"} {
				if _, err := r.openStore(c.source, side.AccessUntouched).Receipt(context.Background(), id); err != nil {
					t.Errorf("receipt of %s: %v", id, err)
				}
			}
			r.requireManifestVerifies()
		})
	}
}

// Commits made between the verification of the live target and its pre-copy are copied only after
// the fence.
func TestCommitsAfterTheProofOfALiveTarget(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "before", 1)
	stop := r.beforeExportOpen(exportUse{writing: true}, 0, func(string) error { r.appendCommits(authority.KindSQLite, "meanwhile", 2); return nil })
	if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != "3" {
		t.Errorf("exported %s transactions, want 3", got)
	}
	stop()
	r.requireAuthority(authority.KindFile)
	r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")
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
		"before its proof":      {exportUse{}, 0, 0, func(r *rig, path string, older []byte) { require.NoError(r.T, os.WriteFile(path, older, 0o600)) }, "read_back_differs"},
		"before the comparison": {exportUse{}, 2, 0, func(r *rig, path string, older []byte) { require.NoError(r.T, os.WriteFile(path, older, 0o600)) }, "export_differs"},
		"behind the fence":      {exportUse{fenced: true}, 0, 1, func(r *rig, path string, _ []byte) { r.commitIgnoringFence(path) }, "export_differs"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "goal-file-v1")
			older, err := os.ReadFile(r.flow.Place.Journal())
			require.NoError(t, err)
			r.migrateToSQLite()
			r.appendCommits(authority.KindSQLite, "after", 2)
			written := r.beforeExportOpen(exportUse{writing: true}, 0, func(string) error { r.appendCommits(authority.KindSQLite, "late", c.late); return nil })
			stop := r.beforeExportOpen(c.use, c.nth, func(path string) error { c.spoil(r, path, older); return nil })
			r.requireRefusal(rollbackRequest(), hold.KindUnproved, c.reason)
			stop()
			written()
			r.requireAuthority(authority.KindSQLite)
			r.appendCommits(authority.KindSQLite, "free", 1)
			if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != strconv.Itoa(3+c.late) {
				t.Errorf("exported %s transactions, want %d", got, 3+c.late)
			}
			r.requireAuthority(authority.KindFile)
			if _, err := r.openStore(authority.KindFile, side.AccessUntouched).Receipt(context.Background(), "free-0"); err != nil {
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
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "after", 2)
	r.killBehindFence(rollbackRequest())
	if err := r.tryCommit(authority.KindSQLite); !errors.Is(err, authority.ErrFailed) {
		t.Fatalf("a commit on the fenced target: %v", err)
	}
	held, err := fence.Lock(context.Background(), r.flow.Place, fence.LockRequest{Wait: time.Second, Operation: "a writer of LoopX"})
	require.NoError(t, err)
	r.flow.LockWait = 1
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnreachable, "lock_timeout")
	require.NoError(t, held.Release())
	r.requireAuthority(authority.KindSQLite)
	r.flow.LockWait = 2 * time.Second
	if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != "2" {
		t.Errorf("exported %s transactions, want 2", got)
	}
	r.requireAuthority(authority.KindFile)
}

// A run that died while it wrote the export left a journal that does not verify. It is made again.
func TestRollbackOfADeadRunWithATornExport(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "after", 2)
	r.killBehindFence(rollbackRequest())
	export := filepath.Join(r.flow.Folder.Staging(r.readManifest().MigrationID), "export", filepath.Base(r.flow.Place.Journal()))
	text, err := os.ReadFile(export)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(export, text[:len(text)/2], 0o600))
	if got := r.run(cutover.Request{Command: cutover.CommandResume}).Facts["exported_transactions"]; got != "2" {
		t.Errorf("exported %s transactions, want 2", got)
	}
	r.requireAuthority(authority.KindFile)
	r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")
	r.requireManifestVerifies()
}

// A rollback that cannot get LoopX's locks is given up, and leaves nothing to finish.
func TestRollbackThatGetsNoLocks(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "after", 2)
	held, err := fence.Lock(context.Background(), r.flow.Place, fence.LockRequest{Wait: time.Second, Operation: "a writer of LoopX"})
	require.NoError(t, err)
	r.flow.LockWait = 1
	refusal := r.requireRefusal(rollbackRequest(), hold.KindUnreachable, "lock_timeout")
	require.NoError(t, held.Release())
	if m := r.readManifest(); m.Intent != nil || m.Rollback != nil {
		t.Errorf("after %v the record has intent %+v, rollback %+v", refusal, m.Intent, m.Rollback)
	}
	if state := fence.ReadSelector(r.flow.Place).State; state != fence.SelectorSelection {
		t.Errorf("the selector is %v", state)
	}
	r.appendCommits(authority.KindSQLite, "free", 1)
	r.flow.LockWait = 2 * time.Second
	if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != "3" {
		t.Errorf("exported %s transactions, want 3", got)
	}
	var why []string
	for _, q := range r.readManifest().Quarantine {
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
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "after", 1)
	unreadable := func(path string) error { return errors.Join(os.Remove(path), os.Mkdir(path, 0o700)) }
	written := r.beforeExportOpen(exportUse{writing: true}, 0, func(string) error { r.appendCommits(authority.KindSQLite, "late", 1); return nil })
	stop := r.beforeExportOpen(exportUse{fenced: true}, 0, unreadable)
	r.requireRefusal(rollbackRequest(), hold.KindUnreachable, string(authority.ReasonReadUnavailable))
	stop()
	written()
	r.requireAuthority(authority.KindSQLite)
	r.appendCommits(authority.KindSQLite, "free", 1)

	database := filepath.Join(r.flow.Folder.Quarantine(r.readManifest().MigrationID), filepath.Base(r.flow.Place.Database()))
	retired := filepath.Join(r.flow.Folder.Retired(r.readManifest().MigrationID), filepath.Base(r.flow.Place.Journal()))
	called := r.beforeJournalReread(originalSelectorState(r), func() { require.NoError(t, errors.Join(unreadable(database), unreadable(retired))) })
	if got := r.run(rollbackRequest()).Facts["exported_transactions"]; got != "3" || !called() {
		t.Errorf("exported %s transactions, want 3", got)
	}
	r.requireAuthority(authority.KindFile)
	var found []string
	for _, i := range r.readManifest().Incidents {
		found = append(found, i.Code+" "+i.Detail)
	}
	want := []string{"set_aside_unreadable file: ", "set_aside_unreadable sqlite: ", "set_aside_unreadable file: "} // of the copy that was given up, and of both stores
	if !slices.EqualFunc(found, want, strings.HasPrefix) || r.readManifest().Phase != manifest.PhaseRolledBack || r.readManifest().Intent != nil {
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
	r.addServer()
	r.migrateToServer()
	away := false
	r.flow.Stores = awayWhen{r.flow.Stores, &away}
	r.beforeJournalReread(originalSelectorState(r), func() { away = true })
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
	if found := r.readManifest().Incidents; !away || len(found) != 1 || found[0].Detail != "postgresql: server_unreachable" {
		t.Errorf("incidents %+v", found)
	}
	away = false
	proof, err := r.flow.Goal().ProveRecord(t.Context())
	require.NoError(t, err)
	for _, s := range proof.Sides {
		if s.Problem != "" {
			t.Errorf("%s, which nobody touched: %s", s.Side, s.Problem)
		}
	}
}
