//go:build faultinject

package crashtest

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestStatusNamesTheArchiveIfAMoveToMarkdownLosesItsServer(t *testing.T) {
	t.Parallel()
	for sequence, command := range map[string][]string{
		"sqlite cutover:db1 write write": filesExport,
		"legacy cutover:db1 write write": filesRollback,
	} {
		t.Run(command[0], func(t *testing.T) {
			t.Parallel()
			w := replayWalk(t, sequence)
			w.killCommand(command, "LM_FAULT=kill:1", "LM_FAULT_MATCH=before-rollback-")
			w.act("down", "db1")

			status := w.status(w.owner)
			restore := status.printed("restore")
			require.NotNil(t, restore, "status must print a restore: %s", status)
			require.False(t, slices.Contains(restore, "BACKUP"), "the restore must name the archive: %s", status)
			done := w.previewAndExecute(w.owner, restore)

			require.Zero(t, done.Exit, "the printed restore must succeed: %s", done)
			assert.Equal(t, "sqlite", w.writableStore(w.owner), "the store that takes writes")
			assert.Len(t, w.readStore("sqlite").work, 2, "the Todos that were added in the server")
		})
	}
}
