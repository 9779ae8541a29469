package manifest

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// prunedManifest returns a promoted migration after a prune of the listed folders.
func prunedManifest(t *testing.T, removed string) *Manifest {
	t.Helper()
	m := newManifest(t, "mig-1", PhasePromoted)
	require.NoError(t, m.AddStep(Step{Command: "prune", Facts: map[string]string{"removed": removed}}))
	return m
}

func TestMigrationIsFinalOnceItsSourceIsPruned(t *testing.T) {
	for removed, want := range map[string]bool{
		"retired/mig-1":              true,
		"staging/mig-1 frozen/mig-1": true,
		"quarantine/mig-1":           false,
		"retired/mig-10":             false,
	} {
		got := prunedManifest(t, removed).Final()
		assert.Equal(t, want, got, "wrong result of Final after pruning %s", removed)
	}
}

func TestLastMoveSkipsAPrune(t *testing.T) {
	last := prunedManifest(t, "retired/mig-1").LastMove()
	assert.Equal(t, "op-2", last.OperationID, "wrong step: %+v", last)
}
