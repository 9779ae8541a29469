package manifest

import (
	"slices"
	"testing"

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
