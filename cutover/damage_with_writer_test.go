package cutover_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/reconcile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// agentInBackground commits without a pause.
func (r *rig) agentInBackground() (_ *agent, stop func()) {
	a, done := r.newAgent(), make(chan struct{})
	ctx, cancel := context.WithCancel(r.Context())
	require.NoError(r.T, a.tryCommit())
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			_ = a.tryCommit()
			time.Sleep(time.Millisecond) // lets others take the lock
		}
	}()
	stop = func() { cancel(); <-done }
	r.Cleanup(stop)
	r.flow.LockWait = time.Minute
	return a, stop
}

// eachAgent runs a test on a Goal that was migrated to SQLite at cursor 4 and has 7 commits.
func eachAgent(t *testing.T, test func(r *rig, start func() (*agent, func()))) {
	for name, start := range map[string]func(*rig) (*agent, func()){"at every open": (*rig).commitBeforeEveryOpen, "in the background": (*rig).agentInBackground} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newTinyRig(t)
			r.run(cutoverTo(authority.KindSQLite))
			r.appendCommits(authority.KindSQLite, "later", 3)
			test(r, func() (*agent, func()) { return start(r) })
		})
	}
}

func (r *rig) retiredSource() side.Ref {
	ref, err := r.flow.Goal().Store(r.readManifest(), side.Source).Ref(side.Retired, side.AccessUntouched)
	require.NoError(r.T, err)
	return ref
}

func (r *rig) adoptsWith(want string) {
	r.Helper()
	execute, holds := r.previewAdoption()
	if _, err := beside.Adopt(r.Context(), r.flow, execute); err != nil || holds != want {
		r.Fatalf("adopt %s: %v", holds, err)
	}
}

// hasCommits fails unless a store verifies, and has the earlier commits followed by those of an agent.
func (r *rig) hasCommits(kind authority.Kind, before []string, a *agent) {
	r.Helper()
	after := r.listCommits(kind)
	var since []string
	for _, commit := range after[len(before):] {
		since = append(since, strings.Fields(commit)[0])
	}
	if !slices.Equal(after[:len(before)], before) || !slices.Equal(since, a.acknowledged) || since == nil {
		r.Errorf("the rebuilt store has %v after the old commits, and the agent was told of %v", since, a.acknowledged)
	}
}

func TestDamagedDatabaseIsRebuiltBesideAWriter_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	eachAgent(t, func(r *rig, start func() (*agent, func())) {
		r.appendCommits(authority.KindSQLite, "checkpoint", 60) // LoopX replays only the rows since the last one
		before := r.listCommits(authority.KindSQLite)
		r.damageRow(damagetest.Byte, r.storeRef(authority.KindSQLite), 2)
		a, stop := start()
		refused, err := r.flow.Run(r.Context(), rollbackRequest())
		if err == nil || formatNextSteps(refused.Next) != "adopt" {
			r.Fatalf("rollback: %v, and prints %s", err, formatNextSteps(refused.Next))
		}
		require.NoError(r.T, reconcile.Remember(r.flow.Goal(), true)) // as verify does
		if s := r.runStatus(); s.Position.Row().ID != "store_damaged" || formatNextSteps(s.Next) != "adopt" {
			r.Fatalf("status says %s, and prints %s", s.Position.Row().ID, formatNextSteps(s.Next))
		}
		r.adoptsWith("store_damaged")
		stop()
		r.hasCommits(authority.KindSQLite, before, a)
		r.run(rollbackRequest())
	})
}

func TestDamageWithoutAnotherCopyIsReportedBesideAWriter(t *testing.T) {
	t.Parallel()
	eachAgent(t, func(r *rig, start func() (*agent, func())) {
		r.appendCommits(authority.KindSQLite, "checkpoint", 60)
		r.damageRow(damagetest.Byte, r.storeRef(authority.KindSQLite), damagedRow)
		require.NoError(r.T, reconcile.Remember(r.flow.Goal(), true))
		a, stop := start()
		s := r.runStatus()
		if stop(); s.Position.Row().ID != "store_damaged" || !strings.Contains(s.Next[0].Need, "backup") || a.acknowledged == nil {
			r.Errorf("beside %d commits status says %s, and prints %s", len(a.acknowledged), s.Position.Row().ID, formatNextSteps(s.Next))
		}
	})
}

func TestDamagedServerIsRebuiltBesideAWriter_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.migrateToServer()
	r.appendCommits(authority.KindPostgreSQL, "later", 2)
	before := r.listCommits(authority.KindPostgreSQL)
	r.damageServerRow(2)
	a, stop := r.commitBeforeEveryOpen()
	a.server = r.flow.Goal().Live(r.readManifest().Target, side.AccessWrite)

	blocked := r.flow.Folder.Quarantine("")
	execute, _ := r.previewAdoption()
	require.NoError(t, os.WriteFile(blocked, nil, 0o600))
	if _, err := beside.Adopt(t.Context(), r.flow, execute); err == nil {
		t.Fatal("the store was rebuilt without a folder")
	}
	if told := len(a.acknowledged); a.tryCommit() != nil || told == 0 {
		t.Fatal("a rebuild that failed keeps the agents out")
	}
	require.NoError(t, os.Remove(blocked))

	r.adoptsWith("record_outdated store_damaged") // the first run has taken a step in the server
	stop()
	r.requireAuthority(authority.KindFile)
	r.hasCommits(authority.KindFile, before, a)
}

// cancelsOnceFenced interrupts a command as soon as it looks at a server that it has fenced.
type cancelsOnceFenced struct {
	side.Stores
	cancel context.CancelFunc
}

func (s cancelsOnceFenced) Glance(ctx context.Context, ref side.Ref) (authority.Glance, error) {
	if now, err := s.Stores.Glance(context.WithoutCancel(ctx), ref); err == nil && now.Fence != "" {
		s.cancel()
	}
	return s.Stores.Glance(ctx, ref)
}

func TestAnInterruptedRebuildLeavesTheServerOpen_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.migrateToServer()
	r.appendCommits(authority.KindPostgreSQL, "later", 2)
	r.damageServerRow(2)
	execute, _ := r.previewAdoption()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stores := r.flow.Stores
	r.flow.Stores = cancelsOnceFenced{stores, cancel}
	if _, err := beside.Adopt(ctx, r.flow, execute); !errors.Is(err, context.Canceled) {
		t.Fatalf("adopt was not interrupted: %v", err)
	}
	if now, err := stores.Glance(t.Context(), r.flow.Goal().Live(r.readManifest().Target, side.AccessLive)); err != nil || !now.Open {
		t.Errorf("the server stays fenced by %q: %v", now.Fence, err)
	}
}

// Rows that the live store took since it was read must not count as rows of the damaged one.
func TestSoundStoreThatGrowsIsNotRebuilt(t *testing.T) {
	eachAgent(t, func(r *rig, start func() (*agent, func())) {
		retired := r.retiredSource()
		r.damageRow(damagetest.Byte, retired, 2)
		start()
		g := r.flow.Goal()
		live, errLive := reconcile.Examine(r.Context(), g, r.storeRef(authority.KindSQLite))
		damaged, errDamaged := reconcile.Examine(r.Context(), g, retired)
		require.NoError(r.T, errors.Join(errLive, errDamaged))
		live.Selected = true
		repair, err := reconcile.Plan(r.Context(), g, live, []reconcile.Copy{damaged})
		if err != nil || repair.Rebuilds || repair.Missing != 0 || repair.End() != live.End() {
			r.Errorf("rebuilds %v, through %s of %s, %s missing: %v", repair.Rebuilds, repair.End(), live.End(), repair.Missing, err)
		}
	})
}

func TestRepairReadsEachCopyOnce(t *testing.T) {
	r := newTinyRig(t)
	r.run(cutoverTo(authority.KindSQLite))
	var damaged []reconcile.Copy
	for i := range 6 { // each has a commit that the earlier ones lack
		r.appendCommits(authority.KindSQLite, fmt.Sprint("more", i), 1)
		copied := r.storeRef(authority.KindSQLite)
		text, err := os.ReadFile(copied.Path)
		copied.Path += fmt.Sprint(i)
		require.NoError(t, errors.Join(err, os.WriteFile(copied.Path, text, 0o600)))
		r.damageRow(damagetest.Byte, copied, 2)
		c, err := reconcile.Examine(t.Context(), r.flow.Goal(), copied)
		require.NoError(t, err)
		damaged = append(damaged, c)
	}
	base, err := reconcile.Read(t.Context(), r.flow.Goal(), r.retiredSource())
	require.NoError(t, err)
	opened := 0
	r.flow.Stores = openHookStores{r.flow.Stores, func(side.Ref) { opened++ }}
	repair, err := reconcile.Plan(t.Context(), r.flow.Goal(), base, damaged)
	if err != nil || repair.End() != 10 || repair.Missing != 0 || opened != 7 {
		t.Errorf("%d openings saved %s commits: %v", opened, repair.End(), err)
	}
}

func TestSoundDatabaseIsExaminedBesideAWriter(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.run(cutoverTo(authority.KindSQLite))
	r.appendCommits(authority.KindSQLite, "later", 300)
	r.agentInBackground()
	if seen, err := r.flow.Inspect(t.Context()); err != nil || seen.Stores[0].Defect != nil {
		t.Errorf("inspect: %v, %+v", err, seen.Stores)
	}
	if proof, err := r.flow.Goal().ProveRecord(t.Context()); err != nil || proof.Sides[1].Problem != "" {
		t.Errorf("manifest verify: %v, %+v", err, proof.Sides)
	}
}

func TestStatusDiagnosesNoLossBesideARunningMove(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		interrupt     func(*rig) (moved string)
		running, dead string
	}{
		"cutover": {func(r *rig) string {
			r.runThroughCompare(authority.KindSQLite)
			snap, err := r.flow.Folder.Load()
			require.NoError(r.T, err)
			promoting := r.readManifest()
			promoting.Intent = &manifest.Intent{Command: cutover.CommandPromote, OperationID: "promoting"}
			_, err = r.flow.Folder.Save(snap, promoting)
			require.NoError(r.T, err)
			return r.stagedRef().Path
		}, "migration_interrupted", "candidate_lost"},
		"rollback": {func(r *rig) string {
			r.run(cutoverTo(authority.KindSQLite))
			r.killBehindFence(rollbackRequest())
			return r.retiredSource().Path
		}, "rollback_interrupted", "rollback_source_changed"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTinyRig(t)
			require.NoError(t, os.Remove(c.interrupt(r))) // as a look between two renames finds it
			lock, err := lockfile.AcquireKernel(t.Context(), r.flow.Folder.OperatorLock(), time.Minute, "loopx-migrate "+name)
			require.NoError(t, err)
			if s := r.runStatus(); s.Position.Row().ID != c.running || formatNextSteps(s.Next) != "status" {
				t.Errorf("beside the move status says %s, and prints %s", s.Position.Row().ID, formatNextSteps(s.Next))
			}
			require.NoError(t, lock.Release())
			if s := r.runStatus(); s.Position.Row().ID != c.dead {
				t.Errorf("afterwards status says %s", s.Position.Row().ID)
			}
		})
	}
}
