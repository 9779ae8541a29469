package manifest

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestVerifyStepsFindsAnyEditToTheChain(t *testing.T) {
	for name, edit := range map[string]func(m *Manifest){
		"changed fact":  func(m *Manifest) { m.Steps[0].Facts["cursor"] = "4" },
		"changed time":  func(m *Manifest) { m.Steps[1].FinishedAt = at(2) },
		"dropped step":  func(m *Manifest) { m.Steps = m.Steps[1:] },
		"swapped steps": func(m *Manifest) { slices.Reverse(m.Steps) },
	} {
		t.Run(name, func(t *testing.T) {
			m := newManifest(t, "mig-1", PhasePlanned)
			require.NoError(t, m.VerifySteps(), "the intact chain was refused")

			edit(m)

			requireTampered(t, m.VerifySteps(), "manifest.json")
		})
	}
}

func TestVerifyStepsFindsAnEditedStepWithARecomputedDigest(t *testing.T) {
	m := newManifest(t, "mig-1", PhasePlanned)
	var forged Manifest
	require.NoError(t, forged.AddStep(Step{Command: "abort", OperationID: "op-1"}))

	m.Steps[0] = forged.Steps[0]

	requireTampered(t, m.VerifySteps(), "manifest.json")
}

func TestManifestKnowsTheOperationsOfEachPrincipal(t *testing.T) {
	var m Manifest
	require.NoError(t, m.AddStep(Step{Principal: "os:a", OperationID: "finished"}))
	m.Begin(Intent{Principal: "os:a", OperationID: "begun"})

	for _, id := range []string{"finished", "begun"} {
		assert.True(t, m.Knows("os:a", id), "the %s operation is unknown", id)
		assert.False(t, m.Knows("os:b", id), "the %s operation counts for another principal", id)
	}
	assert.False(t, m.Knows("os:a", "other"), "an operation that never ran is known")
}

func TestNextMigrationStartsWithTheArchiveOfTheLastFinishedRollback(t *testing.T) {
	older, newer := &Archive{Cursor: 5}, &Archive{Cursor: 9}
	m := &Manifest{Phase: PhaseExported, Retained: older, Rollback: &Rollback{Archive: newer}}
	assert.Equal(t, older, m.RetainedArchive(), "wrong archive during a rollback")

	m.Phase = PhaseRolledBack
	assert.Equal(t, newer, m.RetainedArchive(), "wrong archive after the rollback")
}
