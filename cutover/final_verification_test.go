package cutover_test

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// These tests disturb a move after it has published the new store.

func TestPromotionFinishesWhenOnlyTheRetiredSourceIsDamaged(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	commits := r.listCommits(authority.KindFile)
	r.afterPublication(authority.KindSQLite, func() { writeFile(t, r.retiredJournalPath(), []byte("{}")) })

	result := r.run(cutoverTo(authority.KindSQLite))

	assert.Contains(t, result.Facts["retired"], "does not verify", "the result hides the damage")
	assert.Equal(t, "retired_store_lost", r.requireSoleIncident().Code, "wrong incident")
	assert.True(t, r.readManifest().Promotion.FullReread, "the promotion is not finished")
	r.requireSelectorState(fence.SelectorSelection)
	assert.Equal(t, commits, r.listCommits(authority.KindSQLite), "the target has the wrong commits")
	assert.NoError(t, r.tryCommit(authority.KindSQLite), "the target is not writable")
}

func TestRollbackIntoPostgreSQLFinishesWhenOnlyTheQuarantinedStoreIsUnreadable(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigThatLeftServer(t)
	commits := r.listCommits(authority.KindSQLite)
	var hasFailed atomic.Bool
	r.beforeEachOpen(func(ref side.Ref) error {
		isQuarantined := ref.Kind == authority.KindSQLite && ref.Path != r.flow.Place.Database()
		if isQuarantined && r.isExportedWithSelector(fence.SelectorSelection) && !hasFailed.Swap(true) {
			return errors.New("planted")
		}
		return nil
	})

	r.run(rollbackRequest())

	assert.Equal(t, "set_aside_unreadable", r.requireSoleIncident().Code, "wrong incident")
	r.requireWritableWith(authority.KindPostgreSQL, commits)
}
