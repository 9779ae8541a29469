package manifest

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAdoptionIsRecordedUntilItEnds(t *testing.T) {
	f := newFolder(t)
	require.NoError(t, os.MkdirAll(f.Dir(), 0o700))

	require.NoError(t, f.BeginAdoption())
	assert.True(t, knownOf(t, f).Adopting, "the adoption was not recorded")

	require.NoError(t, f.EndAdoption())
	require.NoError(t, f.EndAdoption(), "EndAdoption cannot be repeated")
	assert.False(t, knownOf(t, f).Adopting, "the adoption still counts as unfinished")
}
