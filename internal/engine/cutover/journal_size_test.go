package cutover_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func readJournalSize(r *rig.Rig) int64 {
	r.Helper()
	info, err := os.Stat(r.Flow.Place.Journal())
	require.NoError(r.T, err)
	return info.Size()
}

// nearlyFullJournalStores measures every journal as if only 64 KiB were left in it.
type nearlyFullJournalStores struct{ driver.Drivers }

func (nearlyFullJournalStores) JournalLimit() int64 { return 0 }

func (s nearlyFullJournalStores) Measure(
	ref driver.Ref, _ int64, end authority.Applied, newest authority.Canonical,
) (driver.Measure, error) {
	return s.Drivers.Measure(ref, s.Drivers.JournalLimit()-64<<10, end, newest)
}

func TestMoveRefusesAJournalThatWouldBeTooLargeToRead_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewFull(t, "goal-file-v1")
	r.MigrateToSQLite()
	stores := r.Flow.Stores
	r.Flow.Stores = nearlyFullJournalStores{stores}

	r.RequireRefusal(rig.FreezeToFile(), failure.KindRefused, "journal_too_large")

	r.AppendCommits(authority.KindSQLite, "few", 1)
	_, err := r.Flow.Run(t.Context(), rig.RollbackRequest())
	assert.NoError(t, err, "the preview refuses a rollback of one small commit")

	r.AppendCommits(authority.KindSQLite, "more", 80)
	r.RequireRefusal(rig.RollbackRequest(), failure.KindRefused, "journal_too_large")
	r.RequireAuthority(authority.KindSQLite)

	r.Flow.Stores = stores
	r.Run(rig.RollbackRequest())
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
			r := rig.New(t, name)
			sizeBefore := readJournalSize(r)
			r.MigrateToSQLite()
			r.AppendCommits(authority.KindSQLite, "since", commits)

			room, err := storeops.EstimateHeadroom(t.Context(), r.Flow.Goal(), r.ReadManifest())
			require.NoError(t, err)

			r.Run(rig.RollbackRequest())
			sizeAfter := readJournalSize(r)
			bytesPerCommit := (sizeAfter - sizeBefore) / commits
			want := (journalLimit - sizeAfter) / bytesPerCommit
			assert.InEpsilon(t, want, room.Commits, 0.1, "wrong estimate of the commits that still fit")
		})
	}
}

func TestRollbackUpgradesAV0JournalOnRequest_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewWithRows(t, "goal-file-v0", 70)
	sizeInV0 := readJournalSize(r)
	r.MigrateToSQLite()
	upgrade := request.Request{Command: request.CommandRollback, UpgradeJournal: true}
	// An attempt that was undone must not obstruct the next one.
	hurried := upgrade
	hurried.MaxStall = time.Nanosecond
	requireExecutionTooLong(r, hurried)
	r.AppendCommits(authority.KindSQLite, "later", 5)

	r.Run(upgrade)

	r.RequireFixtureReceipts(authority.KindFile, "goal-file-v0")
	r.RequireManifestVerifies()
	assert.LessOrEqual(t, readJournalSize(r), sizeInV0/4, "the journal is too large for format v1")

	// Nothing is left to upgrade.
	r.MigrateToSQLite()
	r.RequireRefusal(upgrade, failure.KindUsage, "flag_without_effect")
}
