package manifest

import (
	"io/fs"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
)

var fifthCommit = Seen{Identity: "sqlite:1", Cursor: 5}

// folderThatSaw returns a migration folder that remembers a commit.
func folderThatSaw(t *testing.T, commit Seen) *Folder {
	t.Helper()
	f := newFolder(t)
	require.NoError(t, os.MkdirAll(f.Dir(), 0o700))
	require.NoError(t, f.AdvanceSeen(commit))
	return f
}

func TestRememberRecordsALaterCommitOrAnotherStore(t *testing.T) {
	for name, commit := range map[string]Seen{
		"later commit":  {Identity: "sqlite:1", Cursor: 6},
		"another store": {Identity: "sqlite:2", Cursor: 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := folderThatSaw(t, fifthCommit)

			require.NoError(t, f.AdvanceSeen(commit))

			assert.Equal(t, commit, knownOf(t, f).Seen, "the wrong commit is remembered")
		})
	}
}

// The later commit may be the only evidence that the store has lost commits.
func TestOnlyResetSeenGoesBackToAnEarlierCommit(t *testing.T) {
	f := folderThatSaw(t, fifthCommit)
	earlier := Seen{Identity: "sqlite:1", Cursor: 4}

	require.NoError(t, f.AdvanceSeen(earlier))
	assert.Equal(t, fifthCommit, knownOf(t, f).Seen, "AdvanceSeen dropped the later commit")

	require.NoError(t, f.ResetSeen(earlier))
	assert.Equal(t, earlier, knownOf(t, f).Seen, "ResetSeen kept the later commit")
}

func TestRememberDoesNotCreateTheMigrationFolder(t *testing.T) {
	f := newFolder(t)

	assert.ErrorIs(t, f.AdvanceSeen(fifthCommit), fs.ErrNotExist)
	assert.NoDirExists(t, f.Dir())
}

func TestDamagedSeenCommitIsReportedWithoutAnError(t *testing.T) {
	f := folderThatSaw(t, fifthCommit)
	require.NoError(t, os.Truncate(f.lastSeenCommitPath(), 10))

	assert.Equal(t, Known{SeenDamaged: true}, knownOf(t, f), "the damage is not reported")
}

func TestNewMigrationForgetsOnlyACommitOfItsTarget(t *testing.T) {
	for target, want := range map[authority.Identity]Seen{"sqlite:1": {}, "sqlite:2": fifthCommit} {
		f := folderThatSaw(t, fifthCommit)
		m := newManifest(t, "mig-1", PhasePlanned)
		m.Target.Identity = target

		save(t, f, Snapshot{}, m)

		assert.Equal(t, want, knownOf(t, f).Seen, "wrong commit after planning a move to %s", target)
	}
}

func TestAdvancingTheSeenCommitLowersNoEpoch(t *testing.T) {
	place, err := authority.NewPlace(t.TempDir(), "shop")
	require.NoError(t, err)
	folder := Open(place)
	require.NoError(t, folder.ResetSeen(Seen{Identity: "sqlite:1", Cursor: 1, Epochs: map[string]int64{"a": 5}}))

	require.NoError(t, folder.AdvanceSeen(Seen{Identity: "sqlite:1", Cursor: 2, Epochs: map[string]int64{"a": 4, "b": 1}}))

	seen, err := folder.Seen()
	require.NoError(t, err)
	assert.Equal(t, Seen{Identity: "sqlite:1", Cursor: 2, Epochs: map[string]int64{"a": 5, "b": 1}}, seen)
}
