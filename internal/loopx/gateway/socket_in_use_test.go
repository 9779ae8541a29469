//go:build unix

package gateway

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTakenSocketSaysWhetherAGatewayRunsThere(t *testing.T) {
	dir, err := os.MkdirTemp("/tmp", "socket") // a socket's path must be short
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(dir)) })
	socket := filepath.Join(dir, "running")
	file := filepath.Join(dir, "notes")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	running, err := Listen(socket)
	require.NoError(t, err)
	defer running.Close()

	_, atSocket := Listen(socket)
	_, atFile := Listen(file)

	assert.ErrorContains(t, atSocket, "in use by a running gateway")
	assert.ErrorContains(t, atFile, "in use by another program or file")
}
