//go:build faultinject

package crashtest

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// loseServerDuringExport plays a walk that ends in db1, kills an export at its first effect on a path that contains
// at, and cuts the server off.
func loseServerDuringExport(t *testing.T, sequence, at string) *walk {
	w := replayWalk(t, sequence)
	w.killCommand(filesExport, "LM_FAULT=kill:1", "LM_FAULT_MATCH="+at)
	w.act("down", "db1")
	return w
}

func TestRollbackFindsTheRetiredStoreIfAnExportLosesItsServer(t *testing.T) {
	t.Parallel()
	const warning = "this host has an archive with the commits up to cursor 3"
	for _, c := range []struct {
		name, sequence, killAt, ends string
		hasLongerArchive             bool
	}{
		{"before the archive", "sqlite write cutover:db1 write", "retained", "sqlite", false},
		{"after the archive", "sqlite write cutover:db1 write", "before-rollback-", "sqlite", true},
		{"from Markdown", "legacy cutover:db1 write write", "before-rollback-", "legacy", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := loseServerDuringExport(t, c.sequence, c.killAt)

			preview := w.run(w.owner, "rollback")
			assert.Equal(t, c.hasLongerArchive, preview.mentions(warning), "is the archive named? %s", preview)
			done := w.previewAndExecute(w.owner, w.argv("rollback"))

			require.Zero(t, done.Exit, "the rollback must succeed: %s", done)
			assert.Equal(t, c.ends, w.writableStore(w.owner), "the store that takes writes")
			assert.Zero(t, w.status(w.owner).Exit, "the exit status of status")
		})
	}
}
