package report

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/selftest/soak"
	"github.com/loopx-project/loopx-migrate/manifest"
)

var promotedAt = time.Date(2026, 11, 3, 9, 30, 0, 0, time.UTC)

func newPromotedManifest() *manifest.Manifest {
	return &manifest.Manifest{
		Phase:     manifest.PhasePromoted,
		Promotion: &manifest.Promotion{PublishedAt: promotedAt},
		Steps:     []manifest.Step{{Seq: 1, Command: "cutover", Phase: manifest.PhasePromoted}},
	}
}

func TestLoopXCheckCountsOnlyForThePromotedStore(t *testing.T) {
	later := promotedAt.Add(time.Second)
	for name, test := range map[string]struct {
		phase  manifest.Phase
		health evidence.Health
		want   string
	}{
		"passed afterwards": {manifest.PhasePromoted, evidence.Health{Check: "passed", CheckedAt: later}, "passed"},
		"failed afterwards": {manifest.PhasePromoted, evidence.Health{Check: "failed", CheckedAt: later}, "failed"},
		"never run":         {manifest.PhasePromoted, evidence.Health{}, "missing"},
		"of the source":     {manifest.PhasePromoted, evidence.Health{Check: "passed", CheckedAt: promotedAt.Add(-1)}, "missing"},
		"after a rollback":  {manifest.PhaseRolledBack, evidence.Health{Check: "passed", CheckedAt: later}, "missing"},
	} {
		m := newPromotedManifest()
		m.Phase = test.phase
		assert.Equal(t, test.want, findPromotion(m).describeLoopXCheck(&test.health, nil).State, name)
	}
}

func TestLaterFailedCheckIsNotThePromotions(t *testing.T) {
	for name, test := range map[string]struct {
		phase                       manifest.Phase
		move, latest, state, detail string
	}{
		"rolled back":   {manifest.PhaseRolledBack, "", "passed", "missing", "a later check failed (LoopX 2.1.1"},
		"still failing": {manifest.PhasePromoted, "", "failed", "missing", "a later check failed (LoopX 2.1.1"},
		"passed since":  {manifest.PhasePromoted, "", "passed", "passed", "last at"},
		"its own":       {manifest.PhaseRolledBack, history.Migration, "passed", "failed", "LoopX 2.1.1"},
	} {
		m := newPromotedManifest()
		m.Phase = test.phase
		health := evidence.Health{Check: test.latest, CheckedAt: promotedAt.Add(time.Hour)}
		failure := manifest.Outcome{Command: "check", Facts: map[string]string{"checked_move": test.move, "loopx": "2.1.1"}}

		got := findPromotion(m).describeLoopXCheck(&health, []manifest.Outcome{failure})

		assert.Equal(t, test.state, got.State, name)
		assert.Contains(t, got.Detail, test.detail, name)
	}
}

func TestOnlyASoakOfTenRealDaysHasPassed(t *testing.T) {
	for verdict, want := range map[soak.Verdict]string{
		soak.SoakPassed: "passed", soak.SoakFailed: "failed",
		soak.SoakUnfinished: "missing", soak.SoakIncomplete: "missing", soak.SoakAccelerated: "missing",
	} {
		assert.Equal(t, want, describeSoak(&soak.Report{Verdict: verdict}).State, verdict)
	}
}

func TestLastComparisonDecides(t *testing.T) {
	m := newPromotedManifest()
	m.Verdicts = []manifest.Verdict{{Passed: true}, {Passed: false}}

	assert.Equal(t, "failed", describeComparison(m).State)
}

func TestResumedPromotionIsNotSaidToHaveHadNoRehearsal(t *testing.T) {
	m := newPromotedManifest()
	m.Steps[0].ResumedAt = promotedAt

	items := checklistForReport(evidence.Contents{Manifest: m}, Results{Rehearsal: &evidence.Rehearsal{Result: evidence.Passed}})

	assert.Contains(t, items[0].Detail, "did not record whether it had one")
	assert.Equal(t, "the promotion is not known to have used it", items[1].Unused)
}

func TestAttachedRehearsalIsNotSaidToBeAbsent(t *testing.T) {
	given := Results{Rehearsal: &evidence.Rehearsal{Result: evidence.Passed}}

	items := checklistForReport(evidence.Contents{Manifest: newPromotedManifest()}, given)

	assert.Equal(t, "missing", items[0].State)
	assert.Contains(t, items[0].Detail, "the promotion was made without one")
}

func TestRehearsalThatComparedNoReceiptSaysSo(t *testing.T) {
	old := &evidence.Rehearsal{SchemaVersion: evidence.RehearsalSchema, Result: evidence.Passed}
	assert.Contains(t, describeRehearsal(old).Detail, "no receipt was compared")

	old.Verdicts = []evidence.CheckVerdict{{Check: "receipts", Compared: 3}}
	assert.NotContains(t, describeRehearsal(old).Detail, "no receipt was compared")
}
