package e2e

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestBackupWithYesDownloadsTheHistoryOnce_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	c, dir := NewServerCase(t, "goal-file-v1", "harbour-crane")
	c.MigrateToServer(t, c.Flags(dir, "t1"), "t1")
	const stateBytes = "SELECT sum(octet_length(projection::text)) FROM loopx_control_plane.authority_commits"
	history, err := strconv.ParseFloat(c.Text(t, stateBytes), 64)
	require.NoError(t, err)
	network := &pgtest.Network{}
	t.Setenv("LOOPX_MIGRATE_POSTGRES", c.URL(c.Operator, network.Start(t, c.Cluster)))

	got := Run(t, WithArgs(GoalFlags(dir, "harbour-crane"), "export", "--to=backup:"+t.TempDir(), "--yes")...)

	got.OK(t).WantMatch(t, `231 commits\n`) // the preview does not know the history's size
	assert.InEpsilon(t, history, network.Received.Load(), 0.3)
}
