package pgstore

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

func requireStanding(t *testing.T, s *Store, want Standing) {
	t.Helper()
	if got, err := s.Standing(t.Context()); err != nil || got != want {
		t.Fatalf("the fence row is %+v (%v), want %+v", got, err, want)
	}
}

// A candidate that became a fenced Goal could be opened without the check of its head.
func TestCandidateCannotBeFencedLikeAnAuthority(t *testing.T) {
	b := newTestDB(t)
	o := b.candidate(b.operator, freshGoal())
	fill(t, createCandidate(t, o), 2)
	s := b.store(t, o.GoalID)
	_ = requireReason(t, "engage", s.EngageFenceAtHead(t.Context(), o.CandidateID), authority.ClassConflict, authority.ReasonFenceHeld)
	requireStanding(t, s, Standing{FenceCandidate, o.CandidateID})
}

func TestCandidateThatWasSetAsideIsNotReportedAsReleased(t *testing.T) {
	b := newTestDB(t)
	o := b.candidate(b.operator, freshGoal())
	fill(t, createCandidate(t, o), 2)
	s := b.store(t, o.GoalID)
	end := lastApplied(requireAudit(t, s))
	setAside(t, s, o.CandidateID)
	_ = requireReason(t, "release", s.ReleaseCandidate(t.Context(), o.CandidateID, end), authority.ClassMissing, "")
}

func TestReleasedGoalThatTookACommitIsNotFencedAgain(t *testing.T) {
	b := newTestDB(t)
	s := b.store(t, freshGoal())
	released := commitHistory(t, s, 2)
	head := commit(t, s, released, "after-the-release")
	_ = requireReason(t, "fence", s.FenceCandidateOf(t.Context(), "loopx-migrate:m1", released.Cursor), authority.ClassConflict, ReasonGoalLive)
	commit(t, s, head, "still-writable")
}

func TestReadOnlyStoreChangesNoFenceAndMovesNoRows(t *testing.T) {
	const fence = "loopx-migrate:m1"
	b, goal := newTestDB(t), freshGoal()
	s := b.store(t, goal)
	if err := s.EngageFence(t.Context(), fence, commitHistory(t, s, 2)); err != nil {
		t.Fatal(err)
	}
	reader := openStore(t, Options{Server: Server{DSN: b.DSN(b.operator)}, Tenant: "tenant-a", GoalID: goal, Mode: ReadOnly})
	class, reason := authority.DraftReason(authority.ReadOnly())
	_, err := reader.SetAside(t.Context(), fence)
	_ = requireReason(t, "set aside", err, class, reason)
	_ = requireReason(t, "lift", reader.LiftFence(t.Context(), fence), class, reason)
	_ = requireReason(t, "adopt", reader.AdoptRows(t.Context()), class, reason)
	requireStanding(t, s, Standing{FenceEngaged, fence})
	if end := requireAudit(t, s).End.Cursor; end != 2 {
		t.Errorf("the Goal ends at cursor %s", end)
	}
}

// The id becomes part of SQL text, and a write would go to the live Goal.
func TestQuarantineIsOpenedOnlyForReadingAndByAWellFormedID(t *testing.T) {
	b := newTestDB(t)
	for id, mode := range map[string]Mode{"it's": ReadOnly, "00000000-0000-0000-0000-000000000000": ReadWrite} {
		if s, err := Open(Options{Server: Server{DSN: b.DSN(b.operator)}, Tenant: "tenant-a", GoalID: "goal", Mode: mode, Quarantine: id}); err == nil {
			_ = s.Close()
			t.Errorf("%q was opened in mode %v", id, mode)
		}
	}
}
