package cutover_test

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// These tests disturb a move after it has published the new store.

func TestPromotionFinishesWhenOnlyTheRetiredSourceIsDamaged(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	commits := r.ListCommits(authority.KindFile)
	r.AfterPublication(authority.KindSQLite, func() { rig.WriteFile(t, r.RetiredJournalPath(), []byte("{}")) })

	result := r.Run(rig.CutoverTo(authority.KindSQLite))

	assert.Contains(t, result.Facts["retired"], "does not verify", "the result hides the damage")
	assert.Equal(t, "retired_store_lost", r.RequireSoleIncident().Code, "wrong incident")
	assert.True(t, r.ReadManifest().Promotion.FullReread, "the promotion is not finished")
	r.RequireSelectorState(fence.SelectorSelection)
	assert.Equal(t, commits, r.ListCommits(authority.KindSQLite), "the target has the wrong commits")
	assert.NoError(t, r.TryCommit(authority.KindSQLite), "the target is not writable")
}

func TestRollbackIntoPostgreSQLFinishesWhenOnlyTheQuarantinedStoreIsUnreadable(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyThatLeftServer(t)
	commits := r.ListCommits(authority.KindSQLite)
	var hasFailed atomic.Bool
	r.BeforeEachOpen(func(ref driver.Ref) error {
		isQuarantined := ref.Kind == authority.KindSQLite && ref.Path != r.Flow.Place.Database()
		if isQuarantined && isExportedWithSelector(r, fence.SelectorSelection) && !hasFailed.Swap(true) {
			return errors.New("planted")
		}
		return nil
	})

	r.Run(rig.RollbackRequest())

	assert.Equal(t, "set_aside_unreadable", r.RequireSoleIncident().Code, "wrong incident")
	r.RequireWritableWith(authority.KindPostgreSQL, commits)
}
