package health_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func TestStatusAnswersAsTheDryRunDoes(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ script, answer, cause string }{
		"accepted":            {script: rig.AcceptsAll, answer: "yes"},
		"broken installation": {script: rig.RefusesAll, answer: "no", cause: "No module named yaml"},
		"no output":           {script: "exit 1", answer: "no"},
		"unreadable store":    {script: rig.ScriptRefusingWith("provider_read_unavailable"), answer: "no"},
		"unbound acceptance":  {script: rig.ScriptRefusingWith("goal_acceptance_unbound"), answer: "yes"},
		"only the owner may write": {
			script: `echo '{"ok":false,"error_code":"owner_only","code":"owner_only"}'; exit 1`,
			answer: "yes",
		},
		"accepted at the second attempt": {
			script: `case "$*" in *quota*) exit 2;; esac; mkdir "$0.once" || exec ` + rig.AcceptsAll + "; " +
				rig.ScriptRefusingWith("authority_source_changed"),
			answer: "yes",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.NewRegistered(t)
			commands := r.InstallRecordingLoopX("2.1.1", tc.script)

			health := r.ReadHealth()

			assert.Contains(t, commands(), "todo add --dry-run", "no dry run was made")
			assert.Equal(t, tc.answer, health.Answer, "wrong answer: %s", health.Summary)
			if tc.answer == "yes" {
				assert.NoError(t, health.Err(), "status fails although agents can work")
			} else {
				require.Error(t, health.Err(), "status succeeds although agents cannot work")
				assert.Equal(t, failure.KindUnproved, failure.AsRefusal(health.Err()).Kind, "wrong exit status")
				assert.Contains(t, health.Summary, tc.cause, "LoopX's error is not shown")
			}
			r.RequireNoFile(r.Flow.Folder.Dir())
		})
	}
}

func TestListsRememberEveryCheckExceptAFailedDryRun_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewRegistered(t)
	r.Run(rig.CutoverAccepting())
	r.InstallRecordingLoopX("2.1.1", rig.ScriptUntilRepaired(rig.RefusesAll, rig.AcceptsAll))

	assert.Equal(t, "no", r.ReadHealth().Answer, "status ignored the failed dry run")
	listed := r.ReadListedHealth()
	assert.Equal(t, "yes", listed.Answer, "the failed dry run was remembered")
	assert.Zero(t, listed.LoopX.CheckedAt, "the failed dry run was recorded as a check")

	r.RepairLoopX()
	assert.Equal(t, "yes", r.ReadHealth().Answer, "status ignored the repair")
	assert.False(t, r.ReadListedHealth().LoopX.CheckedAt.IsZero(), "the successful dry run was not recorded")

	// This LoopX passes a dry run, but lists no Todos. Only a listing can clear that failure.
	checked, err := r.Flow.Check(t.Context())
	require.NoError(t, err)
	assert.Equal(t, "no", checked.Health.Answer, "the empty listing passed")
	assert.Equal(t, "no", r.ReadHealth().Answer, "a dry run cleared the failed listing")
	assert.Equal(t, "no", r.ReadListedHealth().Answer, "the failed listing was forgotten")
}

func TestStatusSkipsADryRunThatIsUnwantedOrPointless(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		release string
		prepare func(*rig.Rig)
		answer  string
	}{
		"through the API": {
			release: "2.1.1",
			prepare: func(r *rig.Rig) { r.Flow.LoopX.DryRuns = loopx.DryRunAfterMove },
			answer:  "yes",
		},
		"in a fleet": {
			release: "2.1.1",
			prepare: func(r *rig.Rig) { r.Flow.LoopX = r.Flow.LoopX.ForFleet().With(loopx.DryRunEachGoal) },
			answer:  "yes",
		},
		"with --no-loopx-check": {
			release: "2.1.1",
			prepare: func(r *rig.Rig) { r.Flow.LoopX.SkipCheck = true },
			answer:  "yes",
		},
		"release too old": {
			release: "1.2.0",
			prepare: func(*rig.Rig) {},
			answer:  "no",
		},
		"frozen Goal": {
			release: "2.1.1",
			prepare: func(r *rig.Rig) { r.Run(rig.FreezeToSQLite()) },
			answer:  "no",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.NewRegistered(t)
			commands := r.InstallRecordingLoopX(tc.release, rig.RefusesAll)
			tc.prepare(r)

			health := r.ReadHealth()

			assert.Equal(t, tc.answer, health.Answer, "wrong answer: %s", health.Summary)
			assert.Empty(t, commands(), "LoopX was run")
		})
	}
}

// A dry run records itself as the last holder of the state file's lock. A listing does not.
func TestStatusKeepsTheEvidenceInALock(t *testing.T) {
	t.Parallel()
	const (
		oldHolder  = `{"pid":7,"released_at":"then"}`
		newHolder  = `{"pid":7,"host":"desk","released_at":"then"}`
		deadHolder = `{"pid":7,"host":"desk"}`
	)
	for name, tc := range map[string]struct {
		release, holder string
		wantDryRun      bool
	}{
		"new LoopX, no holder":   {release: "1.2.0", wantDryRun: true},
		"new LoopX, new holder":  {release: "1.2.0", holder: newHolder, wantDryRun: true},
		"new LoopX, old holder":  {release: "1.2.0", holder: oldHolder},
		"new LoopX, dead holder": {release: "1.2.0", holder: deadHolder},
		"old LoopX, old holder":  {release: "1.0.5", holder: oldHolder, wantDryRun: true},
		"old LoopX, new holder":  {release: "1.0.5", holder: newHolder},
		"old LoopX, no holder":   {release: "1.0.5"},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.NewMarkdown(t)
			rig.WriteFile(t, r.Flow.Registration.StateFile+".lock", []byte(tc.holder))
			commands := r.InstallRecordingLoopX(tc.release, rig.RefusesAll)

			health := r.ReadHealth()

			assert.Equal(t, "no", health.Answer, "LoopX's refusal was ignored")
			if tc.wantDryRun {
				assert.Contains(t, commands(), "todo add", "no dry run was made")
				assert.NotContains(t, commands(), "todo list", "a needless listing was made")
			} else {
				assert.NotContains(t, commands(), "todo add", "a dry run would overwrite the lock")
				assert.Contains(t, commands(), "todo list", "no listing was made instead")
			}
		})
	}
}

func TestStatusReportsWhetherLoopXGivesATurn(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const unhealthy = `echo '{"ok":false,"groups":{}}'; exit 1`
	planWith := func(groups string) string { return `echo '{"ok":true,"groups":{` + groups + `}}'` }
	for name, tc := range map[string]struct{ plan, status, answer, summary string }{
		"eligible": {
			plan:    planWith(`"eligible":[{"goal_id":"GOAL"}]`),
			answer:  "yes",
			summary: "finds the Goal healthy",
		},
		"paused": {
			plan: planWith(`"paused":[{"goal_id":"GOAL","quota":{"reason":"stopped"}}],` +
				`"blocked_health":[{"goal_id":"other"}]`),
			answer:  "yes",
			summary: "(stopped)",
		},
		"blocked": {
			plan:    planWith(`"blocked_health":[{"goal_id":"GOAL","recommended_action":"mend it"}]`),
			answer:  "no",
			summary: "mend it",
		},
		"this Goal is unhealthy": {
			plan:    unhealthy,
			status:  `echo '{"ok":false,"contract":{"errors":["a secret is public"]}}'; exit 1`,
			answer:  "no",
			summary: "a secret is public",
		},
		"another Goal is unhealthy": {
			plan:    unhealthy,
			status:  rig.AcceptsAll,
			answer:  "yes",
			summary: "passed a dry run",
		},
		"plan in an unknown format": {
			plan:    `echo '{"ok":false,"envelope":{}}'; exit 1`,
			status:  rig.RefusesAll,
			answer:  "yes",
			summary: "passed a dry run",
		},
		"first plan runs out of time": {
			plan: `mkdir "$0.once" || exec echo '{"ok":true,"groups":{"eligible":[{"goal_id":"GOAL"}]}}'; ` +
				`echo '{"ok":false,"error_code":"quota_unexpected_collection_error","groups":{}}'; exit 1`,
			status:  rig.AcceptsAll,
			answer:  "yes",
			summary: "finds the Goal healthy",
		},
		"no plan command": {
			plan:    "echo usage; exit 2",
			status:  rig.RefusesAll,
			answer:  "yes",
			summary: "passed a dry run",
		},
	} {
		t.Run(name, func(t *testing.T) {
			const script = `case " $* " in *" plan "*) %s;; *" status "*) %s;; *) %s;; esac`
			r := rig.NewRegistered(t)
			plan := strings.ReplaceAll(tc.plan, "GOAL", rig.Goal)
			commands := r.InstallRecordingLoopX("2.1.1", fmt.Sprintf(script, plan, tc.status, rig.AcceptsAll))

			health := r.ReadHealth()

			assert.Equal(t, tc.answer, health.Answer, "wrong answer: %s", health.Summary)
			assert.Contains(t, health.LoopX.Summary, tc.summary, "wrong account of what LoopX said")
			assert.NotContains(t, commands(), "should-run", "status ran an agent's command")
		})
	}
}

func TestHealthIsUnknownWhenLoopXTimesOut_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, command := range []string{"todo", "quota"} {
		t.Run(command, func(t *testing.T) {
			r := rig.NewRegistered(t)
			r.InstallRecordingLoopX("2.1.1", `case " $* " in *" `+command+` "*) sleep 600;; esac; `+rig.AcceptsAll)
			_, err := r.Flow.LoopX.Find(t.Context())
			require.NoError(t, err)
			r.Flow.LoopX.Timeout = time.Second

			health := r.ReadHealth()

			assert.Equal(t, "unknown", health.Answer, "wrong answer: %s", health.Summary)
			assert.Contains(t, health.Summary, "--loopx-timeout", "the remedy is not named")
			require.Error(t, health.Err(), "status succeeds without an answer")
			assert.Equal(t, failure.KindUnproved, failure.AsRefusal(health.Err()).Kind, "wrong exit status")
		})
	}
}

// A freeze that begins during the dry run makes LoopX refuse it.
func TestStatusDoesNotBlameLoopXWhenTheSelectorChangesDuringTheDryRun(t *testing.T) {
	t.Parallel()
	r := rig.NewRegistered(t)
	r.InstallRecordingLoopX("2.1.1", `echo '{}' >'`+r.Flow.Place.Selector()+"'\n"+rig.RefusesAll)

	health := r.ReadHealth()

	assert.NotEqual(t, loopx.CheckFailed, health.Reason, "LoopX is blamed: %s", health.Summary)
}

func TestMoveIsFollowedByADryRun(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	commands := recordLoopXDuringCutover(t, loopx.DryRunAfterMove)

	assert.Contains(t, commands, "--dry-run", "no dry run was made")
}

func TestDryRunAfterAMoveCanBeDisabled_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	commands := recordLoopXDuringCutover(t, loopx.NoDryRun)

	assert.NotContains(t, commands, "--dry-run", "a dry run was made")
}

// recordLoopXDuringCutover returns the commands that a cutover gives to a LoopX that refuses them all.
func recordLoopXDuringCutover(t *testing.T, policy loopx.DryRuns) string {
	t.Helper()
	r := rig.NewRegistered(t)
	commands := r.InstallRecordingLoopX("2.1.1", rig.RefusesAll)
	r.Flow.LoopX.DryRuns = policy
	_, err := r.TryRun(rig.CutoverAccepting())
	require.Error(t, err, "the cutover ignored LoopX's refusal")
	return commands()
}

func TestMoveSaysNoMoreAboutTurnsThanWasChecked(t *testing.T) {
	t.Parallel()
	const refusal = "git tracks its registry"
	r := rig.NewRegistered(t)
	r.InstallLoopX("2.1.1", rig.AcceptsAll)
	for name, tc := range map[string]struct {
		turn    loopx.Turn
		summary string
		blocked bool
	}{
		"given":       {turn: loopx.Turn{Given: true}, summary: "agents can work on"},
		"not checked": {summary: "agents can write to"},
		"refused":     {turn: loopx.Turn{Refusal: refusal}, summary: refusal, blocked: true},
	} {
		t.Run(name, func(t *testing.T) {
			moved := cutover.Result{LoopX: &loopx.Report{Status: loopx.Checked, Turn: tc.turn}}

			result, err := r.Flow.Conclude(t.Context(), request.Request{Command: request.CommandCutover}, moved, nil)

			require.NoError(t, err)
			assert.Equal(t, tc.blocked, result.Health.Answer == "no", "wrong answer %q", result.Health.Answer)
			assert.Contains(t, result.Health.Summary, tc.summary, "wrong summary")
		})
	}
}
