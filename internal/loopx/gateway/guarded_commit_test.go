//go:build unix

package gateway

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// newGuardedRig has a migration folder, and one commit.
func newGuardedRig(t *testing.T) *rig {
	r := newRig(t, pgtest.New(t))
	require.NoError(t, os.MkdirAll(r.place.Migration(), 0o700))
	r.expect(r.call("commit", commitFields(1)), wasApplied)
	return r
}

var wasApplied = fields{"status": "applied"}

func withLeaseEpoch(epoch int) fields {
	leases := []fields{{"todo_id": "a", "lease_epoch": epoch}, {"todo_id": "b", "lease_epoch": epoch}}
	return fields{"next_projection": fields{"leases": leases}}
}

// copyDatabase returns a copy with the commits so far.
func (r *rig) copyDatabase() *pgtest.Database {
	r.db.Exec(r, "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = '"+r.role+"'")
	copied, drop := r.db.Copy(r)
	r.Cleanup(drop)
	return copied
}

func (r *rig) refIn(db *pgtest.Database) driver.Ref {
	return driver.Ref{
		Kind:     authority.KindPostgreSQL,
		Goal:     "shop",
		Tenant:   "acme",
		Identity: identity,
		Server:   db.DSN(r.role),
		Access:   driver.AccessWrite,
	}
}

// commitUnguarded commits as another host does.
func (r *rig) commitUnguarded(db *pgtest.Database, operation string) (authority.CommitRequest, authority.Applied) {
	server, err := stores.Opener{}.Open(r.Context(), r.refIn(db))
	require.NoError(r, err)
	defer server.Close()
	head, err := server.Load(r.Context())
	require.NoError(r, err)
	commit := authority.CommitRequest{
		Expected:    head.Revision,
		OperationID: operation,
		Events:      []byte("[]"),
		Receipts:    []byte("[]"),
		Projection:  []byte(`{"leases":[{"lease_epoch":7,"todo_id":"a"}]}`),
	}
	applied, err := server.Commit(r.Context(), commit)
	require.NoError(r, err)
	return commit, applied
}

func TestADirectConnectionRecordsItsCommitAndLeaseEpochs(t *testing.T) {
	t.Parallel()
	r := newGuardedRig(t)
	require.NoError(t, manifest.Open(r.place).ResetSeen(seenAt(t, r.place).WithEpochs(map[string]int64{"a": 5})))
	r.commitUnguarded(r.db, "of-another-host")

	r.expect(r.call("commit", commitFields(3), withLeaseEpoch(2)), wasApplied)
	r.expect(r.call("commit", commitFields(5), withLeaseEpoch(9)), fields{"status": "conflict"})

	assert.Equal(t, manifest.Seen{
		Identity:   identity,
		Cursor:     3,
		Mark:       r.db.Text(t, "SELECT encode(seal, 'hex') FROM loopx_control_plane.loopx_migrate_seals WHERE cursor = 3"),
		Operations: []string{"op-3", "of-another-host", "op-1"},
		Epochs:     map[string]int64{"a": 5, "b": 2},
	}, seenAt(t, r.place))
}

func TestADirectConnectionTakesNoCommitAfterALoss(t *testing.T) {
	t.Parallel()
	for name, privilege := range map[string]string{"with checksums": "TRUNCATE", "without checksums": "SELECT"} {
		t.Run(name, func(t *testing.T) {
			r := newGuardedRig(t)
			r.db.Exec(t, "REVOKE "+privilege+" ON loopx_control_plane.loopx_migrate_seals FROM "+r.role)
			lagging := r.copyDatabase()
			r.expect(r.call("commit", commitFields(2)), wasApplied)
			evidence := seenAt(t, r.place)
			r.serve(lagging.DSN(r.role), time.Minute)

			refusal := r.call("commit", commitFields(2), fields{"operation_id": "next"})
			r.expect(refusal, failedFields("commits_missing"))
			assert.Contains(t, refusal["reason"], "loopx-migrate status")
			r.expect(r.call("load"), fields{"status": "loaded"})
			assert.Contains(t, fmt.Sprint(r.call("check")), "commits_missing")
			r.commitUnguarded(lagging, "of-another-host")
			r.expect(r.call("commit", commitFields(3)), failedFields("commits_missing"))
			assert.Equal(t, evidence, seenAt(t, r.place), "the record of the loss has changed")

			require.NoError(t, manifest.Open(r.place).ResetSeen(manifest.Seen{})) // as adopt does
			r.expect(r.call("commit", commitFields(3)), wasApplied)
		})
	}
}

func TestCommitThatWasAppendedAgainIsNotMissing(t *testing.T) {
	t.Parallel()
	r := newGuardedRig(t)
	lagging := r.copyDatabase()
	r.expect(r.call("commit", commitFields(2)), wasApplied)
	r.commitUnguarded(lagging, "op-2") // it has another checksum there
	r.serve(lagging.DSN(r.role), time.Minute)

	r.expect(r.call("commit", commitFields(3)), wasApplied)
}

func TestLaggingStandbyIsNoProofOfALoss(t *testing.T) {
	t.Parallel()
	r := newRig(t, pgtest.Own(t).Database(t))
	require.NoError(t, os.MkdirAll(r.place.Migration(), 0o700))
	standby := r.db.On(r.db.Standby(t))
	standby.Exec(t, "SELECT pg_wal_replay_pause()")
	r.db.WaitForNobody(t)
	r.expect(r.call("commit", commitFields(1)), wasApplied)
	g := &storeops.Goal{Place: r.place, Folder: manifest.Open(r.place), Stores: stores.Opener{}}

	_, err := storeops.AdmitCommit(t.Context(), g, r.refIn(standby), storeops.OwnDatabase)

	assert.NoError(t, err)
}

func TestUnusableRecordStopsNoDirectCommit(t *testing.T) {
	t.Parallel()
	r := newGuardedRig(t)
	path := filepath.Join(r.place.Migration(), "seen.json")
	require.NoError(t, os.WriteFile(path, []byte("damaged"), 0o600))

	r.expect(r.call("commit", commitFields(2), withLeaseEpoch(1)), wasApplied)

	text, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, "damaged", string(text), "status can no longer report the damage")
}

func TestGuardRecordsOnlyEpochsInDoubt(t *testing.T) {
	t.Parallel()
	r := newGuardedRig(t)
	g := &storeops.Goal{Place: r.place, Folder: manifest.Open(r.place), Stores: stores.Opener{}}
	first := seenAt(t, r.place)
	commit, applied := r.commitUnguarded(r.db, "second")
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	reset := func(to manifest.Seen) func() error { return func() error { return g.Folder.ResetSeen(to) } }
	for _, c := range []struct {
		name        string
		checking    context.Context
		database    storeops.SeenDatabase
		meanwhile   func() error
		isAmbiguous bool
		want        authority.Cursor
	}{
		{name: "no doubt", want: 2},
		{name: "a failed check", checking: cancelled, want: 1},
		{name: "an ambiguous commit", isAmbiguous: true, want: 1},
		{name: "an unconfirmed database", database: storeops.UnconfirmedDatabase, want: 1},
		{name: "an accepted loss", meanwhile: reset(manifest.Seen{}), want: 0},
		{name: "a later commit", meanwhile: reset(manifest.Seen{Identity: identity, Cursor: 3}), want: 3},
		{name: "another selector", meanwhile: func() error { return os.Remove(r.place.Selector()) }, want: 1},
	} {
		require.NoError(t, g.Folder.ResetSeen(first))
		guard, err := storeops.AdmitCommit(cmp.Or(c.checking, t.Context()), g, r.refIn(r.db), c.database)
		require.NoError(t, err, c.name)
		if c.meanwhile != nil {
			require.NoError(t, c.meanwhile())
		}
		outcome := applied
		if c.isAmbiguous {
			outcome = authority.Applied{}
		}

		err = guard.Record(t.Context(), commit, outcome)

		assert.Equal(t, c.checking != nil, err != nil, "%s: %v", c.name, err)
		assert.Equal(t, c.want, seenAt(t, r.place).Cursor, c.name)
		assert.Equal(t, map[string]int64{"a": 7}, seenAt(t, r.place).Epochs, c.name)
	}
}

func TestGuardRecordsACommitThatTheServerLosesAtOnce(t *testing.T) {
	t.Parallel()
	r := newGuardedRig(t)
	lagging := r.copyDatabase()
	g := &storeops.Goal{Place: r.place, Folder: manifest.Open(r.place), Stores: stores.Opener{}}
	guard, err := storeops.AdmitCommit(t.Context(), g, r.refIn(lagging), storeops.OwnDatabase)
	require.NoError(t, err)
	commit, applied := r.commitUnguarded(r.db, "lost")
	r.commitUnguarded(lagging, "of-another-host")

	require.NoError(t, guard.Record(t.Context(), commit, applied))

	assert.Equal(t, []string{"lost", "op-1"}, seenAt(t, r.place).Operations)
	_, err = storeops.AdmitCommit(t.Context(), g, r.refIn(lagging), storeops.OwnDatabase)
	assert.ErrorIs(t, err, storeops.ErrCommitsMissing)
}

func TestGuardCostsTwoRoundTrips(t *testing.T) {
	t.Parallel()
	r := newRig(t, pgtest.New(t))
	var network pgtest.Network
	r.serve(r.db.URL(r.role, network.Start(t, r.db.Cluster)), time.Minute)
	cursor := 0
	countFewestTrips := func() int64 { // the first commit also connects, and an idle connection is tested
		var trips []int64
		for range 4 {
			cursor++
			network.Trips.Store(0)
			r.expect(r.call("commit", commitFields(cursor)), wasApplied)
			trips = append(trips, network.Trips.Load())
		}
		return slices.Min(trips)
	}

	unguarded := countFewestTrips() // there is no migration folder
	require.NoError(t, os.MkdirAll(r.place.Migration(), 0o700))

	assert.Equal(t, unguarded+2, countFewestTrips())
}

// unopenableStores answers only the guard's first query.
type unopenableStores struct{ driver.Drivers }

func (unopenableStores) Open(context.Context, driver.Ref) (authority.History, error) {
	return nil, context.DeadlineExceeded
}

func TestShorterHistoryIsALossEvenIfItsOperationsCannotBeRead(t *testing.T) {
	t.Parallel()
	r := newGuardedRig(t)
	lagging := r.copyDatabase()
	r.expect(r.call("commit", commitFields(2)), wasApplied)
	g := &storeops.Goal{Place: r.place, Folder: manifest.Open(r.place), Stores: unopenableStores{stores.Opener{}}}

	_, err := storeops.AdmitCommit(t.Context(), g, r.refIn(lagging), storeops.OwnDatabase)
	require.ErrorIs(t, err, storeops.ErrCommitsMissing)

	r.commitUnguarded(lagging, "op-2")
	_, err = storeops.AdmitCommit(t.Context(), g, r.refIn(lagging), storeops.OwnDatabase)
	assert.NoError(t, err, "another checksum alone proves nothing")
}
