package follow_test

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

var rows = authority.Cursor(fixture.ShortRows)

// A coverage gate counts what was committed since the copy follows, and nothing that was copied before.
func TestOnlyWhatWasFollowedCounts(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.do(request.Request{Command: request.CommandImport, To: toSQLite})
	gate := request.Request{Command: request.CommandCompare, Parity: parity.Options{MinimumOperations: 3, RequireEventKinds: []string{"lived"}}}
	result, err := r.try(gate)
	_ = refused(t, err, "insufficient_evidence")
	if next := result.Next[0].Do; next.Command != request.CommandImport || !next.Follow {
		t.Errorf("without a following the next command is %+v", next)
	}
	if stand := r.through(rows); stand.Since != rows || stand.Behind() != 0 {
		t.Errorf("at its beginning: %+v", stand)
	}
	r.commits(authority.KindFile, "two", 2)
	if stand := r.through(rows + 2); stand.Since != rows {
		t.Errorf("the second run follows since cursor %s", stand.Since)
	}
	_, err = r.try(gate)
	_ = refused(t, err, "insufficient_evidence")
	if want := fmt.Sprintf("the stores agree, but only 2 of the 3 required operations were committed after cursor %d", rows); failure.AsRefusal(err).Sentence != want {
		t.Errorf("%q, want %q", failure.AsRefusal(err).Sentence, want)
	}
	r.commits(authority.KindFile, "third", 1)
	r.through(rows + 3)
	if got := r.do(gate).Report.Coverage; got.Operations != 3 || got.EventKinds["lived"] != 3 || got.Since != rows {
		t.Errorf("coverage %+v", got)
	}
}

// Whatever makes the source another one ends the following, with a reason of its own.
func TestWhatEndsAFollowing(t *testing.T) {
	for name, c := range map[string]struct {
		reason string
		change func(r *rig)
	}{
		"restored": {"history_rewritten", func(r *rig) {
			require.NoError(r.T, os.Rename(r.flow.Place.Journal()+".before", r.flow.Place.Journal()))
		}},
		"restored, and written to": {"history_rewritten", func(r *rig) {
			require.NoError(r.T, os.Rename(r.flow.Place.Journal()+".before", r.flow.Place.Journal()))
			r.commits(authority.KindFile, "other", 5)
		}},
		"frozen":   {"source_frozen", func(r *rig) { r.do(request.Request{Command: request.CommandFreeze}) }},
		"promoted": {"already_authority", func(r *rig) { r.do(request.Request{Command: request.CommandCutover}) }},
		"denied": {hold.Denied, func(r *rig) {
			r.flow.Principal = "os:#4242" // whose grant was withdrawn
			r.commits(authority.KindFile, "unseen", 1)
		}},
		"aborted": {"migration_over", func(r *rig) { r.do(request.Request{Command: request.CommandAbort}) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			text, err := os.ReadFile(r.flow.Place.Journal())
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(r.flow.Place.Journal()+".before", text, 0o600))
			r.commits(authority.KindFile, "more", 2)
			r.do(request.Request{Command: request.CommandImport, To: toSQLite, Follow: true})
			r.through(rows + 2)
			changed := false
			_, err = r.follows(func(follow.Stand) bool {
				if !changed {
					changed = true
					c.change(r)
				}
				return false
			})
			_ = refused(t, err, c.reason)
		})
	}
}

// A source that is away, and another command of this program, are waited for, and said.
func TestWaitsForTheSource(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.do(request.Request{Command: request.CommandImport, To: toSQLite, Follow: true})
	r.through(rows)
	journal := r.flow.Place.Journal()
	require.NoError(t, os.Rename(journal, journal+".away"))
	_, err := r.follows(func(s follow.Stand) bool {
		if strings.HasPrefix(s.Waits, "the journal") {
			require.NoError(t, os.Rename(journal+".away", journal))
			r.commits(authority.KindFile, "back", 1)
		}
		return s.Proved == rows+1
	})
	require.NoError(t, err)
	lock, err := lockfile.AcquireKernel(t.Context(), r.flow.Folder.OperatorLock(), time.Second, "test")
	require.NoError(t, err)
	r.commits(authority.KindFile, "locked", 1)
	r.flow.LockWait = time.Millisecond
	_, err = r.follows(func(s follow.Stand) bool {
		if strings.HasPrefix(s.Waits, "another command") {
			require.NoError(t, lock.Release())
		}
		return s.Proved == rows+2
	})
	require.NoError(t, err)
}

// A Todo is shown from the copy while both have the same state. Otherwise the refusal says how far apart they are.
func TestReadsWhileBothAreTheSame(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, err := follow.Read(t.Context(), r.flow, "todo")
	_ = refused(t, err, "candidate_missing")
	r.do(request.Request{Command: request.CommandImport, To: toSQLite})
	journal, err := storeops.Query(t.Context(), r.flow.Stores,
		r.flow.Goal().Ref(authority.KindFile, driver.AccessReadOnly), authority.History.Load)
	require.NoError(t, err)
	_, text, _ := strings.Cut(string(journal.Projection), `"todo_id":"`)
	id, _, _ := strings.Cut(text, `"`)
	found, err := follow.Read(t.Context(), r.flow, id)
	require.NoError(t, err)
	if !strings.Contains(string(journal.Projection), string(found.Record)) || found.Cursor != rows || found.Kind != authority.KindSQLite {
		t.Errorf("%+v", found)
	}
	_, err = follow.Read(t.Context(), r.flow, "no-such-todo")
	_ = refused(t, err, "todo_unknown")
	r.commits(authority.KindFile, "newer", 2)
	_, err = follow.Read(t.Context(), r.flow, id)
	if said := refused(t, err, "candidate_behind").Sentence; !strings.Contains(said, "cursor "+rows.String()+" and the source at cursor "+(rows+2).String()) {
		t.Error(said)
	}
}

func TestCutoverFromAFollowingCopy(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.do(request.Request{Command: request.CommandImport, To: toSQLite, Follow: true})
	r.through(rows)
	r.commits(authority.KindFile, "since", 3)
	got := r.do(request.Request{Command: request.CommandCutover})
	if got.Facts["cursor"] != (rows + 3).String() {
		t.Errorf("promoted at cursor %s", got.Facts["cursor"])
	}
	r.commits(authority.KindSQLite, "after", 1)
}

// An old row of either store is damaged, and size and modification time are what the follower recorded.
func TestDamageAfterFollowingIsFoundBeforeTheFreeze(t *testing.T) {
	for name, c := range map[string]struct {
		end    storeops.Role
		place  storeops.Location
		spoil  func(testing.TB, driver.Drivers, driver.Ref, authority.Cursor) bool
		reason string
	}{
		"a byte of the copy":   {storeops.Target, storeops.Staged, damagetest.Byte, "candidate_diverged"},
		"a row of the copy":    {storeops.Target, storeops.Staged, damagetest.Rewrite, "candidate_diverged"},
		"a byte of the source": {storeops.Source, storeops.DefaultLocation, damagetest.Byte, "provider_protocol_violation"},
		"a row of the source":  {storeops.Source, storeops.DefaultLocation, damagetest.Rewrite, "commits_missing"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.do(request.Request{Command: request.CommandImport, To: toSQLite, Follow: true})
			r.through(rows)
			ref, err := r.flow.Goal().Endpoint(r.record(), c.end).Ref(c.place, driver.AccessReadOnly)
			require.NoError(t, err)
			if !c.spoil(t, r.flow.Stores, ref, 3) {
				t.Fatal("nothing was damaged")
			}
			_, err = r.try(request.Request{Command: request.CommandCutover})
			_ = refused(t, err, c.reason)
			if m := r.record(); m.Fence != nil || slices.ContainsFunc(m.Undone, func(u manifest.Undone) bool { return !u.FrozenAt.IsZero() }) {
				t.Error("the Goal was frozen")
			}
		})
	}
}

// A frozen source cannot be followed, and legacy files have no history to follow.
func TestNothingToFollow(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.do(request.Request{Command: request.CommandFreeze, To: toSQLite})
	_, err := r.try(request.Request{Command: request.CommandImport, Follow: true})
	_ = refused(t, err, "source_frozen")
	files := newRig(t)
	require.NoError(t, os.Remove(files.flow.Place.WriterFence()))
	_, err = files.try(request.Request{Command: request.CommandImport, To: toSQLite, Follow: true})
	if said := refused(t, err, "source_not_frozen"); said.Kind != failure.KindRefused {
		t.Error(said)
	}
}

// A record that knows of no following is read and finished.
func TestRecordWithoutAFollowing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.do(request.Request{Command: request.CommandImport, To: toSQLite})
	text, err := os.ReadFile(filepath.Join(r.flow.Folder.Dir(), "manifest.json"))
	require.NoError(t, err)
	if slices.Contains(strings.Split(string(text), `"`), "following") {
		t.Error("an import without --follow writes the field")
	}
	r.do(request.Request{Command: request.CommandCutover})
}

// A record that was put back as it was before the following began does not end it.
func TestRecordPutBack(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.do(request.Request{Command: request.CommandImport, To: toSQLite})
	record := filepath.Join(r.flow.Folder.Dir(), "manifest.json")
	before, err := os.ReadFile(record)
	require.NoError(t, err)
	r.through(rows)
	back := false
	stand, err := r.follows(func(s follow.Stand) bool {
		if !back {
			back = true
			require.NoError(t, os.WriteFile(record, before, 0o600))
			r.commits(authority.KindFile, "later", 1)
		}
		return s.Proved == rows+1
	})
	require.NoError(t, err)
	if stand.Since != rows || r.record().Following == nil {
		t.Errorf("%+v", stand)
	}
}

// A database says with its revisions how many commits it has, and not which. One that was restored and has as many
// again, with the same state, is another history all the same.
func TestRestoredToTheSameLength(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.do(request.Request{Command: request.CommandCutover, To: toSQLite})
	database := r.flow.Place.Database()
	before, err := os.ReadFile(database)
	require.NoError(t, err)
	r.commits(authority.KindSQLite, "lost", 2)
	r.do(request.Request{Command: request.CommandImport, To: request.Target{Kind: authority.KindFile}, Follow: true})
	r.through(rows + 2)
	require.NoError(t, os.WriteFile(database, before, 0o600))
	r.commits(authority.KindSQLite, "other", 2)
	looks := 0
	_, err = r.follows(func(follow.Stand) bool { looks++; return looks > 3 })
	_ = refused(t, err, "history_rewritten")
}

// How far the copy had come is what a preview says and its execution keeps, although it has gone on: whether the history
// is long enough to ask for a qualification depends on it.
func TestPreviewKeepsItsLength(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.do(request.Request{Command: request.CommandImport, To: toSQLite, Follow: true})
	r.through(rows)
	r.commits(authority.KindFile, "more", 2)
	r.through(rows + 2)
	lines := map[string]request.Request{}
	for _, operation := range []string{"another", "kept"} {
		preview, err := r.flow.Run(t.Context(), request.Request{Command: request.CommandCutover, OperationID: operation})
		require.NoError(t, err)
		if lines[operation] = preview.Next[0].Do; preview.Next[0].Do.Through != rows+2 || preview.Plan.Target.Copied != rows+2 {
			t.Errorf("previewed through %s, copied through %s", preview.Next[0].Do.Through, preview.Plan.Target.Copied)
		}
	}
	r.commits(authority.KindFile, "since", 1)
	r.through(rows + 3)
	another := lines["another"]
	another.Through = rows
	_, err := r.flow.Run(t.Context(), another)
	_ = refused(t, err, "plan_changed")
	_, err = r.flow.Run(t.Context(), lines["kept"])
	require.NoError(t, err)
}

// A copy that somebody changed since it was compared is found before the Goal is frozen, and not after agents work on it.
func TestChangedCopyIsNotPromoted(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.do(request.Request{Command: request.CommandImport, To: toSQLite, Follow: true})
	r.through(rows)
	staged, err := r.flow.Goal().Endpoint(r.record(), storeops.Target).Ref(storeops.Staged, driver.AccessReadOnly)
	require.NoError(t, err)
	db, err := sql.Open("sqlite", staged.Path)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), "UPDATE commits SET receipts = '[]' WHERE cursor = 7")
	require.NoError(t, errors.Join(err, db.Close()))
	result, err := r.try(request.Request{Command: request.CommandCutover})
	_ = refused(t, err, "candidate_diverged")
	if next := result.Next[0].Do.Command; next != request.CommandAbort {
		t.Errorf("the first way on is %s", next)
	}
	if r.record().Fence != nil {
		t.Error("the goal was frozen for it")
	}
	_, err = r.try(request.Request{Command: request.CommandCompare})
	_ = refused(t, err, "candidate_diverged")
	r.commits(authority.KindFile, "still", 1)
}

// What is previewed while a copy follows can be executed, although the copy has gone on.
func TestCommandsBesideAFollowing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.do(request.Request{Command: request.CommandImport, To: toSQLite, Follow: true})
	r.through(rows)
	for i, command := range []string{request.CommandCompare, request.CommandAbort} {
		preview, err := r.flow.Run(t.Context(), request.Request{Command: command, OperationID: "beside-" + command})
		require.NoError(t, err)
		r.commits(authority.KindFile, command, 1)
		r.through(rows + authority.Cursor(i) + 1)
		_, err = r.flow.Run(t.Context(), preview.Next[0].Do)
		require.NoError(t, err)
	}
}

// A following that a service manager starts again and again does not make the record longer each time.
func TestStartedAgainAndAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.do(request.Request{Command: request.CommandImport, To: toSQLite, Follow: true})
	r.through(rows)
	staged, err := r.flow.Goal().Endpoint(r.record(), storeops.Target).Ref(storeops.Staged, driver.AccessReadOnly)
	require.NoError(t, err)
	require.NoError(t, os.Remove(staged.Path))
	_, err = r.flow.Run(t.Context(), request.Request{Command: request.CommandCutover, OperationID: "without-it"})
	require.NoError(t, err) // it copies everything again
	for range 3 {
		_, err := r.follows(func(follow.Stand) bool { return false })
		_ = refused(t, err, "parity_differs")
	}
	if verdicts := r.record().Verdicts; len(verdicts) != 2 || verdicts[1].Passed {
		t.Errorf("%+v", verdicts)
	}
}
