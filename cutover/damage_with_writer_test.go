package cutover_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/reconcile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/writer"
)

// agent commits as LoopX does, and remembers what was acknowledged.
type agent struct {
	writer.Writer
	server       side.Ref // if the Goal is there
	tries        int
	acknowledged []string
}

func (r *rig) agent() *agent {
	return &agent{Writer: writer.Writer{Place: r.flow.Place, Stores: r.flow.Stores, LockWait: time.Millisecond}}
}

// commit may be refused, as behind a fence.
func (a *agent) commit() (err error) {
	a.tries++
	id := fmt.Sprint("agent-", a.tries)
	if a.server.Tenant != "" {
		_, err = writer.Mark(context.Background(), a.Stores, a.server, id, "case_event_v0")
	} else {
		_, err = a.Write(context.Background(), id)
	}
	if err == nil {
		a.acknowledged = append(a.acknowledged, id)
	}
	return err
}

// agentAtEveryOpen commits before each opening of a store, so that no two readings see the same end
// however fast the machine is.
func (r *rig) agentAtEveryOpen() (_ *agent, stop func()) {
	a, stores := r.agent(), r.flow.Stores
	var opening sync.Mutex // a comparison opens its arms concurrently
	r.flow.Stores = beforeOpen{stores, func(side.Ref) {
		opening.Lock()
		defer opening.Unlock()
		if _ = a.commit(); a.tries > 300 {
			r.Fatal("the command keeps reading the growing store")
		}
	}}
	return a, func() { r.flow.Stores = stores }
}

// agentInBackground commits without a pause.
func (r *rig) agentInBackground() (_ *agent, stop func()) {
	a, done := r.agent(), make(chan struct{})
	ctx, cancel := context.WithCancel(r.Context())
	must(r.T, a.commit())
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			_ = a.commit()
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
	for name, start := range map[string]func(*rig) (*agent, func()){"at every open": (*rig).agentAtEveryOpen, "in the background": (*rig).agentInBackground} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := tinyRig(t)
			r.do(cutoverTo(authority.KindSQLite))
			r.commits(authority.KindSQLite, "later", 3)
			test(r, func() (*agent, func()) { return start(r) })
		})
	}
}

func (r *rig) retiredSource() side.Ref {
	ref, err := r.flow.Goal().Store(r.manifest(), side.Source).Ref(side.Retired, side.AccessUntouched)
	must(r.T, err)
	return ref
}

// adoption previews adopt with its holds accepted. Unlike try, it lets others write meanwhile.
func (r *rig) adoption() (execute cutover.Request, holds string) {
	r.Helper()
	r.ops++
	request := cutover.Request{Command: cutover.CommandAdopt, OperationID: fmt.Sprint("adoption-", r.ops)}
	preview, err := beside.Adopt(r.Context(), r.flow, request)
	if preview.Plan == nil {
		r.Fatal(err)
	}
	for _, h := range preview.Plan.Holds {
		holds += h.Code + " "
		request.Accept = append(request.Accept, manifest.Accepted{Hold: h.Code, Record: h.Record, Owner: "ops", Reason: "damage"})
	}
	preview, err = beside.Adopt(r.Context(), r.flow, request)
	must(r.T, err)
	return preview.Next[0].Do, strings.TrimSpace(holds)
}

func (r *rig) adoptsWith(want string) {
	r.Helper()
	execute, holds := r.adoption()
	if _, err := beside.Adopt(r.Context(), r.flow, execute); err != nil || holds != want {
		r.Fatalf("adopt %s: %v", holds, err)
	}
}

// hasCommits fails unless a store verifies, and has the earlier commits followed by those of an agent.
func (r *rig) hasCommits(kind authority.Kind, before []string, a *agent) {
	r.Helper()
	after := r.commitsOf(kind)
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
		r.commits(authority.KindSQLite, "checkpoint", 60) // LoopX replays only the rows since the last one
		before := r.commitsOf(authority.KindSQLite)
		r.spoil(damagetest.Byte, r.home(authority.KindSQLite), 2)
		a, stop := start()
		refused, err := r.flow.Run(r.Context(), onlyRollback())
		if err == nil || words(refused.Next) != "adopt" {
			r.Fatalf("rollback: %v, and prints %s", err, words(refused.Next))
		}
		must(r.T, reconcile.Remember(r.flow.Goal(), true)) // as verify does
		if s := r.status(); s.Position.Row().ID != "store_damaged" || words(s.Next) != "adopt" {
			r.Fatalf("status says %s, and prints %s", s.Position.Row().ID, words(s.Next))
		}
		r.adoptsWith("store_damaged")
		stop()
		r.hasCommits(authority.KindSQLite, before, a)
		r.do(onlyRollback())
	})
}

func TestDamageWithoutAnotherCopyIsReportedBesideAWriter(t *testing.T) {
	t.Parallel()
	eachAgent(t, func(r *rig, start func() (*agent, func())) {
		r.commits(authority.KindSQLite, "checkpoint", 60)
		r.spoil(damagetest.Byte, r.home(authority.KindSQLite), damagedRow)
		must(r.T, reconcile.Remember(r.flow.Goal(), true))
		a, stop := start()
		s := r.status()
		if stop(); s.Position.Row().ID != "store_damaged" || !strings.Contains(s.Next[0].Need, "backup") || a.acknowledged == nil {
			r.Errorf("beside %d commits status says %s, and prints %s", len(a.acknowledged), s.Position.Row().ID, words(s.Next))
		}
	})
}

func TestDamagedServerIsRebuiltBesideAWriter_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.onServer()
	r.forwardToServer()
	r.commits(authority.KindPostgreSQL, "later", 2)
	before := r.commitsOf(authority.KindPostgreSQL)
	r.spoilOnServer(2)
	a, stop := r.agentAtEveryOpen()
	a.server = r.flow.Goal().Live(r.manifest().Target, side.AccessWrite)

	blocked := r.flow.Folder.Quarantine("")
	execute, _ := r.adoption()
	must(t, os.WriteFile(blocked, nil, 0o600))
	if _, err := beside.Adopt(t.Context(), r.flow, execute); err == nil {
		t.Fatal("the store was rebuilt without a folder")
	}
	if told := len(a.acknowledged); a.commit() != nil || told == 0 {
		t.Fatal("a rebuild that failed keeps the agents out")
	}
	must(t, os.Remove(blocked))

	r.adoptsWith("record_outdated store_damaged") // the first run has taken a step in the server
	stop()
	r.authority(authority.KindFile)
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
	r := tinyRig(t)
	r.onServer()
	r.forwardToServer()
	r.commits(authority.KindPostgreSQL, "later", 2)
	r.spoilOnServer(2)
	execute, _ := r.adoption()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stores := r.flow.Stores
	r.flow.Stores = cancelsOnceFenced{stores, cancel}
	if _, err := beside.Adopt(ctx, r.flow, execute); !errors.Is(err, context.Canceled) {
		t.Fatalf("adopt was not interrupted: %v", err)
	}
	if now, err := stores.Glance(t.Context(), r.flow.Goal().Live(r.manifest().Target, side.AccessLive)); err != nil || !now.Open {
		t.Errorf("the server stays fenced by %q: %v", now.Fence, err)
	}
}

// Rows that the live store took since it was read must not count as rows of the damaged one.
func TestSoundStoreThatGrowsIsNotRebuilt(t *testing.T) {
	eachAgent(t, func(r *rig, start func() (*agent, func())) {
		retired := r.retiredSource()
		r.spoil(damagetest.Byte, retired, 2)
		start()
		g := r.flow.Goal()
		live, errLive := reconcile.Examine(r.Context(), g, r.home(authority.KindSQLite))
		damaged, errDamaged := reconcile.Examine(r.Context(), g, retired)
		must(r.T, errors.Join(errLive, errDamaged))
		live.Selected = true
		repair, err := reconcile.Plan(r.Context(), g, live, []reconcile.Copy{damaged})
		if err != nil || repair.Rebuilds || repair.Missing != 0 || repair.End() != live.End() {
			r.Errorf("rebuilds %v, through %s of %s, %s missing: %v", repair.Rebuilds, repair.End(), live.End(), repair.Missing, err)
		}
	})
}

func TestRepairReadsEachCopyOnce(t *testing.T) {
	r := tinyRig(t)
	r.do(cutoverTo(authority.KindSQLite))
	var damaged []reconcile.Copy
	for i := range 6 { // each has a commit that the earlier ones lack
		r.commits(authority.KindSQLite, fmt.Sprint("more", i), 1)
		copied := r.home(authority.KindSQLite)
		text, err := os.ReadFile(copied.Path)
		copied.Path += fmt.Sprint(i)
		must(t, errors.Join(err, os.WriteFile(copied.Path, text, 0o600)))
		r.spoil(damagetest.Byte, copied, 2)
		c, err := reconcile.Examine(t.Context(), r.flow.Goal(), copied)
		must(t, err)
		damaged = append(damaged, c)
	}
	base, err := reconcile.Read(t.Context(), r.flow.Goal(), r.retiredSource())
	must(t, err)
	opened := 0
	r.flow.Stores = beforeOpen{r.flow.Stores, func(side.Ref) { opened++ }}
	repair, err := reconcile.Plan(t.Context(), r.flow.Goal(), base, damaged)
	if err != nil || repair.End() != 10 || repair.Missing != 0 || opened != 7 {
		t.Errorf("%d openings saved %s commits: %v", opened, repair.End(), err)
	}
}

func TestSoundDatabaseIsExaminedBesideAWriter(t *testing.T) {
	t.Parallel()
	r := tinyRig(t)
	r.do(cutoverTo(authority.KindSQLite))
	r.commits(authority.KindSQLite, "later", 300)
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
			r.compared(authority.KindSQLite)
			snap, err := r.flow.Folder.Load()
			must(r.T, err)
			promoting := r.manifest()
			promoting.Intent = &manifest.Intent{Command: cutover.CommandPromote, OperationID: "promoting"}
			_, err = r.flow.Folder.Save(snap, promoting)
			must(r.T, err)
			return r.staged().Path
		}, "migration_interrupted", "candidate_lost"},
		"rollback": {func(r *rig) string {
			r.do(cutoverTo(authority.KindSQLite))
			r.dies(onlyRollback())
			return r.retiredSource().Path
		}, "rollback_interrupted", "rollback_source_changed"},
	} {
		t.Run(name, func(t *testing.T) {
			r := tinyRig(t)
			must(t, os.Remove(c.interrupt(r))) // as a look between two renames finds it
			lock, err := lockfile.AcquireKernel(t.Context(), r.flow.Folder.OperatorLock(), time.Minute, "loopx-migrate "+name)
			must(t, err)
			if s := r.status(); s.Position.Row().ID != c.running || words(s.Next) != "status" {
				t.Errorf("beside the move status says %s, and prints %s", s.Position.Row().ID, words(s.Next))
			}
			must(t, lock.Release())
			if s := r.status(); s.Position.Row().ID != c.dead {
				t.Errorf("afterwards status says %s", s.Position.Row().ID)
			}
		})
	}
}
