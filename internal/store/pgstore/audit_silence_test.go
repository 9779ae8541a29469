package pgstore

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestAuditFromABookmarkGivesUpASilentConnection_Slow(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	var silences atomic.Bool
	network := pgtest.Network{OnRequest: func() pgtest.Silence {
		if silences.Swap(false) {
			return pgtest.BeforeAnswer
		}
		return pgtest.NoSilence
	}}
	s := b.storeAtPort(t, freshGoal(), network.Start(t, b.Cluster))
	on := commitHistory(t, s, 2)
	bookmark := requireAudit(t, s).End
	commit(t, s, on, "later")
	ctx, cancel := context.WithTimeout(t.Context(), historyWait/3)
	defer cancel()

	silences.Store(true)
	_, err := s.Audit(ctx, &bookmark, nil)

	var waited *deadline.Error
	require.ErrorAs(t, err, &waited)
	assert.True(t, waited.Silent, "only the test's own limit has ended the wait")
	lineage, err := s.Audit(t.Context(), &bookmark, nil)
	require.NoError(t, err)
	assert.EqualValues(t, 3, lineage.End.Cursor)
}
