package pgstore

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// quarantineCommit gives an empty Goal one commit, and sets it aside under a fence. It returns the quarantine id.
func quarantineCommit(t *testing.T, s *Store, fenceID string) string {
	t.Helper()
	liftAnyFence(t, s)
	require.NoError(t, s.EngageFence(t.Context(), fenceID, commitHistory(t, s, 1)))
	return setAside(t, s, fenceID)
}

func liftAnyFence(t *testing.T, s *Store) {
	t.Helper()
	if id := readStanding(t, s).ID; id != "" {
		require.NoError(t, s.LiftFence(t.Context(), id))
	}
}

func readStanding(t *testing.T, s *Store) Standing {
	t.Helper()
	now, err := s.Standing(t.Context())
	require.NoError(t, err)
	return now
}

// quarantineAgain brings a copy back, and sets it aside under another fence.
func quarantineAgain(t *testing.T, s *Store, quarantineID, fenceID string) string {
	t.Helper()
	_, err := s.BringBack(t.Context(), quarantineID)
	require.NoError(t, err)
	liftAnyFence(t, s)
	require.NoError(t, s.EngageFenceAtHead(t.Context(), fenceID))
	return setAside(t, s, fenceID)
}

// fenceEmptyGoal avoids EngageFence, whose empty head row would make BringBack fail for another reason.
func fenceEmptyGoal(t *testing.T, s *Store, fenceID string) {
	t.Helper()
	liftAnyFence(t, s)
	require.NoError(t, s.FenceCandidateOf(t.Context(), fenceID, 0))
}

func assertBringBackRefused(t *testing.T, s *Store, quarantineID string) {
	t.Helper()
	before := readStanding(t, s)
	_, err := s.BringBack(t.Context(), quarantineID)
	requireReason(t, "bring back", err, authority.ClassFailed, authority.ReasonTransactionFailed)
	assert.Equal(t, before, readStanding(t, s))
}

func TestBringBackBehindALaterFence_Slow(t *testing.T) {
	b := newTestDB(t)

	t.Run("restores the fence of the named copy", func(t *testing.T) {
		s := b.store(t, freshGoal())
		quarantineCommit(t, s, "first")
		second := quarantineCommit(t, s, "second")
		quarantineCommit(t, s, "third")
		quarantineCommit(t, s, "fourth")
		_, err := s.BringBack(t.Context(), second)
		require.NoError(t, err)
		assert.Equal(t, Standing{State: FenceEngaged, ID: "second"}, readStanding(t, s))
	})

	t.Run("changes nothing if the copy was brought back before", func(t *testing.T) {
		s := b.store(t, freshGoal())
		earlier := quarantineCommit(t, s, "earlier")
		quarantineAgain(t, s, earlier, "later")
		_, err := s.BringBack(t.Context(), earlier)
		require.NoError(t, err)
		assert.Equal(t, Standing{State: FenceEngaged, ID: "later"}, readStanding(t, s))
	})

	t.Run("refuses a copy that was only a candidate", func(t *testing.T) {
		o := b.candidate(b.operator, freshGoal())
		s := b.store(t, o.GoalID)
		fill(t, createCandidate(t, o), 1)
		candidate := setAside(t, s, o.CandidateID)
		quarantineCommit(t, s, "later")
		assertBringBackRefused(t, s, candidate)
	})

	t.Run("does not displace a candidate", func(t *testing.T) {
		s := b.store(t, freshGoal())
		earlier := quarantineCommit(t, s, "earlier")
		quarantineCommit(t, s, "later")
		require.NoError(t, s.RecallCandidate(t.Context(), "later", authority.Applied{}))
		assertBringBackRefused(t, s, earlier)
	})

	t.Run("keeps a fence whose rows have left the quarantine", func(t *testing.T) {
		s := b.store(t, freshGoal())
		kept := quarantineAgain(t, s, quarantineCommit(t, s, "reused"), "other")
		fenceEmptyGoal(t, s, "reused")
		assertBringBackRefused(t, s, kept)
	})

	t.Run("keeps a fence under which only other Goals have rows", func(t *testing.T) {
		openAsSuperuser := func(tenant, goal string) *Store { // row-level security would hide the other tenant
			return openStore(t, Options{Server: Server{DSN: b.DSN(pgtest.Admin)}, Tenant: tenant, GoalID: goal, Mode: ReadWrite})
		}
		quarantineCommit(t, openAsSuperuser("tenant-b", "shop"), "shared")
		quarantineCommit(t, openAsSuperuser("tenant-a", "bakery"), "shared")
		s := openAsSuperuser("tenant-a", "shop")
		earlier := quarantineCommit(t, s, "earlier")
		fenceEmptyGoal(t, s, "shared")
		assertBringBackRefused(t, s, earlier)
	})
}
