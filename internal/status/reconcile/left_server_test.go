package reconcile

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestAGoalHasLeftItsServerOnlyIfTheMigrationEndedInALocalStore(t *testing.T) {
	server := manifest.Binding{Tenant: "shop"}
	for name, c := range map[string]struct {
		migration manifest.Manifest
		left      bool
	}{
		"moved out":             {manifest.Manifest{Source: server, Phase: manifest.PhasePromoted}, true},
		"rolled back out":       {manifest.Manifest{Target: server, Phase: manifest.PhaseRolledBack}, true},
		"moved in":              {manifest.Manifest{Target: server, Phase: manifest.PhasePromoted}, false},
		"rolled back in":        {manifest.Manifest{Source: server, Phase: manifest.PhaseRolledBack}, false},
		"moving out":            {manifest.Manifest{Source: server, Phase: manifest.PhasePlanned}, false},
		"moving in":             {manifest.Manifest{Target: server, Phase: manifest.PhasePlanned}, false},
		"an unfinished command": {manifest.Manifest{Source: server, Phase: manifest.PhasePromoted, Intent: &manifest.Intent{}}, false},
	} {
		assert.Equal(t, c.left, HasLeftServer(&c.migration), name)
	}
}
