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
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// commitInBackground starts an agent that commits until it is stopped, or the test ends.
func (r *rig) commitInBackground() (_ *agent, stop func()) {
	r.Helper()
	a := r.newAgent()
	require.NoError(r.T, a.tryCommit())
	r.flow.LockWait = time.Minute

	ctx, cancel := context.WithCancel(r.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			_ = a.tryCommit()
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

type agentStarter func(*rig) (_ *agent, stop func())

// runWithEachAgent runs a test on a Goal that was migrated to SQLite at cursor 4 and has 7 commits.
func runWithEachAgent(t *testing.T, test func(*rig, agentStarter)) {
	for name, startAgent := range map[string]agentStarter{
		"before every open": (*rig).commitBeforeEveryOpen,
		"in the background": (*rig).commitInBackground,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newTinyRigStoredIn(t, authority.KindSQLite)
			r.appendCommits(authority.KindSQLite, "later", 3)
			test(r, startAgent)
		})
	}
}

// commitPastCheckpoint lets agents work despite a damaged early row: LoopX replays only the rows since the last
// checkpoint.
func (r *rig) commitPastCheckpoint() {
	r.Helper()
	r.appendCommits(authority.KindSQLite, "checkpoint", 60)
}

func (r *rig) retiredSourceRef() side.Ref {
	r.Helper()
	ref, err := r.flow.Goal().Store(r.readManifest(), side.Source).Ref(side.Retired, side.AccessUntouched)
	require.NoError(r.T, err)
	return ref
}

// adoptBesideWriter runs adopt, and returns the holds that it had to accept.
func (r *rig) adoptBesideWriter() string {
	r.Helper()
	request, holds := r.previewAdoption()
	_, err := beside.Adopt(r.Context(), r.flow, request)
	require.NoError(r.T, err, "adopt failed with the holds %q", holds)
	return holds
}

// assertAgentCommitsFollow fails unless a store verifies, and has the earlier commits followed by the agent's.
func (r *rig) assertAgentCommitsFollow(kind authority.Kind, earlier []string, a *agent) {
	r.Helper()
	commits := r.listCommits(kind)
	require.Greater(r.T, len(commits), len(earlier), "the store has no commit of the agent")
	assert.Equal(r.T, earlier, commits[:len(earlier)], "the earlier commits changed")

	var operations []string
	for _, commit := range commits[len(earlier):] {
		operations = append(operations, strings.Fields(commit)[0])
	}
	assert.Equal(r.T, a.acknowledged, operations, "the later commits are not the acknowledged ones")
}

func TestDamagedDatabaseIsRebuiltBesideAWriter_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	runWithEachAgent(t, func(r *rig, startAgent agentStarter) {
		r.commitPastCheckpoint()
		earlier := r.listCommits(authority.KindSQLite)
		r.damageRow(damagetest.Byte, r.storeRef(authority.KindSQLite), 2)
		a, stop := startAgent(r)

		refused, err := r.flow.Run(r.Context(), rollbackRequest())
		require.Error(r.T, err, "the rollback missed the damage")
		assert.Equal(r.T, "adopt", formatNextSteps(refused.Next), "the rollback prints the wrong command")

		require.NoError(r.T, reconcile.Remember(r.flow.Goal(), true)) // as verify does
		status := r.runStatus()
		assert.Equal(r.T, "store_damaged", status.Position.Row().ID, "status missed the damage")
		assert.Equal(r.T, "adopt", formatNextSteps(status.Next), "status prints the wrong command")

		holds := r.adoptBesideWriter()
		stop()

		assert.Equal(r.T, "store_damaged", holds, "adopt has the wrong holds")
		r.assertAgentCommitsFollow(authority.KindSQLite, earlier, a)
		r.run(rollbackRequest())
	})
}

func TestDamageWithoutAnotherCopyIsReportedBesideAWriter(t *testing.T) {
	t.Parallel()
	runWithEachAgent(t, func(r *rig, startAgent agentStarter) {
		r.commitPastCheckpoint()
		r.damageRow(damagetest.Byte, r.storeRef(authority.KindSQLite), damagedRow)
		require.NoError(r.T, reconcile.Remember(r.flow.Goal(), true))
		a, stop := startAgent(r)

		status := r.runStatus()
		stop()

		assert.NotEmpty(r.T, a.acknowledged, "the agent committed nothing")
		assert.Equal(r.T, "store_damaged", status.Position.Row().ID, "status missed the damage")
		assert.Contains(r.T, status.Next[0].Need, "backup", "the first advice is not to restore a backup")
	})
}

func TestDamagedServerIsRebuiltBesideAWriter_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigOnServer(t)
	r.appendCommits(authority.KindPostgreSQL, "later", 2)
	earlier := r.listCommits(authority.KindPostgreSQL)
	r.damageServerRow(2)
	a, stop := r.commitBeforeEveryOpen()
	a.server = r.flow.Goal().Live(r.readManifest().Target, side.AccessWrite)

	// The first attempt fails, because a file has the name of the quarantine folder.
	request, _ := r.previewAdoption()
	obstacle := r.flow.Folder.Quarantine("")
	writeFile(t, obstacle, nil)
	_, err := beside.Adopt(t.Context(), r.flow, request)
	require.Error(t, err, "the store was rebuilt without a folder")
	require.NotEmpty(t, a.acknowledged, "the agent committed nothing")
	require.NoError(t, a.tryCommit(), "a failed rebuild keeps the agents out")
	require.NoError(t, os.Remove(obstacle))

	holds := r.adoptBesideWriter()
	stop()

	// The manifest is outdated because the first attempt took a step in the server.
	assert.Equal(t, "record_outdated store_damaged", holds, "adopt has the wrong holds")
	r.requireAuthority(authority.KindFile)
	r.assertAgentCommitsFollow(authority.KindFile, earlier, a)
}

// cancelOnceFencedStores interrupt a command as soon as it looks at a server that it has fenced.
type cancelOnceFencedStores struct {
	side.Stores
	cancel context.CancelFunc
}

func (s cancelOnceFencedStores) Glance(ctx context.Context, ref side.Ref) (authority.Glance, error) {
	if now, err := s.Stores.Glance(context.WithoutCancel(ctx), ref); err == nil && now.Fence != "" {
		s.cancel()
	}
	return s.Stores.Glance(ctx, ref)
}

func TestInterruptedRebuildLeavesTheServerOpen_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigOnServer(t)
	r.appendCommits(authority.KindPostgreSQL, "later", 2)
	r.damageServerRow(2)
	request, _ := r.previewAdoption()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stores := r.flow.Stores
	r.flow.Stores = cancelOnceFencedStores{Stores: stores, cancel: cancel}

	_, err := beside.Adopt(ctx, r.flow, request)

	require.ErrorIs(t, err, context.Canceled, "adopt was not interrupted")
	server, err := stores.Glance(t.Context(), r.flow.Goal().Live(r.readManifest().Target, side.AccessLive))
	require.NoError(t, err)
	assert.True(t, server.Open, "the server is still fenced by %q", server.Fence)
}

// Rows that the live store took since it was read must not count as rows of the damaged one.
func TestSoundStoreThatGrowsIsNotRebuilt(t *testing.T) {
	runWithEachAgent(t, func(r *rig, startAgent agentStarter) {
		retired := r.retiredSourceRef()
		r.damageRow(damagetest.Byte, retired, 2)
		startAgent(r)
		g := r.flow.Goal()
		live, err := reconcile.Examine(r.Context(), g, r.storeRef(authority.KindSQLite))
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
		r.appendCommits(authority.KindSQLite, fmt.Sprint("more", i), 1)
		ref := r.storeRef(authority.KindSQLite)
		database := r.readText(ref.Path)
		ref.Path += fmt.Sprint(i)
		writeFile(t, ref.Path, []byte(database))
		r.damageRow(damagetest.Byte, ref, 2)
		examined, err := reconcile.Examine(t.Context(), r.flow.Goal(), ref)
		require.NoError(t, err)
		damaged = append(damaged, examined)
	}
	sound, err := reconcile.Read(t.Context(), r.flow.Goal(), r.retiredSourceRef())
	require.NoError(t, err)
	opened := 0
	r.beforeEachOpen(func(side.Ref) error {
		opened++
		return nil
	})

	repair, err := reconcile.Plan(t.Context(), r.flow.Goal(), sound, damaged)

	require.NoError(t, err)
	assert.Equal(t, authority.Cursor(10), repair.End(), "the repair does not save every commit")
	assert.Zero(t, repair.Missing, "commits are reported as missing")
	assert.Equal(t, 7, opened, "the seven stores were not opened once each")
}

func TestSoundDatabaseShowsNoDamageBesideAWriter(t *testing.T) {
	t.Parallel()
	r := newTinyRigStoredIn(t, authority.KindSQLite)
	r.appendCommits(authority.KindSQLite, "later", 300)
	r.commitInBackground()

	t.Run("inspect", func(t *testing.T) {
		inspection, err := r.flow.Inspect(t.Context())

		require.NoError(t, err)
		assert.Nil(t, inspection.Stores[0].Defect, "a sound database is reported as damaged")
	})

	t.Run("manifest verify", func(t *testing.T) {
		proof, err := r.flow.Goal().ProveRecord(t.Context())

		require.NoError(t, err)
		assert.Empty(t, proof.Sides[1].Problem, "a sound database is reported as damaged")
	})
}

// Between two renames of a running move, status finds a store in neither place.
func TestStatusDiagnosesNoLossBesideARunningMove(t *testing.T) {
	t.Parallel()
	for command, c := range map[string]struct {
		begin                    func(*rig) (movingStore string)
		whileRunning, afterwards string
	}{
		"cutover": {
			begin: func(r *rig) string {
				r.runThroughCompare(authority.KindSQLite)
				snapshot, err := r.flow.Folder.Load()
				require.NoError(r.T, err)
				promoting := r.readManifest()
				promoting.Intent = &manifest.Intent{Command: cutover.CommandPromote, OperationID: "promoting"}
				_, err = r.flow.Folder.Save(snapshot, promoting)
				require.NoError(r.T, err)
				return r.stagedRef().Path
			},
			whileRunning: "migration_interrupted",
			afterwards:   "candidate_lost",
		},
		"rollback": {
			begin: func(r *rig) string {
				r.run(cutoverTo(authority.KindSQLite))
				r.killBehindFence(rollbackRequest())
				return r.retiredSourceRef().Path
			},
			whileRunning: "rollback_interrupted",
			afterwards:   "rollback_source_changed",
		},
	} {
		t.Run(command, func(t *testing.T) {
			r := newTinyRig(t)
			movingStore := c.begin(r)
			require.NoError(t, os.Remove(movingStore))
			holder := "loopx-migrate " + command
			lock, err := lockfile.AcquireKernel(t.Context(), r.flow.Folder.OperatorLock(), time.Minute, holder)
			require.NoError(t, err)

			whileRunning := r.runStatus()
			require.NoError(t, lock.Release())
			afterwards := r.runStatus()

			assert.Equal(t, c.whileRunning, whileRunning.Position.Row().ID, "wrong diagnosis during the move")
			assert.Equal(t, "status", formatNextSteps(whileRunning.Next), "wrong advice during the move")
			assert.Equal(t, c.afterwards, afterwards.Position.Row().ID, "wrong diagnosis after the move")
		})
	}
}
