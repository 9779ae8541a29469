package localcopy

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const serverIdentity = "postgresql:0123456789abcdef0123456789abcdef"

// idleServer answers only the query with which a poll begins.
type idleServer struct {
	driver.Drivers
	now authority.Glance
}

func (s *idleServer) Glance(context.Context, driver.Ref) (authority.Glance, error) { return s.now, nil }

// newCurrentCopy returns a running copy that has all commits of its server, and whose file is an hour old.
func newCurrentCopy(t *testing.T) (*copier, *idleServer) {
	place, err := authority.NewPlace(t.TempDir(), "shop")
	require.NoError(t, err)
	require.NoError(t, os.Mkdir(filepath.Join(place.Root(), "authority"), 0o700))
	require.NoError(t, fence.Select(place, fence.Selection{
		Provider:      authority.KindPostgreSQL,
		GoalID:        "shop",
		StoreIdentity: serverIdentity,
		TenantID:      "acme",
	}))
	server := &idleServer{now: authority.Glance{Identity: serverIdentity, End: authority.Applied{Cursor: 3}, Open: true}}
	g := &storeops.Goal{Place: place, Folder: manifest.Open(place), Stores: server, Server: "postgres://127.0.0.1/loopx"}
	c := newCopier(g, filepath.Join(t.TempDir(), "shop.sqlite"))
	require.NoError(t, os.WriteFile(c.file.Path, nil, 0o600))
	require.NoError(t, os.Chtimes(c.file.Path, time.Time{}, time.Now().Add(-time.Hour)))
	c.lastStat, err = os.Stat(c.file.Path)
	require.NoError(t, err)
	c.verified.End.Cursor = 3
	c.compared = &c.verified.End
	return c, server
}

func readFileTime(t *testing.T, c *copier) time.Time {
	info, err := os.Stat(c.file.Path)
	require.NoError(t, err)
	return info.ModTime()
}

// A standby may lack commits that the agents have made in the primary.
func TestRunningCopyWaitsAtAStandby(t *testing.T) {
	c, server := newCurrentCopy(t)
	before := readFileTime(t, c)
	server.now.Standby = true

	err := c.poll(t.Context())

	assert.ErrorContains(t, err, "standby")
	assert.True(t, isTemporary(err), "the copy would exit")
	assert.Equal(t, before, readFileTime(t, c), "the file looks current")

	server.now.Standby = false
	require.NoError(t, c.poll(t.Context()))
	assert.True(t, readFileTime(t, c).After(before), "the file does not look current at a primary")
}

func TestNothingIsRecordedAsSeenOnceTheGoalHasLeftTheServer(t *testing.T) {
	c, _ := newCurrentCopy(t)
	server, err := c.locateServer()
	require.NoError(t, err)
	require.NoError(t, c.checkIsAgentsDatabase(t.Context()))
	guard, err := c.admit(t.Context(), server)
	require.NoError(t, err)
	require.NotNil(t, guard, "nothing is recorded while the Goal is in the server")

	require.NoError(t, os.Remove(c.g.Place.Selector()))
	guard, err = c.admit(t.Context(), server)

	require.NoError(t, err)
	assert.Nil(t, guard)
}
