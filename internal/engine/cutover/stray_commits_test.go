package cutover_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A journal has no fence of its own. In these tests, a program that ignores the selector writes to one.

// requireStatusNamesStrayCommit checks that status reports the commit of CommitIgnoringFence, and no other.
func requireStatusNamesStrayCommit(r *rig.Rig) {
	r.Helper()
	status := r.PeekAtStatus()
	require.Len(r.T, status.Tripped, 1, "status must report one stray commit")
	require.EqualValues(r.T, r.Rows+1, status.Tripped[0].Cursor, "status names the wrong cursor")
	require.Equal(r.T, "rogue-1", status.Tripped[0].OperationID, "status names the wrong operation")
}

func TestStrayCommitOnTheFrozenJournalStopsPromoteAndSurvivesAbort(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)

	r.CommitIgnoringFence(r.Flow.Place.Journal())

	requireStatusNamesStrayCommit(r)
	r.RequireRefusal(request.Request{Command: request.CommandPromote}, failure.KindRefused, "source_written")

	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireAuthority(authority.KindFile)
	assert.EqualValues(t, r.Rows+1, r.ReadHead(authority.KindFile).Cursor, "the stray commit was lost")

	// The aborted migration does not obstruct the next one.
	r.MigrateToSQLite()
}

func TestRollbackQuarantinesARetiredJournalOnceItsStrayCommitIsAccepted(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewAfterCutover(t, "goal-file-v0")
	r.AppendCommits(authority.KindSQLite, "after", 3)
	r.CommitIgnoringFence(r.RetiredJournalPath())
	requireStatusNamesStrayCommit(r)
	rollback := rig.RollbackRequest()
	refusal := r.RequireRefusal(rollback, failure.KindRefused, "retired_store_written")
	rollback.Accept = []manifest.Accepted{
		{Hold: "retired_store_written", Record: refusal.Holds[0].Record, Owner: "ops", Reason: "a stray script"},
	}

	r.Run(rollback)

	r.RequireAuthority(authority.KindFile)
	quarantine := r.ReadManifest().Quarantine
	require.Len(t, quarantine, 2, "the target and the retired journal must be in quarantine")
	r.RequireManifestVerifies()

	t.Run("the rebuilt journal has the original receipts and revisions", func(t *testing.T) {
		r := r.In(t)

		r.RequireFixtureReceipts(authority.KindFile, "goal-file-v0")
		r.RequireFixtureRevisions("goal-file-v0")
	})

	t.Run("the rebuilt journal has only the target's commits", func(t *testing.T) {
		r := r.In(t)
		journal := r.OpenStore(authority.KindFile, driver.AccessReadOnly)
		defer journal.Close()

		_, err := journal.Receipt(t.Context(), "rogue-1")

		assert.ErrorIs(t, err, authority.ErrMissing, "the stray commit came back")
		assert.EqualValues(t, r.Rows+3, r.ReadHead(authority.KindFile).Cursor, "the journal ends at the wrong commit")
	})

	t.Run("verification reports a changed or missing file in quarantine", func(t *testing.T) {
		r := r.In(t)
		for _, entry := range quarantine {
			path := filepath.Join(r.Flow.Place.Root(), entry.Where)
			restore := r.BackUpFile(path)

			damagetest.Edit(t, path, flipMiddleBit)
			assert.Equal(t, entry.Where, findLastStoreWithAProblem(r), "the changed file is not reported")

			require.NoError(t, os.Remove(path))
			assert.Equal(t, entry.Where, findLastStoreWithAProblem(r), "the missing file is not reported")

			restore()
		}
	})
}

// findLastStoreWithAProblem verifies the manifest, and returns the location of the last store that fails.
func findLastStoreWithAProblem(r *rig.Rig) (location string) {
	r.Helper()
	proof, err := r.Flow.Goal().VerifyManifest(r.Context())
	require.NoError(r.T, err)
	for _, store := range proof.Sides {
		if store.Problem != "" {
			location = store.Where
		}
	}
	return location
}

func TestRollbackReplacesAJournalRestoredByHandOnlyIfThatIsAccepted_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewAfterCutover(t, "goal-file-v1")
	rig.WriteFile(t, r.Flow.Place.Journal(), []byte(r.ReadText(r.RetiredJournalPath())))
	rollback := rig.RollbackRequest()

	refusal := r.RequireRefusal(rollback, failure.KindRefused, "retired_store_written")

	for _, h := range refusal.Holds {
		accepted := manifest.Accepted{Hold: h.Code, Record: h.Record, Owner: "ops", Reason: "restored by mistake"}
		rollback.Accept = append(rollback.Accept, accepted)
	}
	r.Run(rollback)

	r.RequireAuthority(authority.KindFile)
	r.RequireFixtureReceipts(authority.KindFile, "goal-file-v1")
}

// frozenJournalHookStores calls afterClose whenever a journal is closed that was opened while the Goal was frozen.
type frozenJournalHookStores struct {
	driver.Drivers
	place      authority.Place
	afterClose func()
}

func (s frozenJournalHookStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	store, err := s.Drivers.Open(ctx, ref)
	if err == nil && ref.Kind == authority.KindFile && fence.ReadSelector(s.place).State == fence.SelectorFrozen {
		store = closeHookJournal{History: store, afterClose: s.afterClose}
	}
	return store, err
}

type closeHookJournal struct {
	authority.History
	afterClose func()
}

func (j closeHookJournal) Close() error {
	defer j.afterClose()
	return j.History.Close()
}

// The commit arrives after the rollback has recorded the target's last commit, and before it moves the target.
func TestRollbackIsUndoneWhenTheTargetJournalTakesAStrayCommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.Run(rig.CutoverTo(authority.KindFile))
	r.RequireJournalSelected()
	committed := false
	commitOnce := func() {
		if !committed {
			committed = true // set first, because the commit closes a journal too
			r.CommitIgnoringFence(r.Flow.Place.Journal())
		}
	}
	stores := r.Flow.Stores
	r.Flow.Stores = frozenJournalHookStores{Drivers: stores, place: r.Flow.Place, afterClose: commitOnce}

	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "target_moved_while_frozen")
	r.Flow.Stores = stores

	r.RequireJournalSelected()
	assert.EqualValues(t, r.Rows+1, r.ReadHead(authority.KindFile).Cursor, "the stray commit was lost")

	r.Run(rig.RollbackRequest())
	r.RequireReceipt(authority.KindSQLite, "rogue-1")
}
