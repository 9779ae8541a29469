package pgstore

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

// A Goal that was released is taken back only while nobody wrote to it since.
func TestRecallOfALiveGoal(t *testing.T) {
	b := newTestDB(t)
	o := b.candidate(b.operator, freshGoal())
	s := b.store(t, o.GoalID)
	fill(t, createCandidate(t, o), 20)
	released := lastApplied(requireAudit(t, s))
	recall := func(expected authority.Applied) error {
		return s.RecallCandidate(t.Context(), o.CandidateID,
			expected)
	}
	if err := recall(authority.Applied{}); err != nil {
		t.Fatalf("a candidate, which it is already: %v", err)
	}
	for range 2 { // there and back again
		if err := s.ReleaseCandidate(t.Context(), o.CandidateID, released); err != nil {
			t.Fatal(err)
		}
		requireReason(t, "another head", recall(authority.Applied{Cursor: 19, Revision: released.Revision}),
			authority.ClassConflict, ReasonGoalLive)
		if err := recall(released); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.ReleaseCandidate(t.Context(), o.CandidateID, released); err != nil {
		t.Fatal(err)
	}
	if err := b.newLoopXWriter(t, o.GoalID, "").commit(21, "by-loopx"); err != nil {
		t.Fatal(err)
	}
	before := contents(t, s)
	live := requireReason(t, "after a commit", recall(released), authority.ClassConflict, ReasonGoalLive)
	if live.Current.Cursor != 21 || live.Cursor != 21 {
		t.Errorf("the refusal names head %+v", live.Current)
	}
	_, err := s.SetAside(t.Context(), o.CandidateID)
	requireReason(t, "set aside while it is open", err, authority.ClassFailed,
		authority.ReasonTransactionFailed)
	if contents(t, s) != before {
		t.Error("the live Goal was changed")
	}
	if err := b.newLoopXWriter(t, o.GoalID, "").commit(22, "goes-on"); err != nil {
		t.Errorf("LoopX's next commit: %v", err)
	}
}
