package cutover_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// leaseEpochs maps a Todo's id to the epoch of its last lease.
type leaseEpochs map[string]float64

// grantLeases leases one Todo three more times, and another for the first time. It returns their epochs.
func grantLeases(r *rig.Rig, kind authority.Kind) leaseEpochs {
	r.Helper()
	history := r.OpenStore(kind, driver.AccessWrite)
	head, err := history.Load(r.Context())
	require.NoError(r.T, err)
	var decoded rig.DecodedHead
	require.NoError(r.T, json.Unmarshal(head.Projection, &decoded))
	leases := decoded.Records("leases")

	leasedBefore := slices.Sorted(maps.Keys(leases))[0]
	epoch := leases[leasedBefore]["lease_epoch"].(float64) + 3
	leases[leasedBefore]["lease_epoch"] = epoch

	var neverLeased string
	for id, todo := range decoded.Records("todos") {
		if leases[id] == nil && todo["archive_state"] != "archive" {
			neverLeased = max(neverLeased, id)
		}
	}
	leases[neverLeased] = maps.Clone(leases[leasedBefore])
	leases[neverLeased]["todo_id"] = neverLeased
	leases[neverLeased]["lease_epoch"] = 1

	_, err = history.Commit(r.Context(), authority.CommitRequest{
		Expected:    head.Revision,
		OperationID: "leases-given",
		Events:      []byte("[]"),
		Projection:  replaceLeases(r.T, head.Projection, leases),
		Receipts:    []byte("[]"),
	})
	require.NoError(r.T, err)
	require.NoError(r.T, history.Close())
	return leaseEpochs{leasedBefore: epoch, neverLeased: 1}
}

// replaceLeases returns the projection with these leases, in the order of their Todos.
func replaceLeases(t *testing.T, projection []byte, leases map[string]map[string]any) []byte {
	t.Helper()
	var records []any
	for _, todo := range slices.Sorted(maps.Keys(leases)) {
		records = append(records, leases[todo])
	}
	var fields map[string]json.RawMessage
	require.NoError(t, json.Unmarshal(projection, &fields))
	fields["leases"] = fixture.Canonical(records)
	text, err := json.Marshal(fields)
	require.NoError(t, err)
	return text
}

// assertEpochsAtLeast fails unless the next lease of each Todo gets an epoch that no earlier lease had.
func assertEpochsAtLeast(r *rig.Rig, kind authority.Kind, granted leaseEpochs) {
	r.Helper()
	var head rig.DecodedHead
	require.NoError(r.T, json.Unmarshal(r.ReadHead(kind).Projection, &head))
	leases := head.Records("leases")
	for todo, epoch := range granted {
		require.Contains(r.T, leases, todo, "a Todo's epoch was forgotten")
		assert.GreaterOrEqual(r.T, leases[todo]["lease_epoch"], epoch, "the epoch of %s fell", todo)
	}
}

// setLeasesRunning marks every lease as running, and returns their Todos.
func setLeasesRunning(r *rig.Rig, kind authority.Kind) []string {
	r.Helper()
	history := r.OpenStore(kind, driver.AccessWrite)
	head, err := history.Load(r.Context())
	require.NoError(r.T, err)
	var decoded rig.DecodedHead
	require.NoError(r.T, json.Unmarshal(head.Projection, &decoded))
	leases := decoded.Records("leases")
	for _, lease := range leases {
		lease["status"] = "active"
	}
	_, err = history.Commit(r.Context(), authority.CommitRequest{
		Expected:    head.Revision,
		OperationID: "leases-running",
		Events:      []byte("[]"),
		Projection:  replaceLeases(r.T, head.Projection, leases),
		Receipts:    []byte("[]"),
	})
	require.NoError(r.T, errors.Join(err, history.Close()))
	return slices.Collect(maps.Keys(leases))
}

func TestRollbackOfAMissingTargetReleasesOnlySupersededLeases_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewFull(t, "goal-file-v1")
	running := setLeasesRunning(r, authority.KindFile)
	require.Greater(t, len(running), 1)
	r.MigrateToSQLite()
	granted := grantLeases(r, authority.KindSQLite)
	require.NoError(t, storeops.SaveLastSeen(t.Context(), r.Flow.Goal(), r.PeekAtStatus().Position.Newest()))
	require.NoError(t, os.Remove(r.Flow.Place.Database()))

	r.Run(request.Request{
		Command: request.CommandRollback,
		Accept:  []manifest.Accepted{{Hold: hold.TargetRewound, Record: "0", Owner: "ops", Reason: "no backup"}},
	})

	var head rig.DecodedHead
	require.NoError(t, json.Unmarshal(r.ReadHead(authority.KindFile).Projection, &head))
	for _, todo := range running {
		_, isSuperseded := granted[todo]
		assert.Equal(t, isSuperseded, head.Records("leases")[todo]["status"] == "released", todo)
	}
}

// lostSealAnswerStores seal a candidate, and then report a failure.
type lostSealAnswerStores struct{ driver.Drivers }

func (s lostSealAnswerStores) Candidate(ctx context.Context, ref driver.Ref) (authority.Candidate, error) {
	candidate, err := s.Drivers.Candidate(ctx, ref)
	return lostSealAnswerCandidate{candidate}, err
}

type lostSealAnswerCandidate struct{ authority.Candidate }

func (c lostSealAnswerCandidate) Seal(ctx context.Context) error {
	return errors.Join(c.Candidate.Seal(ctx), errors.New("the answer was lost"))
}

func TestRollbackOfARewoundTargetKeepsTheEpochsThatStatusSaw_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewFull(t, "goal-file-v1")
	r.Run(rig.RequestToSQLite(request.CommandImport))
	backup := r.ReadText(r.StagedRef().Path)
	r.AppendCommits(authority.KindFile, "more", 2)
	r.MigrateToSQLite()
	granted := grantLeases(r, authority.KindSQLite)
	newest := r.PeekAtStatus().Position.Newest()
	require.NoError(t, storeops.SaveLastSeen(t.Context(), r.Flow.Goal(), newest))

	// A later status finds one more commit, but cannot read the leases.
	stopInterrupting := r.InterruptAtOpen(r.Flow.Place.Database(), driver.AccessReadOnly)
	newest.Cursor++
	require.NoError(t, storeops.SaveLastSeen(t.Context(), r.Flow.Goal(), newest))
	stopInterrupting()
	rig.WriteFile(t, r.Flow.Place.Database(), []byte(backup))

	r.Run(request.Request{
		Command: request.CommandRollback,
		Accept:  []manifest.Accepted{{Hold: hold.TargetRewound, Record: "231", Owner: "ops", Reason: "no newer backup"}},
	})

	r.RequireAuthority(authority.KindFile)
	assertEpochsAtLeast(r, authority.KindFile, granted)
	r.AppendCommits(authority.KindFile, "later", 1)
}

// failRollbackAfterLeases runs a rollback whose published journal is replaced by an older one. That journal
// grants leases before it fails verification.
func failRollbackAfterLeases(r *rig.Rig, restoreJournal func()) (granted leaseEpochs) {
	r.Helper()
	r.BeforeJournalReread(fence.SelectorAbsent, func() {
		restoreJournal()
		r.CommitIgnoringFence(r.Flow.Place.Journal())
		granted = grantLeases(r, authority.KindFile)
	})
	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "incident")
	require.Len(r.T, granted, 2, "the published journal was not read")
	return granted
}

func TestAbortKeepsTheEpochsOfCommitsThatItGivesUp_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	abort := request.Request{
		Command: request.CommandAbort,
		Accept:  []manifest.Accepted{{Hold: hold.CommitsLost, Record: "233", Owner: "ops", Reason: "wrong journal"}},
	}

	t.Run("SQLite", func(t *testing.T) {
		r := rig.NewFull(t, "goal-file-v1")
		restoreJournal := r.BackUpFile(r.Flow.Place.Journal())
		r.MigrateToSQLite()
		r.AppendCommits(authority.KindSQLite, "kept", 1)
		granted := failRollbackAfterLeases(r, restoreJournal)

		r.Run(abort)

		r.RequireAuthority(authority.KindSQLite)
		r.RequireSelectorState(fence.SelectorSelection)
		assertEpochsAtLeast(r, authority.KindSQLite, granted)
		r.AppendCommits(authority.KindSQLite, "later", 1)
	})

	t.Run("PostgreSQL, resumed", func(t *testing.T) {
		r := rig.NewFull(t, "goal-file-v1")
		restoreJournal := r.BackUpFile(r.Flow.Place.Journal())
		r.AddServer()
		r.MigrateToServer()
		r.AppendCommits(authority.KindPostgreSQL, "kept", 1)
		granted := failRollbackAfterLeases(r, restoreJournal)

		// The abort stops when the server has the epochs, and has not yet opened the Goal.
		stores := r.Flow.Stores
		r.Flow.Stores = lostSealAnswerStores{stores}
		_, err := r.TryRun(abort)
		require.Error(t, err, "the abort succeeded without the server's answer")
		r.Flow.Stores = stores
		r.Run(request.Request{Command: request.CommandResume})

		r.RequireAuthority(authority.KindPostgreSQL)
		r.RequireSelectorState(fence.SelectorSelection)
		assertEpochsAtLeast(r, authority.KindPostgreSQL, granted)
		r.AppendCommits(authority.KindPostgreSQL, "later", 1)
	})
}
