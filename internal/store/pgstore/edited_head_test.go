package pgstore

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func verifyLoadedHead(t *testing.T, s *Store) error {
	t.Helper()
	head, err := s.Load(t.Context())
	require.NoError(t, err)
	return s.VerifyHead(t.Context(), head)
}

func TestNothingIsCommittedOnAnEditedHeadInV1(t *testing.T) {
	b := newTestDBInV1(t)
	for _, commits := range []int{1, 2, 64} { // after a checkpoint, after a delta, and before a checkpoint
		t.Run(fmt.Sprint(commits, " commits"), func(t *testing.T) {
			s := b.store(t, freshGoal())
			head := commitHistory(t, s, commits)
			require.NoError(t, verifyLoadedHead(t, s))

			b.Exec(t, `UPDATE loopx_control_plane.authority_heads SET head = head || '{"edited": 1}'`)
			_, err := s.Commit(t.Context(), newCommitRequest(head, "next"))
			requireReason(t, "commit", err, authority.ClassFailed, authority.ReasonProtocolViolation)
			requireReason(t, "load", verifyLoadedHead(t, s), authority.ClassFailed, authority.ReasonProtocolViolation)
			_, err = s.Commit(t.Context(), newCommitRequest(head, "next")) // the edited state is cached by now
			requireReason(t, "commit", err, authority.ClassFailed, authority.ReasonProtocolViolation)

			b.Exec(t, `UPDATE loopx_control_plane.authority_heads SET head = head - 'edited'`)
			commit(t, s, head, "next")
			assert.EqualValues(t, commits+1, requireAudit(t, s).Transactions)
		})
	}
}

func TestHeadThatALaterCommitHasReplacedStillVerifies(t *testing.T) {
	s := newTestDBInV1(t).store(t, freshGoal())
	first := commitState(t, s, authority.Applied{}, `{"n":1}`)
	head, err := s.Load(t.Context())
	require.NoError(t, err)
	commitState(t, s, first, `{"n":2}`)
	assert.NoError(t, s.VerifyHead(t.Context(), head))
}

func TestHeadWithoutADigestTakesCommits(t *testing.T) {
	b := newTestDB(t)
	s := b.store(t, freshGoal())
	head := commitHistory(t, s, 2)
	assert.NoError(t, verifyLoadedHead(t, s), "in v0")

	b.Exec(t, fixture.UpgradePostgreSQL, "GRANT SELECT ON loopx_control_plane.authority_checkpoints TO "+b.operator)
	assert.NoError(t, verifyLoadedHead(t, s), "after LoopX's upgrade")
	commit(t, s, head, "next")
	assert.EqualValues(t, 3, requireAudit(t, s).Transactions)
}
