package system

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReadFileReadsAFileThatClaimsToBeEmpty(t *testing.T) {
	text, err := ReadFile("/proc/self/stat")
	require.NoError(t, err)
	assert.NotEmpty(t, text)
}
