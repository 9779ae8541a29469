package agent

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

// A gate's check looks at the Goal again, also when its request was closed long ago.
func TestHealthChecks(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for script, want := range map[string]fleet.Health{
		"status 0 checked, manifest 0 done":             {LoopX: "2.1.1"},
		"status 6 selected_store_missing":               {Failed: true, Code: "selected_store_missing"},
		"status 6 loopx_check_failed":                   {Failed: true, Code: "loopx_check_failed"},
		"status 6 frozen":                               {Failed: true, Code: "frozen"},
		"status 0 file":                                 {Failed: true, Code: "moved_elsewhere"},
		"status 0 live, manifest 4 manifest_not_proved": {Failed: true, Code: "manifest_not_proved"},
		"status 0 loopx_too_old":                        {Failed: true, Code: "loopx_too_old"},
		"status 0 loopx_unreachable, manifest 0 done":   {},
		"status 0 loopx_check_failed, manifest 0 done":  {}, // a missing turn
		"status 6 io_error":                             {Pending: true, Code: "io_error"},
		"status 6 running":                              {Pending: true, Code: "goal_running"},
		"status 7 away":                                 {Pending: true, Code: "away"},
		"status 0 live, manifest 9 killed":              {Pending: true, Code: "killed"},
	} {
		a, p, _ := newFakeAgent(t, script)
		p.item.Closed, p.item.Progress.State, p.item.Health = &noon, fleet.Settled, fleet.Health{Round: 3, Pending: true}
		again := a.processRequest(t.Context(), "r1", 1)
		got := p.item.Health
		if want.Round, got.Took, got.Sentence = 3, 0, ""; got != want || (again == delayBackoff) != want.Pending {
			t.Errorf("%s: %+v, again after %s", script, got, again)
		}
	}
}

func TestAGoalKeepsItsHandoffMode(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{"small": true, "soft": false} {
		a, _ := surveyor(t)
		a.Registries["harbour"] = filepath.Join(fixture.Copy(t, "legacy/"+name), "project", ".loopx", "registry.json")
		g, _ := a.findGoal("harbour", "demo-"+name)
		item := a.ledger.(*fakeLedger).item
		item.Accepted = []fleet.Finding{{Code: "loopx_0_5_1_seen", Record: "demo-" + name, Owner: "ops", Reason: "switched off"},
			{Code: "lease_expired_still_active", Record: "todo_fce99541009e", Owner: "ops", Reason: "switched off"}}
		answer, words := a.preview(t.Context(), g, item, fleet.Plan{Target: "sqlite", Limits: fleet.Limits{Handoff: "hard_lease", Stopped: true}})
		if !slices.Contains(words, "--writers-stopped") || slices.Contains(words, "hard_lease") != want {
			t.Errorf("%s: %v, %+v", name, words, answer.Standing())
		}
	}
}

func TestAutomaticHandoffModeFollowsEachGoalsLeases(t *testing.T) {
	t.Parallel()
	for hasLeases, want := range map[bool]string{true: "hard_lease", false: "soft_claim"} {
		a, _ := surveyor(t)
		dir := fixture.Copy(t, "legacy/small")
		a.Registries["harbour"] = filepath.Join(dir, "project", ".loopx", "registry.json")
		g, _ := a.findGoal("harbour", "demo-small")
		item := a.ledger.(*fakeLedger).item
		item.Accepted = []fleet.Finding{
			{Code: "loopx_0_5_1_seen", Record: "demo-small", Owner: "ops", Reason: "switched off"},
			{Code: "lease_expired_still_active", Record: "todo_fce99541009e", Owner: "ops", Reason: "switched off"},
		}
		if !hasLeases {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, "runtime", "goals", "demo-small", "task-leases")))
		}
		plan := fleet.Plan{Target: "sqlite", Limits: fleet.Limits{Handoff: "auto", Stopped: true, Stall: time.Minute}}

		answer, line := a.preview(t.Context(), g, item, plan)

		require.NotNil(t, line, "%s: %s", answer.Code, answer.Sentence)
		require.Zero(t, g.Execute(t.Context(), line).Exit)
		place, err := authority.NewPlace(filepath.Join(dir, "runtime"), "demo-small")
		require.NoError(t, err)
		database, err := os.ReadFile(place.Database())
		require.NoError(t, err)
		require.True(t, bytes.Contains(database, []byte(`"handoff_mode":"`+want)), "the Goal is not in %s", want)
	}
}

func TestHeldGoalShowsTheSentenceOfItsCode(t *testing.T) {
	t.Parallel()
	for refusal, want := range map[string][2]string{
		"no_space":              {"no_space", "it is full"},
		"rehearsal_missing":     {"lease_active", "leased"}, // the agent rehearses once that has ended
		"needs_service_runtime": {"needs_service_runtime", "loopx-migrate hook"},
	} {
		a, p, _ := newFakeAgent(t, "cutover 3 "+refusal)
		p.item.Released, p.plan.Limits.Rehearse = nil, true

		a.processRequest(t.Context(), "r1", 1)

		require.Equal(t, want[0], p.item.Progress.Code)
		require.Contains(t, p.item.Progress.Sentence, want[1])
	}
}

func TestEvidenceIncludesTheRehearsalIfItCan(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rehearses, hasResult bool
		script               string
	}{
		"kept":            {true, true, "report+rehearsal 0 sealed"},
		"damaged":         {true, true, "report+rehearsal 3 rehearsal_invalid, report 0 sealed"},
		"lost":            {true, false, "report 0 sealed"},
		"of another plan": {false, true, "report 0 sealed"},
	} {
		a, p, script := newFakeAgent(t, "status 0 live, "+c.script)
		p.item.Progress.State, p.plan.Limits.Rehearse = fleet.Moved, c.rehearses
		if g, _ := a.findGoal("harbour", "crane"); c.hasResult {
			require.NoError(t, os.WriteFile(a.rehearsalPath(g), nil, 0o600))
		}

		a.processRequest(t.Context(), "r1", 1)

		left, err := os.ReadFile(script)
		require.NoError(t, err)
		require.Empty(t, string(left), name)
		require.Equal(t, fleet.Settled, p.item.Progress.State, name)
	}
}

func TestRehearsals(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		script  string
		earlier bool
		want    fleet.State
	}{
		{"cutover 3 unrehearsed, rehearse 0 done, cutover 0 preview", false, fleet.Ready},
		{"cutover 3 unrehearsed, rehearse 4 differs", false, fleet.Held},
		{"cutover 3 hold", false, fleet.Held},
		{"cutover 0 preview", true, fleet.Ready},
		{"cutover 3 outdated, cutover 3 unrehearsed, rehearse 0 done, cutover 0 preview", true, fleet.Ready},
	} {
		a, p, script := newFakeAgent(t, c.script)
		p.item.Released, p.plan.Limits.Rehearse = nil, true
		if g, _ := a.findGoal("harbour", "crane"); c.earlier {
			require.NoError(t, os.WriteFile(a.rehearsalPath(g), nil, 0o600))
		}
		a.processRequest(t.Context(), "r1", 1)
		if left, err := os.ReadFile(script); err != nil || len(left) > 0 || !slices.Equal(p.told, []fleet.State{c.want}) {
			t.Errorf("%s: told %v; the script has left %q, %v", c.script, p.told, left, err)
		}
	}
}

func TestRehearsedChangesAreReportedBeforeAndAfterTheMove(t *testing.T) {
	t.Parallel()
	for state, script := range map[fleet.State]string{
		fleet.Ready: "cutover 0 changes",
		fleet.Moved: "cutover 0 changes, cutover! 0 done, status 0 live, report 7 away",
	} {
		a, p, _ := newFakeAgent(t, script)
		if state == fleet.Ready {
			p.item.Released = nil
		}

		a.processRequest(t.Context(), "r1", 1)

		require.Equal(t, state, p.item.Progress.State)
		require.Equal(t, []fleet.Finding{{Code: "advice_differs", Record: "ana gets turns"}}, p.item.Progress.Findings)
	}
}

func TestDraftExpectsTheLongerOfTheEstimateAndAnEarlierStall(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		script        string
		earlier, want int64
	}{
		{"cutover 0 estimated", 58, 1500},
		{"cutover 0 estimated", 1700, 1700},
		{"cutover 0 preview", 58, 58}, // an earlier release
		{"cutover 3 stall_too_long", 58, 2813},
	} {
		a, p, _ := newFakeAgent(t, c.script)
		p.item.Released = nil
		a.inventory.recordStall("sqlite harbour/crane", &c.earlier)

		require.Equal(t, delayForever, a.processRequest(t.Context(), "r1", 1), "%s is retried", c.script)

		require.Equal(t, fleet.Ready, p.item.Progress.State, c.script)
		require.Zero(t, p.item.Progress.Exit, c.script)
		require.Equal(t, &c.want, p.item.Progress.Expected, c.script)
	}
}

func TestAnotherGoalsStallIsNoForecast(t *testing.T) {
	t.Parallel()
	a, p, _ := newFakeAgent(t, "cutover 0 preview, cutover! 0 done, status 0 live, report 7 away, cutover 0 preview")
	a.processRequest(t.Context(), "r1", 1)
	p.item.ID, p.item.Goal, p.item.Released, p.item.Progress = "r2", "quay", nil, fleet.Progress{}
	if a.processRequest(t.Context(), "r2", 1); p.item.Progress.State != fleet.Ready || p.item.Progress.Expected != nil {
		t.Errorf("%+v", p.item.Progress)
	}
}

// A Goal that left its legacy files between the survey and the reading is no orphan.
func TestAMovedGoalIsNoOrphan(t *testing.T) {
	t.Parallel()
	a, folder := surveyor(t)
	a.Registries["harbour"] = filepath.Join(folder, "registry.json")
	one := fleet.Goal{Key: fleet.Key{Registry: "harbour", Goal: fixture.HistoryGoal}, Authority: "legacy", Live: true}
	a.inventory.finishSurvey(map[fleet.Key]fleet.Goal{one.Key: one}, "")
	if a.inspectGoal(t.Context(), one); a.inventory.allGoals()[0].Orphan != "" {
		t.Errorf("%+v", a.inventory.allGoals())
	}
}

func TestVersionsOfTheStateFolder(t *testing.T) {
	folder := requestFolder(t.TempDir())
	for version, want := range map[string]string{``: "", `"version": 1,`: "", `"version": 2, "line": 7,`: "agent_state_newer"} {
		require.NoError(t, os.WriteFile(folder.path("r1"), []byte(`{`+version+`"request": "r1", "attempt": 2, "waits": 1}`), 0o600))
		if s, err := folder.read(folder.path("r1")); ledgertest.Reason(err) != want || want == "" && s.Attempt != 2 {
			t.Errorf("%s: %+v, %v", version, s, err)
		}
	}
	require.NoError(t, os.WriteFile(folder.path("turn"), []byte(`{"version": 2}`), 0o600))
	if err := (&hostClaim{folder: string(folder)}).incrementTurnCounter(t.Context()); ledgertest.Reason(err) != "agent_state_newer" {
		t.Error(err)
	}
}
