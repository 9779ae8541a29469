//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

const (
	lostTodo    = "Acknowledged and lost"
	addLostTodo = "loopx todo add --goal-id shop --role agent --text '" + lostTodo + "'"
)

func TestInteropLostTodosAreSavedBeforeAnAgentRewritesTheStateFile(t *testing.T) {
	t.Parallel()
	const endTurn = "loopx refresh-state --goal-id shop"
	turns := map[string]string{"a read": endTurn}
	if fixture.Long() {
		turns["a refused write"] = "! " + agentWrite() + " && " + endTurn
	}
	for name, turn := range turns {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCustomerInFormat(t, "v1")
			c.whileServerIsDown(t, "cp -a data older")
			c.Sh(addLostTodo + " && " + endTurn)
			require.Empty(t, c.Sh("find ~/.loopx -name 'loss-*'"), "a healthy Goal's state file was saved")
			c.whileServerIsDown(t, "rm -r data && mv older data")

			c.Sh(turn + " && " + endTurn)

			require.NotContains(t, c.Sh("cat .loopx/goals/shop/ACTIVE_GOAL_STATE.md"), lostTodo)
			held := c.Shell("loopx-migrate adopt").Want(t, 3, "commits_missing").Unwrapped()
			named := regexp.MustCompile(`it is (\S+) in the runtime root`).FindStringSubmatch(held)
			require.NotNil(t, named, "the hold names no saved state file: %s", held)
			saved, err := os.ReadFile(filepath.Join(c.Home, ".loopx", named[1]))
			require.NoError(t, err)
			assert.Contains(t, string(saved), lostTodo)
		})
	}
}
