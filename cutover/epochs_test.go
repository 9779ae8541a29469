package cutover_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// leased is a head as its JSON says, and the records of its leases by Todo.
func (r *rig) leased(s side.History) (at authority.Head, head map[string]any, leases map[string]map[string]any) {
	r.Helper()
	at, err := s.Load(context.Background())
	require.NoError(r.T, err)
	require.NoError(r.T, json.Unmarshal(at.Projection, &head))
	leases = map[string]map[string]any{}
	for _, record := range head["leases"].([]any) {
		lease := record.(map[string]any)
		leases[lease["todo_id"].(string)] = lease
	}
	return at, head, leases
}

// epochs are those of the leases in the store that has the Goal.
func (r *rig) epochs(kind authority.Kind) map[string]float64 {
	r.Helper()
	s := r.openStore(kind, side.AccessUntouched)
	_, _, leases := r.leased(s)
	require.NoError(r.T, s.Close())
	epochs := map[string]float64{}
	for todo, lease := range leases {
		epochs[todo] = lease["lease_epoch"].(float64)
	}
	return epochs
}

// gives has a Todo leased three times more, and one that never was for the first time. It returns their epochs.
func (r *rig) gives(kind authority.Kind) map[string]float64 {
	r.Helper()
	s := r.openStore(kind, side.AccessWrite)
	at, head, leases := r.leased(s)
	again := slices.Sorted(maps.Keys(leases))[0]
	first := ""
	for _, record := range head["todos"].([]any) {
		todo := record.(map[string]any)
		if id := todo["todo_id"].(string); leases[id] == nil && todo["archive_state"] != "archive" {
			first = id
		}
	}
	epoch := leases[again]["lease_epoch"].(float64) + 3
	leases[again]["lease_epoch"] = epoch
	leases[first] = maps.Clone(leases[again])
	leases[first]["todo_id"], leases[first]["lease_epoch"] = first, 1.0
	records := []any{}
	for _, todo := range slices.Sorted(maps.Keys(leases)) {
		for key, value := range leases[todo] {
			if number, is := value.(float64); is {
				leases[todo][key] = int(number)
			}
		}
		records = append(records, leases[todo])
	}
	changed := map[string]json.RawMessage{}
	require.NoError(r.T, json.Unmarshal(at.Projection, &changed))
	changed["leases"] = fixture.Canonical(records)
	text, err := json.Marshal(changed)
	require.NoError(r.T, err)
	_, err = s.Commit(context.Background(), authority.CommitRequest{Expected: at.Revision, OperationID: "leases-given",
		Events: []byte("[]"), Projection: text, Receipts: []byte("[]")})
	require.NoError(r.T, errors.Join(err, s.Close()))
	return map[string]float64{again: epoch, first: 1}
}

// above fails unless the next lease of each Todo gets an epoch that no earlier lease had.
func (r *rig) above(kind authority.Kind, given map[string]float64) {
	r.Helper()
	now := r.epochs(kind)
	for todo, epoch := range given {
		if now[todo] < epoch {
			r.Errorf("%s had a lease of epoch %v, and its next one gets %v", todo, epoch, now[todo]+1)
		}
	}
	r.appendCommits(kind, "on", 1)
}

// unanswered are stores in which a candidate takes its rows, and the answer is lost.
type unanswered struct{ side.Stores }

func (u unanswered) Candidate(ctx context.Context, ref side.Ref) (bootstrap.Candidate, error) {
	candidate, err := u.Stores.Candidate(ctx, ref)
	return silent{candidate}, err
}

type silent struct{ bootstrap.Candidate }

func (s silent) Seal(ctx context.Context) error {
	return errors.Join(s.Candidate.Seal(ctx), errors.New("the answer was lost"))
}

// A lease's epoch never falls, also when commits are given up: here with a database that was restored from a backup, whose
// last leases `status` had seen.
func TestEpochsAboveThoseOfARewoundTarget_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newFullRig(t, "goal-file-v1")
	r.run(cutover.Request{Command: cutover.CommandImport, To: cutover.Target{Kind: authority.KindSQLite}})
	backup, err := os.ReadFile(filepath.Join(r.flow.Folder.Staging(r.readManifest().MigrationID), filepath.Base(r.flow.Place.Database())))
	require.NoError(t, err)
	r.appendCommits(authority.KindFile, "more", 2)
	r.migrateToSQLite()
	given := r.gives(authority.KindSQLite)
	seen, err := r.flow.Status(t.Context())
	require.NoError(t, err)
	newest := seen.Position.Newest()
	require.NoError(t, side.Remember(t.Context(), r.flow.Goal(), newest))
	busy := r.flow.Goal() // a later look finds one commit more, and cannot read the leases
	busy.Stores = unopenableStores{busy.Stores, r.flow.Place.Database(), side.AccessUntouched}
	newest.Cursor++
	require.NoError(t, side.Remember(t.Context(), busy, newest))
	require.NoError(t, os.WriteFile(r.flow.Place.Database(), backup, 0o600))

	r.run(cutover.Request{Command: cutover.CommandRollback, Accept: []manifest.Accepted{{Hold: hold.TargetRewound, Record: "231", Owner: "ops", Reason: "there is no newer backup"}}})
	r.requireAuthority(authority.KindFile)
	r.above(authority.KindFile, given)
}

// Here a journal is restored, grants leases, and then fails verification. The store that the Goal
// had left is fenced, and takes no write until its epochs are above those of the journal.
func TestEpochsAboveThoseThatWereGivenUp_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, kind := range []authority.Kind{authority.KindSQLite, authority.KindPostgreSQL} {
		t.Run(string(kind), func(t *testing.T) {
			r := newFullRig(t, "goal-file-v1")
			older, err := os.ReadFile(r.flow.Place.Journal())
			require.NoError(t, err)
			if kind == authority.KindPostgreSQL {
				r.addServer()
				r.migrateToServer()
			} else {
				r.migrateToSQLite()
			}
			r.appendCommits(kind, "kept", 1)
			var given map[string]float64
			r.beforeJournalReread(originalSelectorState(r), func() {
				require.NoError(t, os.WriteFile(r.flow.Place.Journal(), older, 0o600))
				r.commitIgnoringFence(r.flow.Place.Journal())
				given = r.gives(authority.KindFile)
			})
			r.requireRefusal(rollbackRequest(), hold.KindUnproved, "incident")
			if len(given) != 2 {
				t.Fatal("the published journal was not read")
			}
			giveUp := cutover.Request{Command: cutover.CommandAbort, Accept: []manifest.Accepted{{Hold: hold.CommitsLost, Record: "233", Owner: "ops", Reason: "the journal is wrong"}}}
			if kind == authority.KindPostgreSQL { // it dies when the server has the epochs, and has not opened the Goal
				good := r.flow.Stores
				r.flow.Stores = unanswered{good}
				if _, err := r.tryRun(giveUp); err == nil {
					t.Fatal("an abort went through that did not end")
				}
				r.flow.Stores, giveUp = good, cutover.Request{Command: cutover.CommandResume}
			}
			r.run(giveUp)
			r.requireAuthority(kind)
			if fence.ReadSelector(r.flow.Place).State != fence.SelectorSelection {
				t.Error("the selector names nothing")
			}
			r.above(kind, given)
		})
	}
}
