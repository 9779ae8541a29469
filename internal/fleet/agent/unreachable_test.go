package agent

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// A lost connection is one line, however often River and the agent meet it, and so is its return.
func TestALostConnection(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	site := ledgertest.New(t, "north")
	var said lines
	l := newLedgerClient(t.Context(), site.As(t, "north"), slog.New(slog.NewTextHandler(&said, nil)))
	gate := pgtest.Database{Cluster: site.DB.Cluster, Name: "postgres"}
	gate.Exec(t, "ALTER DATABASE "+site.DB.Name+" ALLOW_CONNECTIONS false", "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '"+site.DB.Name+"'")
	for range 2 {
		_ = l.logIfUnreachable(failure.Unreachable("fleet_unreachable", "away", nil))
		l.log.Error("cannot fetch jobs", "err", "unexpected EOF") // as River does
	}
	gate.Exec(t, "ALTER DATABASE "+site.DB.Name+" ALLOW_CONNECTIONS true")
	for !said.has("the database answers again") {
		time.Sleep(10 * time.Millisecond)
	}
	if text := said.String(); strings.Count(text, "\n") != 2 || !strings.Contains(text, "the database does not answer") {
		t.Error(text)
	}
}

// What was stopped while a Goal was previewed holds for it too.
func TestStoppedDuringThePreview(t *testing.T) {
	t.Parallel()
	a, p, script := newFakeAgent(t, "cutover 0 preview, status 0 live")
	p.said = func(fleet.Progress) { p.plan.Phase = fleet.Stopped }
	for _, want := range []time.Duration{delayShort, delayForever} {
		if again := a.processRequest(t.Context(), "r1", 1); again != want {
			t.Fatalf("again after %s, want %s", again, want)
		}
	}
	if left, err := os.ReadFile(script); err != nil || len(left) > 0 || !slices.Equal(p.told, []fleet.State{fleet.Running, fleet.Ready}) {
		t.Errorf("it told %v; the script has left %q, %v", p.told, left, err)
	}
}

// A Goal whose reading was killed is read again. In legacy files it had been taken for an entry without a store, which no
// plan takes.
func TestAReadingThatFailed(t *testing.T) {
	t.Parallel()
	a, _, _ := newFakeAgent(t, "inspect 9 killed")
	one := fleet.Goal{Key: fleet.Key{Registry: "harbour", Goal: "crane"}, Authority: "legacy", Live: true}
	a.inventory.finishSurvey(map[fleet.Key]fleet.Goal{one.Key: one}, "")
	a.inspectGoal(t.Context(), one)
	a.inventory.postponeInspection(one.Key, -time.Second) // its pause is over
	if _, again := a.inventory.nextToInspect(); !again || a.inventory.allGoals()[0].Orphan != "" {
		t.Errorf("read again: %v; %+v", again, a.inventory.allGoals())
	}
}

// A frozen Goal is worked on while the database is away.
func TestAFrozenGoalDoesNotWait(t *testing.T) {
	t.Parallel()
	const stuck = "resume 6 unproved, status 6 frozen, abort 6 unproved, status 6 frozen, "
	a, p, script := newFakeAgent(t, "cutover 0 preview, cutover! 7 busy, status 6 running, status 6 frozen, cutover! 6 unproved, status 6 frozen, "+stuck+stuck+stuck)
	a.processRequest(t.Context(), "r1", 1)
	p.away = 1
	g, _ := a.findGoal("harbour", "crane")
	left := false // to the surveys
	a.pause = func(context.Context, time.Duration) {
		if g.busy.TryLock() {
			left = true
			g.busy.Unlock()
		}
	}
	a.processRequest(t.Context(), "r1", 1)
	if rest, err := os.ReadFile(script); err != nil || len(rest) > 0 || !left || p.item.Progress.State != fleet.Incident {
		t.Errorf("%s, left to the surveys: %v; the script has left %q, %v", p.item.Progress.State, left, rest, err)
	}
}

// What cannot be seen is no surprise: an agent that ends while it frees a Goal would stop the plan, and so would a
// store that is away.
func TestWhatCannotBeSeen(t *testing.T) {
	t.Parallel()
	const failed = "cutover 0 preview, cutover! 6 unproved, "
	for name, script := range map[string]string{
		"the agent ends":     failed + "status 6 frozen, resume 6 unproved, status 6 frozen, abort 6 unproved, status 6 frozen",
		"no status":          failed + "status 7 away",
		"no status after it": failed + "status 6 frozen, resume 0 preview, resume! 0 done, status 0 live, status 7 away",
	} {
		t.Run(name, func(t *testing.T) {
			a, p, file := newFakeAgent(t, script)
			ctx, cancel := context.WithCancel(t.Context())
			a.pause = func(context.Context, time.Duration) { cancel() }
			again := a.processRequest(ctx, "r1", 1)
			if left, err := os.ReadFile(file); err != nil || len(left) > 0 || again == delayForever || p.item.Progress.State != fleet.Running {
				t.Errorf("%s, again after %s; the script has left %q, %v", p.item.Progress.State, again, left, err)
			}
			cancel()
		})
	}
}

// Nothing begins that is not on record. What ended while the database was away is told when it is back, and
// is not done again.
func TestTheDatabaseIsAway(t *testing.T) {
	t.Parallel()
	a, p, script := newFakeAgent(t, "cutover 0 preview, status 0 live, cutover! 0 done")
	p.away = 1
	if again := a.processRequest(t.Context(), "r1", 1); again != delayShort || !slices.Equal(p.told, []fleet.State{fleet.Running}) {
		t.Fatalf("it told %v, again after %s", p.told, again)
	}
	p.told = nil
	ctx, cancel := context.WithCancel(t.Context())
	a.runCtx = ctx
	p.said = func(said fleet.Progress) {
		if said.State == fleet.Running {
			p.away = 1000
		}
	}
	a.pause = func(context.Context, time.Duration) { cancel() } // the agent is asked to end while it waits
	a.processRequest(t.Context(), "r1", 1)
	a.runCtx = t.Context()
	if left, err := os.ReadFile(script); err != nil || len(left) > 0 || !slices.Equal(p.told, []fleet.State{fleet.Running}) {
		t.Fatalf("it told %v; the script has left %q, %v", p.told, left, err)
	}
	p.away, p.item.Progress.State = 0, fleet.Running
	if err := os.WriteFile(script, []byte("status 0 live\nreport 3 private"), 0o600); err != nil {
		t.Fatal(err)
	}
	if a.processRequest(t.Context(), "r1", 1); p.item.Progress.State != fleet.Moved || p.item.Progress.Code != "private" || *p.item.Progress.Stall != 58 {
		t.Errorf("%+v", p.item.Progress)
	}
}

// What was saved of a request goes when that was closed and nobody has needed it for a month.
func TestTidying(t *testing.T) {
	t.Parallel()
	a, p, _ := newFakeAgent(t, "")
	closed, path := a.now(), a.requests.path("r1")
	for _, c := range []struct {
		days   int
		closed *time.Time
		left   bool
	}{{40, nil, true}, {20, &closed, true}, {40, &closed, false}} {
		if err := a.requests.save(&savedRequest{Request: "r1"}); err != nil {
			t.Fatal(err)
		}
		old := a.now().AddDate(0, 0, -c.days)
		if err := os.Chtimes(path, old, old); err != nil {
			t.Fatal(err)
		}
		p.item.Closed = c.closed
		if a.pruneSavedRequests(t.Context()); there(path) != c.left {
			t.Errorf("after %d days, closed: %v, its file is there: %v", c.days, c.closed != nil, !c.left)
		}
	}
}
