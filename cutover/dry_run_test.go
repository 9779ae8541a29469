package cutover_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

func TestStatusAnswersAsTheDryRunDoes(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		acceptsAll: "yes",
		refusesAll: "no",
		"exit 1":   "no",
		`echo '{"ok":false,"error_code":"goal_acceptance_unbound"}'; exit 1`:                                                                                   "yes",
		`echo '{"ok":false,"error_code":"owner_only","code":"owner_only"}'; exit 1`:                                                                            "yes",
		`echo '{"ok":false,"error_code":"provider_read_unavailable"}'; exit 1`:                                                                                 "no",
		`case "$*" in *quota*) exit 2;; esac; mkdir "$0.once" || exec echo '{"ok":true}'; echo '{"ok":false,"error_code":"authority_source_changed"}'; exit 1`: "yes",
	} {
		r := newRegisteredRig(t)
		commands := r.installRecordingLoopX("2.1.1", body)
		h := r.readHealth()
		if h.Answer != want || (h.Err() == nil) != (want == "yes") || !strings.Contains(commands(), "todo add --dry-run") {
			t.Errorf("%s: %s, %v, after %q", body, h.Summary, h.Err(), commands())
		}
		if want == "no" && hold.AsRefusal(h.Err()).Kind != hold.KindUnproved || body == refusesAll && !strings.Contains(h.Summary, "No module named yaml") {
			t.Errorf("%s: %s, %v", body, h.Summary, h.Err())
		}
		if _, err := os.Stat(r.flow.Folder.Dir()); err == nil {
			t.Errorf("%s: status made the migration folder", body)
		}
	}
}

func TestStatusRecordsAPassAndNoFailure(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRegisteredRig(t)
	r.run(cutoverAccepting())
	r.installRecordingLoopX("2.1.1", `[ -e "$0.mended" ] && exec `+acceptsAll+"\n"+refusesAll)
	listed := func() cutover.Health {
		defer func() { r.flow.LoopX.DryRuns = loopx.DryRunEachGoal }()
		r.flow.LoopX.DryRuns = loopx.DryRunAfterMove
		return r.readHealth()
	}
	if asked, then := r.readHealth(), listed(); asked.Answer != "no" || then.Answer != "yes" || !then.LoopX.CheckedAt.IsZero() {
		t.Errorf("after a failure: %s; then %s, %+v", asked.Summary, then.Summary, then.LoopX)
	}
	if err := os.WriteFile(r.flow.LoopX.Program+".mended", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if asked, then := r.readHealth(), listed(); asked.Answer != "yes" || then.LoopX.CheckedAt.IsZero() {
		t.Errorf("after a pass: %s; then %+v", asked.Summary, then.LoopX)
	}
	// This LoopX passes a dry run, and lists nothing. Only a listing can clear that failure.
	if s, err := r.flow.Check(t.Context()); err != nil || s.Health.Answer != "no" || r.readHealth().Answer != "no" || listed().Answer != "no" {
		t.Errorf("a failed listing was forgotten: %v", err)
	}
}

func TestStatusMakesNoDryRunWhereItTellsNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		release, answer string
		prepare         func(*rig)
	}{
		"the API":           {"2.1.1", "yes", func(r *rig) { r.flow.LoopX.DryRuns = loopx.DryRunAfterMove }},
		"the fleet":         {"2.1.1", "yes", func(r *rig) { r.flow.LoopX = r.flow.LoopX.ForFleet().With(loopx.DryRunEachGoal) }},
		"--no-loopx-check":  {"2.1.1", "yes", func(r *rig) { r.flow.LoopX.SkipCheck = true }},
		"a release too old": {"1.2.0", "no", func(*rig) {}},
		"a frozen Goal":     {"2.1.1", "no", func(r *rig) { r.run(cutover.Request{Command: cutover.CommandFreeze, To: cutoverAccepting().To}) }},
	} {
		r := newRegisteredRig(t)
		commands := r.installRecordingLoopX(c.release, refusesAll)
		c.prepare(r)
		if h := r.readHealth(); h.Answer != c.answer || commands() != "" {
			t.Errorf("%s: %s, after %q", name, h.Summary, commands())
		}
	}
}

// A dry run records itself as the last holder of the Markdown file's lock.
func TestStatusKeepsTheEvidenceInALock(t *testing.T) {
	t.Parallel()
	const old, recent, died = `{"pid":7,"released_at":"then"}`, `{"pid":7,"host":"desk","released_at":"then"}`, `{"pid":7,"host":"desk"}`
	for _, c := range []struct {
		release, holder string
		dryRun          bool
	}{{"1.2.0", "", true}, {"1.2.0", recent, true}, {"1.2.0", old, false}, {"1.2.0", died, false}, {"1.0.5", old, true}, {"1.0.5", recent, false}, {"1.0.5", "", false}} {
		r := newMarkdownRig(t)
		if err := os.WriteFile(r.flow.Registration.StateFile+".lock", []byte(c.holder), 0o600); err != nil {
			t.Fatal(err)
		}
		commands := r.installRecordingLoopX(c.release, refusesAll)
		if h := r.readHealth(); h.Answer != "no" || strings.Contains(commands(), "todo list") == c.dryRun || strings.Contains(commands(), "todo add") != c.dryRun {
			t.Errorf("%+v: %s, after %q", c, h.Summary, commands())
		}
	}
}

func TestStatusAsksForATurn(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const unhealthy = `echo '{"ok":false,"groups":{}}'; exit 1`
	for _, c := range []struct{ plan, status, answer, says string }{
		{`echo '{"ok":true,"groups":{"eligible":[{"goal_id":"GOAL"}]}}'`, "", "yes", "finds the Goal healthy"},
		{`echo '{"ok":true,"groups":{"paused":[{"goal_id":"GOAL","quota":{"reason":"stopped"}}],"blocked_health":[{"goal_id":"other"}]}}'`, "", "yes", "(stopped)"},
		{`echo '{"ok":true,"groups":{"blocked_health":[{"goal_id":"GOAL","recommended_action":"mend it"}]}}'`, "", "no", "mend it"},
		{unhealthy, `echo '{"ok":false,"contract":{"errors":["a secret is public"]}}'; exit 1`, "no", "a secret is public"},
		{unhealthy, acceptsAll, "yes", "passed a dry run"}, // another Goal's fault
		{`echo '{"ok":false,"envelope":{}}'; exit 1`, refusesAll, "yes", "passed a dry run"},
		{"echo usage; exit 2", refusesAll, "yes", "passed a dry run"},
	} {
		r := newRegisteredRig(t)
		plan := strings.ReplaceAll(c.plan, "GOAL", r.flow.Place.GoalID())
		commands := r.installRecordingLoopX("2.1.1", `case " $* " in *" plan "*) `+plan+`;; *" status "*) `+c.status+`;; *) `+acceptsAll+`;; esac`)
		if h := r.readHealth(); h.Answer != c.answer || !strings.Contains(h.LoopX.Summary, c.says) || strings.Contains(commands(), "should-run") {
			t.Errorf("%s: %s; %s", c.plan, h.Summary, h.LoopX.Summary)
		}
	}
}

func TestSlowLoopXIsUnknown(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, slow := range []string{"todo", "quota"} {
		r := newRegisteredRig(t)
		r.installRecordingLoopX("2.1.1", `case " $* " in *" `+slow+` "*) sleep 600;; esac; `+acceptsAll)
		if _, err := r.flow.LoopX.Find(t.Context()); err != nil {
			t.Fatal(err)
		}
		r.flow.LoopX.Timeout = time.Second
		if h := r.readHealth(); h.Answer != "unknown" || h.Err() == nil || hold.AsRefusal(h.Err()).Kind != hold.KindUnproved || !strings.Contains(h.Summary, "--loopx-timeout") {
			t.Errorf("a slow %s: %s, %v", slow, h.Summary, h.Err())
		}
	}
}

func TestRefusalBehindOurFreezeIsNoFailure(t *testing.T) {
	t.Parallel()
	r := newRegisteredRig(t)
	selector := r.flow.Place.Selector()
	r.installRecordingLoopX("2.1.1", `echo '{}' >'`+selector+"'\n"+refusesAll)
	if h := r.readHealth(); h.Reason == loopx.CheckFailed {
		t.Error(h.Summary)
	}
}

func TestMoveIsFollowedByADryRun(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for policy, want := range map[loopx.DryRuns]bool{loopx.DryRunAfterMove: true, loopx.NoDryRun: false} {
		r := newRegisteredRig(t)
		commands := r.installRecordingLoopX("2.1.1", refusesAll)
		r.flow.LoopX.DryRuns = policy
		if _, err := r.tryRun(cutoverAccepting()); err == nil || strings.Contains(commands(), "--dry-run") != want {
			t.Errorf("policy %d: %v, after %q", policy, err, commands())
		}
	}
}

func TestAMoveSaysNoMoreAboutTurnsThanWasChecked(t *testing.T) {
	t.Parallel()
	r := newRegisteredRig(t)
	r.installLoopX("2.1.1", acceptsAll)
	for want, turn := range map[string]loopx.Turn{
		"agents can work on":      {Given: true},
		"agents can write to":     {},
		"git tracks its registry": {Refusal: "git tracks its registry"},
	} {
		moved := cutover.Result{LoopX: &loopx.Report{Status: loopx.Checked, Turn: turn}}
		result, err := r.flow.Conclude(t.Context(), cutover.Request{Command: cutover.CommandCutover}, moved, nil)
		if h := result.Health; err != nil || (h.Answer == "no") != (turn.Refusal != "") || !strings.Contains(h.Summary, want) {
			t.Errorf("want %q, got %q, %v", want, h.Summary, err)
		}
	}
}
