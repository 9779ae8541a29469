package e2e

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestBackupWithYesDownloadsTheHistoryOnce_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	c, _ := NewServerCase(t, "62-restored-database-incarnation", "harbour-crane")
	dir := fixture.Copy(t, "goal-file-v1") // in place of the case's history, which is shorter than the queries
	c.MigrateToServer(t, c.Flags(dir, "t1"), "t1")
	const stateBytes = "SELECT sum(octet_length(projection::text)) FROM loopx_control_plane.authority_commits"
	history, err := strconv.ParseFloat(c.Text(t, stateBytes), 64)
	require.NoError(t, err)
	network := &pgtest.Network{}
	c.ProxyPort = network.Start(t, c.Cluster)

	got := Run(t, WithArgs(c.Flags(dir, "t1"), "export", "--to=backup:"+t.TempDir(), "--yes")...)

	got.OK(t).WantMatch(t, `231 commits\n`) // the preview does not know the history's size
	assert.InEpsilon(t, history, network.Received.Load(), 0.3)
}
