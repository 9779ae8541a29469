package cutover_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

func (r *rig) readJournalSize() int64 {
	r.Helper()
	info, err := os.Stat(r.flow.Place.Journal())
	require.NoError(r.T, err)
	return info.Size()
}

// nearlyFullJournalStores measures every journal as if only 64 KiB were left in it.
type nearlyFullJournalStores struct{ side.Stores }

func (nearlyFullJournalStores) JournalLimit() int64 { return 0 }

func (s nearlyFullJournalStores) Measure(
	ref side.Ref, _ int64, end authority.Applied, newest authority.Canonical,
) (side.Measure, error) {
	return s.Stores.Measure(ref, s.Stores.JournalLimit()-64<<10, end, newest)
}

func TestMoveRefusesAJournalThatWouldBeTooLargeToRead_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newFullRig(t, "goal-file-v1")
	r.migrateToSQLite()
	stores := r.flow.Stores
	r.flow.Stores = nearlyFullJournalStores{stores}

	r.requireRefusal(freezeToFile(), hold.KindRefused, "journal_too_large")

	r.appendCommits(authority.KindSQLite, "few", 1)
	_, err := r.flow.Run(t.Context(), rollbackRequest())
	assert.NoError(t, err, "the preview refuses a rollback of one small commit")

	r.appendCommits(authority.KindSQLite, "more", 80)
	r.requireRefusal(rollbackRequest(), hold.KindRefused, "journal_too_large")
	r.requireAuthority(authority.KindSQLite)

	r.flow.Stores = stores
	r.run(rollbackRequest())
}

func TestEstimatedRoomForARollbackMatchesTheJournalsGrowth_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const (
		commits      = 128
		journalLimit = 512 << 20
	)
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, name)
			sizeBefore := r.readJournalSize()
			r.migrateToSQLite()
			r.appendCommits(authority.KindSQLite, "since", commits)

			room, err := side.BackRoom(t.Context(), r.flow.Goal(), r.readManifest())
			require.NoError(t, err)

			r.run(rollbackRequest())
			sizeAfter := r.readJournalSize()
			bytesPerCommit := (sizeAfter - sizeBefore) / commits
			want := (journalLimit - sizeAfter) / bytesPerCommit
			assert.InEpsilon(t, want, room.Commits, 0.1, "wrong estimate of the commits that still fit")
		})
	}
}

func TestRollbackUpgradesAV0JournalOnRequest_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigWithRows(t, "goal-file-v0", 70)
	sizeInV0 := r.readJournalSize()
	r.migrateToSQLite()
	upgrade := cutover.Request{Command: cutover.CommandRollback, UpgradeJournal: true}
	// An attempt that was undone must not obstruct the next one.
	hurried := upgrade
	hurried.MaxStall = time.Nanosecond
	r.requireExecutionTooLong(hurried)
	r.appendCommits(authority.KindSQLite, "later", 5)

	r.run(upgrade)

	r.requireFixtureReceipts(authority.KindFile, "goal-file-v0")
	r.requireManifestVerifies()
	assert.LessOrEqual(t, r.readJournalSize(), sizeInV0/4, "the journal is too large for format v1")

	// Nothing is left to upgrade.
	r.migrateToSQLite()
	r.requireRefusal(upgrade, hold.KindUsage, "flag_without_effect")
}
