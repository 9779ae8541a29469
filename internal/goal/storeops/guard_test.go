package storeops_test

import (
	"context"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const identity = "sqlite:0123456789abcdef0123456789abcdef"

// openStore answers only the guard's queries.
type openStore struct{ driver.Drivers }

func (openStore) Glance(context.Context, driver.Ref) (authority.Glance, error) {
	return authority.Glance{Identity: identity, End: authority.Applied{Cursor: 4}, Open: true}, nil
}

// recordFifthCommit returns what a guarded commit makes of a record.
func recordFifthCommit(t *testing.T, before manifest.Seen) manifest.Seen {
	place, err := authority.NewPlace(t.TempDir(), "shop")
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(place.Migration(), 0o700))
	g := &storeops.Goal{Place: place, Folder: manifest.Open(place), Stores: openStore{}}
	require.NoError(t, g.Folder.ResetSeen(before))
	guard, err := storeops.AdmitCommit(t.Context(), g, driver.Ref{Kind: authority.KindSQLite}, storeops.OwnDatabase)
	require.NoError(t, err)

	commit := authority.CommitRequest{OperationID: "fifth", Projection: []byte("{}")}
	require.NoError(t, guard.Record(t.Context(), commit, authority.Applied{Cursor: 5}))

	after, err := g.Folder.Seen()
	require.NoError(t, err)
	return after
}

// With an identity, the epochs would pass for the new store's own, and the migration would not skip them.
func TestCommitLeavesTheEpochsOfALostStoreToTheMigration(t *testing.T) {
	epochs := map[string]int64{"todo_1": 7}
	ofLostStore := manifest.Seen{Epochs: epochs}

	assert.Equal(t, ofLostStore, recordFifthCommit(t, ofLostStore))
	assert.Equal(t, manifest.Seen{Identity: identity, Cursor: 5}, recordFifthCommit(t, manifest.Seen{}))
	assert.Equal(t, manifest.Seen{Identity: identity, Cursor: 5, Epochs: epochs},
		recordFifthCommit(t, manifest.Seen{Identity: identity, Cursor: 4, Epochs: epochs}))
}
