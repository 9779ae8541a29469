package agent

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestAnOutageFailsTheCheckAfterAMinute(t *testing.T) {
	t.Parallel()
	a, p, _ := newFakeAgent(t, "status 7 away, status 7 away, status 7 away, status 0 live, manifest 0 done, status 7 away")
	p.item.Closed, p.item.Progress.State = &noon, fleet.Settled
	for _, step := range []struct {
		second          int
		pending, failed bool
	}{{0, true, false}, {59, true, false}, {61, true, true}, {70, false, false}, {80, true, false}} {
		a.now, p.item.Health = func() time.Time { return noon.Add(time.Duration(step.second) * time.Second) }, fleet.Health{Pending: true}
		if a.processRequest(t.Context(), "r1", 1); p.item.Health.Pending != step.pending || p.item.Health.Failed != step.failed {
			t.Errorf("after %d s: %+v", step.second, p.item.Health)
		}
	}
}

func TestAnAcceptedHoldFailsNoCheck(t *testing.T) {
	t.Parallel()
	a, p, _ := newFakeAgent(t, "status 0 loopx_too_old, manifest 0 done")
	p.item.Health, p.item.Accepted = fleet.Health{Pending: true}, []fleet.Finding{{Code: "loopx_too_old"}}
	if a.processRequest(t.Context(), "r1", 1); p.item.Health.Failed || p.item.Health.Pending {
		t.Errorf("%+v", p.item.Health)
	}
}

func TestAnOldInventoryIsUnknown(t *testing.T) {
	t.Parallel()
	seen, key := newInventory(nil), fleet.Key{Registry: "harbour", Goal: "crane"}
	for age, want := range map[time.Duration]string{time.Minute: "yes", 4 * time.Minute: "unknown"} {
		seen.finishSurvey(map[fleet.Key]fleet.Goal{key: {Key: key, Live: true, AgentsCanWork: "yes"}}, "")
		seen.surveyed = time.Now().Add(-age)
		if got := seen.allGoals()[0]; got.AgentsCanWork != want || (seen.hostProblem() == "") != (want == "yes") {
			t.Errorf("after %s: %+v, %q", age, got, seen.hostProblem())
		}
	}
}

func TestASlowSurveyDelaysTheNextByAMinuteAtMost(t *testing.T) {
	t.Parallel()
	a, _, _ := newFakeAgent(t, "")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var rest time.Duration
	a.pause = func(_ context.Context, d time.Duration) { rest = d; cancel() }
	if a.surveyLoop(ctx, 400*time.Second); rest != time.Minute {
		t.Error(rest)
	}
}

func TestTheInventoryShowsALongFreezeOfTheFleet_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	h := hang(t)
	h.inventory.finishSurvey(map[fleet.Key]fleet.Goal{h.g.key: {Key: h.g.key, Live: true}}, "")
	<-h.inventory.news
	done := h.frozen(t.Context())
	waitForSignal(t.Context(), time.Minute, h.inventory.news)
	during := h.inventory.allGoals()[0]
	require.NoError(t, os.WriteFile(h.gate+"/go", nil, 0o600))
	if <-done; during.Live || during.Frozen == nil || h.inventory.allGoals()[0].Frozen != nil {
		t.Errorf("during the freeze %+v, after it %+v", during, h.inventory.allGoals()[0])
	}
}

func TestAHostWithoutLoopXIsAHold(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]fleet.State{
		"cutover 0 unchecked, status 0 loopx_unreachable": fleet.Held,
		"cutover 0 unchecked, status 0 live":              fleet.Ready, // told to ignore LoopX, or an earlier release
	} {
		a, p, _ := newFakeAgent(t, script)
		p.item.Released = nil
		if a.processRequest(t.Context(), "r1", 1); p.item.Progress.State != want {
			t.Errorf("%s: %+v", script, p.item.Progress)
		}
	}
	a, p, _ := newFakeAgent(t, "cutover 0 unchecked")
	p.item.Accepted = []fleet.Finding{{Code: "loopx_unreachable", Record: "north"}}
	g, _ := a.findGoal("harbour", "crane")
	if answer, line := a.preview(t.Context(), g, p.item, p.plan); line == nil || slices.Contains(line, "--accept") {
		t.Errorf("once accepted: %+v, %v", answer, line)
	}
}

func TestASoakInPostgreSQLSaysWhetherAgentsWrote(t *testing.T) {
	t.Parallel()
	for status, want := range map[string]string{"unused": "not_used_yet", "used": "done"} {
		a, p, _ := newFakeAgent(t, "status 0 "+status)
		p.kept, p.plan.Target, p.plan.Limits.Soak = true, "postgresql", time.Minute
		p.item.Progress = fleet.Progress{Request: "r1", State: fleet.Moved, Cursor: "231", Ended: &noon, Destination: "db", Missing: []fleet.Check{fleet.CheckUse}}
		if a.processRequest(t.Context(), "r1", 1); p.item.Progress.State != fleet.Settled || p.item.Progress.Code != want {
			t.Errorf("%s: %+v", status, p.item.Progress)
		}
	}
}

func TestTheRealProgramOnAHostWithoutLoopX(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	a, folder := surveyor(t)
	a.Registries["harbour"] = folder + "/registry.json"
	p := a.ledger.(*fakeLedger)
	g, _ := a.findGoal("harbour", fixture.HistoryGoal)
	for loopx, missing := range map[string]bool{"": true, "none": false} {
		a.program.Env = []string{"PATH=" + t.TempDir(), "HOME=" + t.TempDir(), "LOOPX_MIGRATE_LOOPX=" + loopx}
		g.Env = a.program.Env
		a.surveyGoals(t.Context(), false)
		answer, line := a.preview(t.Context(), g, p.item, p.plan)
		if hasOpenHold(answer, "loopx_unreachable") != missing || (line == nil) != missing || strings.Contains(a.inventory.hostProblem(), "no LoopX") != missing {
			t.Errorf("with LoopX %q: host problem %q, preview %+v", loopx, a.inventory.hostProblem(), answer)
		}
	}
}
