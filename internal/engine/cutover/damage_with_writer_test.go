package cutover_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// commitInBackground starts an agent that commits until it is stopped, or the test ends.
func commitInBackground(r *rig.Rig) (_ *rig.Agent, stop func()) {
	r.Helper()
	a := r.NewAgent()
	require.NoError(r.T, a.TryCommit())
	r.Flow.LockWait = time.Minute

	ctx, cancel := context.WithCancel(r.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			_ = a.TryCommit()
			time.Sleep(time.Millisecond) // lets others take the lock
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	r.Cleanup(stop)
	return a, stop
}

type agentStarter func(*rig.Rig) (_ *rig.Agent, stop func())

// runWithEachAgent runs a test on a Goal that was migrated to SQLite at cursor 4 and has 7 commits.
func runWithEachAgent(t *testing.T, test func(*rig.Rig, agentStarter)) {
	for name, startAgent := range map[string]agentStarter{
		"before every open": (*rig.Rig).CommitBeforeEveryOpen,
		"in the background": commitInBackground,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newTinyRigStoredIn(t, authority.KindSQLite)
			r.AppendCommits(authority.KindSQLite, "later", 3)
			test(r, startAgent)
		})
	}
}

// commitPastCheckpoint lets agents work despite a damaged early row: LoopX replays only the rows since the last
// checkpoint.
func commitPastCheckpoint(r *rig.Rig) {
	r.Helper()
	r.AppendCommits(authority.KindSQLite, "checkpoint", 60)
}

func retiredSourceRef(r *rig.Rig) driver.Ref {
	r.Helper()
	ref, err := r.Flow.Goal().Endpoint(r.ReadManifest(), storeops.Source).Ref(storeops.Retired, driver.AccessReadOnly)
	require.NoError(r.T, err)
	return ref
}

// adoptBesideWriter runs adopt, and returns the holds that it had to accept.
func adoptBesideWriter(r *rig.Rig) string {
	r.Helper()
	request, holds := r.PreviewAdoption()
	_, err := adopt.Run(r.Context(), r.Flow, request)
	require.NoError(r.T, err, "adopt failed with the holds %q", holds)
	return holds
}

// assertAgentCommitsFollow fails unless a store verifies, and has the earlier commits followed by the agent's.
func assertAgentCommitsFollow(r *rig.Rig, kind authority.Kind, earlier []string, a *rig.Agent) {
	r.Helper()
	commits := r.ListCommits(kind)
	require.Greater(r.T, len(commits), len(earlier), "the store has no commit of the agent")
	assert.Equal(r.T, earlier, commits[:len(earlier)], "the earlier commits changed")

	var operations []string
	for _, commit := range commits[len(earlier):] {
		operations = append(operations, strings.Fields(commit)[0])
	}
	assert.Equal(r.T, a.Acknowledged, operations, "the later commits are not the acknowledged ones")
}

func TestDamagedDatabaseIsRebuiltBesideAWriter_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	runWithEachAgent(t, func(r *rig.Rig, startAgent agentStarter) {
		commitPastCheckpoint(r)
		earlier := r.ListCommits(authority.KindSQLite)
		r.DamageRow(damagetest.Byte, r.StoreRef(authority.KindSQLite), 2)
		a, stop := startAgent(r)

		refused, err := r.Flow.Run(r.Context(), rig.RollbackRequest())
		require.Error(r.T, err, "the rollback missed the damage")
		assert.Equal(r.T, "adopt", rig.FormatNextSteps(refused.Next), "the rollback prints the wrong command")

		require.NoError(r.T, reconcile.Remember(r.Flow.Goal(), true)) // as verify does
		status := r.RunStatus()
		assert.Equal(r.T, "store_damaged", status.Position.Row().ID, "status missed the damage")
		assert.Equal(r.T, "adopt", rig.FormatNextSteps(status.Next), "status prints the wrong command")

		holds := adoptBesideWriter(r)
		stop()

		assert.Equal(r.T, "store_damaged", holds, "adopt has the wrong holds")
		assertAgentCommitsFollow(r, authority.KindSQLite, earlier, a)
		r.Run(rig.RollbackRequest())
	})
}

func TestDamageWithoutAnotherCopyIsReportedBesideAWriter(t *testing.T) {
	t.Parallel()
	runWithEachAgent(t, func(r *rig.Rig, startAgent agentStarter) {
		commitPastCheckpoint(r)
		r.DamageRow(damagetest.Byte, r.StoreRef(authority.KindSQLite), rig.DamagedRow)
		require.NoError(r.T, reconcile.Remember(r.Flow.Goal(), true))
		a, stop := startAgent(r)

		status := r.RunStatus()
		stop()

		assert.NotEmpty(r.T, a.Acknowledged, "the agent committed nothing")
		assert.Equal(r.T, "store_damaged", status.Position.Row().ID, "status missed the damage")
		assert.Contains(r.T, status.Next[0].Need, "backup", "the first advice is not to restore a backup")
	})
}

func TestDamagedServerIsRebuiltBesideAWriter_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyOnServer(t)
	r.AppendCommits(authority.KindPostgreSQL, "later", 2)
	earlier := r.ListCommits(authority.KindPostgreSQL)
	r.DamageServerRow(2)
	a, stop := r.CommitBeforeEveryOpen()
	a.Server = r.Flow.Goal().Live(r.ReadManifest().Target, driver.AccessWrite)

	// The first attempt fails, because a file has the name of the quarantine folder.
	request, _ := r.PreviewAdoption()
	obstacle := r.Flow.Folder.Quarantine("")
	rig.WriteFile(t, obstacle, nil)
	_, err := adopt.Run(t.Context(), r.Flow, request)
	require.Error(t, err, "the store was rebuilt without a folder")
	require.NotEmpty(t, a.Acknowledged, "the agent committed nothing")
	require.NoError(t, a.TryCommit(), "a failed rebuild keeps the agents out")
	require.NoError(t, os.Remove(obstacle))

	holds := adoptBesideWriter(r)
	stop()

	// The manifest is outdated because the first attempt took a step in the server.
	assert.Equal(t, "record_outdated store_damaged", holds, "adopt has the wrong holds")
	r.RequireAuthority(authority.KindFile)
	assertAgentCommitsFollow(r, authority.KindFile, earlier, a)
}

// cancelOnceFencedStores interrupt a command as soon as it looks at a server that it has fenced.
type cancelOnceFencedStores struct {
	driver.Drivers
	cancel context.CancelFunc
}

func (s cancelOnceFencedStores) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	if now, err := s.Drivers.Glance(context.WithoutCancel(ctx), ref); err == nil && now.Fence != "" {
		s.cancel()
	}
	return s.Drivers.Glance(ctx, ref)
}

func TestInterruptedRebuildLeavesTheServerOpen_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyOnServer(t)
	r.AppendCommits(authority.KindPostgreSQL, "later", 2)
	r.DamageServerRow(2)
	request, _ := r.PreviewAdoption()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stores := r.Flow.Stores
	r.Flow.Stores = cancelOnceFencedStores{Drivers: stores, cancel: cancel}

	_, err := adopt.Run(ctx, r.Flow, request)

	require.ErrorIs(t, err, context.Canceled, "adopt was not interrupted")
	server, err := stores.Glance(t.Context(), r.Flow.Goal().Live(r.ReadManifest().Target, driver.AccessLive))
	require.NoError(t, err)
	assert.True(t, server.Open, "the server is still fenced by %q", server.Fence)
}

// Rows that the live store took since it was read must not count as rows of the damaged one.
func TestSoundStoreThatGrowsIsNotRebuilt(t *testing.T) {
	runWithEachAgent(t, func(r *rig.Rig, startAgent agentStarter) {
		retired := retiredSourceRef(r)
		r.DamageRow(damagetest.Byte, retired, 2)
		startAgent(r)
		g := r.Flow.Goal()
		live, err := reconcile.Examine(r.Context(), g, r.StoreRef(authority.KindSQLite))
		require.NoError(r.T, err)
		live.Selected = true
		damaged, err := reconcile.Examine(r.Context(), g, retired)
		require.NoError(r.T, err)

		repair, err := reconcile.Plan(r.Context(), g, live, []reconcile.Copy{damaged})

		require.NoError(r.T, err)
		assert.False(r.T, repair.Rebuilds, "the sound store would be rebuilt")
		assert.Zero(r.T, repair.Missing, "commits are reported as missing")
		assert.Equal(r.T, live.End(), repair.End(), "the repair does not end where the store was read")
	})
}

func TestRepairReadsEachCopyOnce(t *testing.T) {
	r := newTinyRigStoredIn(t, authority.KindSQLite)
	var damaged []reconcile.Copy
	for i := range 6 { // each copy has a commit that the earlier ones lack
		r.AppendCommits(authority.KindSQLite, fmt.Sprint("more", i), 1)
		ref := r.StoreRef(authority.KindSQLite)
		database := r.ReadText(ref.Path)
		ref.Path += fmt.Sprint(i)
		rig.WriteFile(t, ref.Path, []byte(database))
		r.DamageRow(damagetest.Byte, ref, 2)
		examined, err := reconcile.Examine(t.Context(), r.Flow.Goal(), ref)
		require.NoError(t, err)
		damaged = append(damaged, examined)
	}
	sound, err := reconcile.Read(t.Context(), r.Flow.Goal(), retiredSourceRef(r))
	require.NoError(t, err)
	opened := 0
	r.BeforeEachOpen(func(driver.Ref) error {
		opened++
		return nil
	})

	repair, err := reconcile.Plan(t.Context(), r.Flow.Goal(), sound, damaged)

	require.NoError(t, err)
	assert.Equal(t, authority.Cursor(10), repair.End(), "the repair does not save every commit")
	assert.Zero(t, repair.Missing, "commits are reported as missing")
	assert.Equal(t, 7, opened, "the seven stores were not opened once each")
}

func TestSoundDatabaseShowsNoDamageBesideAWriter(t *testing.T) {
	t.Parallel()
	r := newTinyRigStoredIn(t, authority.KindSQLite)
	r.AppendCommits(authority.KindSQLite, "later", 300)
	commitInBackground(r)

	t.Run("inspect", func(t *testing.T) {
		inspection, err := r.Flow.Inspect(t.Context())

		require.NoError(t, err)
		assert.Nil(t, inspection.Stores[0].Defect, "a sound database is reported as damaged")
	})

	t.Run("manifest verify", func(t *testing.T) {
		proof, err := r.Flow.Goal().VerifyManifest(t.Context())

		require.NoError(t, err)
		assert.Empty(t, proof.Sides[1].Problem, "a sound database is reported as damaged")
	})
}

// Between two renames of a running move, status finds a store in neither place.
func TestStatusDiagnosesNoLossBesideARunningMove(t *testing.T) {
	t.Parallel()
	for command, c := range map[string]struct {
		begin                    func(*rig.Rig) (movingStore string)
		whileRunning, afterwards string
	}{
		"cutover": {
			begin: func(r *rig.Rig) string {
				r.RunThroughCompare(authority.KindSQLite)
				snapshot, err := r.Flow.Folder.Load()
				require.NoError(r.T, err)
				promoting := r.ReadManifest()
				promoting.Intent = &manifest.Intent{Command: request.CommandPromote, OperationID: "promoting"}
				_, err = r.Flow.Folder.Save(snapshot, promoting)
				require.NoError(r.T, err)
				return r.StagedRef().Path
			},
			whileRunning: "migration_interrupted",
			afterwards:   "candidate_lost",
		},
		"rollback": {
			begin: func(r *rig.Rig) string {
				r.Run(rig.CutoverTo(authority.KindSQLite))
				r.KillBehindFence(rig.RollbackRequest())
				return retiredSourceRef(r).Path
			},
			whileRunning: "rollback_interrupted",
			afterwards:   "rollback_source_changed",
		},
	} {
		t.Run(command, func(t *testing.T) {
			r := rig.NewTiny(t)
			movingStore := c.begin(r)
			require.NoError(t, os.Remove(movingStore))
			holder := "loopx-migrate " + command
			lock, err := lockfile.AcquireKernel(t.Context(), r.Flow.Folder.OperatorLock(), time.Minute, holder)
			require.NoError(t, err)

			whileRunning := r.RunStatus()
			require.NoError(t, lock.Release())
			afterwards := r.RunStatus()

			assert.Equal(t, c.whileRunning, whileRunning.Position.Row().ID, "wrong diagnosis during the move")
			assert.Equal(t, "status", rig.FormatNextSteps(whileRunning.Next), "wrong advice during the move")
			assert.Equal(t, c.afterwards, afterwards.Position.Row().ID, "wrong diagnosis after the move")
		})
	}
}
