//go:build interop && linux

package interop

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// From 2.4.2, LoopX keeps its connections to SQLite for 30 seconds after each command. Earlier releases close them.
func TestInteropGoalLeavesSQLiteRightAfterAnAgentsWrite(t *testing.T) {
	t.Parallel()
	c := newProjectBeside(t, nil)
	want := c.listOrders()
	for _, move := range []string{"cutover --to journal", "cutover --to sqlite", "rollback", "cutover --to sqlite"} {
		write := agentWrite()
		c.Sh(write)
		want = append(want, strings.Split(write, "'")[1])
		c.listOrders() // opens the reading connection

		c.Sh("loopx-migrate " + move + " --yes --max-stall 1m --no-loopx-check")

		require.ElementsMatch(t, want, c.listOrders(), "LoopX lists other Todos after %s", move)
	}
	kept, err := filepath.Glob(c.Home + "/.*/authority-transition/loopx-migrate/*/*/*/*.sqlite*")
	require.NoError(t, err)
	assert.Len(t, kept, 2, "each database that left should be one file, without a log")
}
