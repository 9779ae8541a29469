//go:build interop && linux

package interop

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCommandWithNothingToDoNamesMissingCommits_Slow(t *testing.T) {
	t.Parallel()
	d := installedMarkdownGoal(t, newest)
	d.move(cutoverTo("sqlite:", "--writers-stopped")...)
	shell := testHost(t).With("STORE=" + filepath.Dir(d.database()))
	shell.Sh(`cp -a "$STORE" older`)
	d.addTodo().OK(t)
	d.migrate("export", "--to", "backup:"+filepath.Join(shell.Dir, "goal.tar.gz"), "--yes").OK(t)
	shell.Sh(`rm -r "$STORE" && cp -a older "$STORE"`)

	for command, exit := range map[string]int{"promote": 3, "abort": 3, "resume": 3, "prune": 0} {
		answer := d.migrate(command).Want(t, exit).WantAbsent(t, "nothing has to be done")
		warnings, _ := answer.At("warnings").([]any)
		if assert.NotEmpty(t, warnings, command) {
			assert.Contains(t, warnings[0], "commits_missing", command)
		}
	}
}
