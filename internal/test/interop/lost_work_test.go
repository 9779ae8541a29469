//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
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
			held := c.operatorAt(c.db.Port()).Shell("loopx-migrate adopt").Want(t, 3, "commits_missing").Unwrapped()
			named := regexp.MustCompile(`it is (\S+) in the runtime root`).FindStringSubmatch(held)
			require.NotNil(t, named, "the hold names no saved state file: %s", held)
			saved, err := os.ReadFile(filepath.Join(c.Home, ".loopx", named[1]))
			require.NoError(t, err)
			assert.Contains(t, string(saved), lostTodo)
		})
	}
}

// Another Goal has written to the new primary, so the former one cannot take over again.
func TestStatusLeadsToTheCommitsOfTheFormerPrimary_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerInFormat(t, "v0")
	blog := c.In(filepath.Join(c.Home, "blog"))
	c.Sh("mkdir ~/blog && cd ~/blog && git init -q && loopx bootstrap --goal-id blog --objective Write")
	blog.With("LOOPX_MIGRATE_POSTGRES=" + c.url(c.db.Port(), "")).Sh(scriptedCutover + " --no-loopx-check")
	c.whileServerIsDown(t, "cp -a data older")
	c.Sh(addLostTodo)
	former := c.startStandby(t)
	former.Promote(t)
	c.whileServerIsDown(t, "rm -r data && mv older data")
	blog.Sh("loopx todo add --goal-id blog --role agent --text 'Edit the post'")

	status := c.Shell("loopx-migrate status").Want(t, 6, "restore FILE").WantAbsent(t, "bring back").Unwrapped()
	export := regexp.MustCompile("`(loopx-migrate export .*?)`").FindStringSubmatch(status)
	require.NotNil(t, export, "status prints no export: %s", status)
	url := urlOf(c.operatorRole, former.Port(), c.db.Name)
	fillIn := strings.NewReplacer("OLD-URL", url, "FILE", "../rescued.sqlite", "--confirm", "--yes")
	c.withPasswordOf(c.operatorRole).Sh(fillIn.Replace(export[1] + " && loopx-migrate restore FILE --confirm"))

	c.Sh("loopx-migrate status --strict --all && " + agentWrite())
	assert.Contains(t, c.Sh("loopx todo list --goal-id shop"), lostTodo)
	assert.Contains(t, blog.Sh("loopx todo list --goal-id blog"), "Edit the post")
}
