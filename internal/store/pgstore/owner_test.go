package pgstore

import (
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// storeAs opens a Goal of tenant-a for a runtime root.
func (b *testDB) storeAs(t testing.TB, role, goal string, lead authority.Lead) *Store {
	t.Helper()
	return openStore(t, Options{Server: Server{DSN: b.DSN(role)}, Tenant: "tenant-a", GoalID: goal, Mode: ReadWrite, Lead: lead})
}

// newOwnedGoal is a Goal that a root brought there, with its record as it was after that.
func (b *testDB) newOwnedGoal(t testing.TB) (s *Store, lead authority.Lead, on authority.Applied) {
	t.Helper()
	o := b.candidate(b.operator, freshGoal())
	lead = authority.Lead{Root: "root-a", Name: "host-a:/r", Step: "step-1"}
	lead.Done = func(epoch uint64) { lead.Epoch = epoch }
	o.Lead = lead
	fill(t, createCandidate(t, o), 3)
	s = b.storeAs(t, b.operator, o.GoalID, lead)
	on = lastApplied(requireAudit(t, s))
	if err := s.ReleaseCandidate(t.Context(), o.CandidateID, on); err != nil {
		t.Fatal(err)
	}
	lead.Step = "step-2"
	return s, lead, on
}

// One runtime root leads a Goal: no other turns its fence, moves it or takes the lead, and an older
// record of the same root does not either.
func TestOnlyTheLeadMovesAGoal(t *testing.T) {
	b := newTestDB(t)
	s, lead, on := b.newOwnedGoal(t)
	goal := s.GoalID()
	other := b.storeAs(t, b.operator, goal, authority.Lead{Root: "root-b", Name: "host-b:/r", Step: "x"})
	old := b.storeAs(t, b.operator, goal, authority.Lead{Root: lead.Root, Name: lead.Name, Step: "step-0", Epoch: lead.Epoch + 7})
	nobody := b.storeAs(t, b.operator, goal, authority.Lead{})
	for reason, who := range map[authority.Reason]*Store{ReasonLedElsewhere: other, ReasonOutdated: old} {
		for what, try := range map[string]func() error{
			"engage": func() error { return who.EngageFence(t.Context(), "fence-1", on) },
			"recall": func() error { return who.RecallCandidate(t.Context(), "loopx-migrate:m1", on) },
			"aside":  func() error { _, err := who.SetAside(t.Context(), "loopx-migrate:m1"); return err },
		} {
			requireReason(t, what+" by "+string(reason), try(), authority.ClassConflict, reason)
		}
	}
	requireReason(t, "engage by nobody", nobody.EngageFence(t.Context(), "fence-1", on), authority.ClassConflict, ReasonLedElsewhere)
	requireReason(t, "claim by another", other.Claim(t.Context(), false), authority.ClassConflict, ReasonLedElsewhere)
	if err := other.Claim(t.Context(), true); err == nil {
		t.Error("an operator took the lead from another root")
	}
	commit(t, s, on, "live")
	mine := b.storeAs(t, b.operator, goal, lead)
	if err := mine.EngageFence(t.Context(), "fence-1", lastApplied(requireAudit(t, s))); err != nil {
		t.Fatal(err)
	}
	// It died before its record was written: the same step goes on.
	again := b.storeAs(t, b.operator, goal, authority.Lead{Root: lead.Root, Name: lead.Name, Epoch: lead.Epoch, Step: lead.Step})
	if err := again.LiftFence(t.Context(), "fence-1"); err != nil {
		t.Fatal(err)
	}
	owner := b.storeAs(t, pgtest.Admin, goal, authority.Lead{Root: "root-b", Name: "host-b:/r"})
	if err := owner.Claim(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	requireReason(t, "the root that led", mine.EngageFence(t.Context(), "fence-2", lastApplied(requireAudit(t, s))), authority.ClassConflict, ReasonLedElsewhere)
}

// What the release before this one sent to change who may write is refused, whoever sends it.
func TestTheReleaseBeforeIsRefused(t *testing.T) {
	b := newTestDB(t)
	s, _, _ := b.newOwnedGoal(t)
	const table = "loopx_control_plane.loopx_migrate_fences"
	for _, role := range []string{b.operator, pgtest.Admin} {
		conn := b.Connect(t, role)
		if _, err := conn.Exec(t.Context(), "SELECT set_config('loopx.tenant_id', 'tenant-a', FALSE)"); err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{
			"INSERT INTO " + table + " (tenant_id, goal_id, state, fence_id) VALUES ('tenant-a', $1, 'fenced', 'f') ON CONFLICT (tenant_id, goal_id) DO UPDATE SET state = excluded.state, fence_id = excluded.fence_id",
			"UPDATE " + table + " SET state = 'candidate', fence_id = 'f' WHERE goal_id = $1",
			"SELECT loopx_control_plane.loopx_migrate_set_aside('tenant-a', $1, 'loopx-migrate:m1')",
		} {
			if _, err := conn.Exec(t.Context(), text, s.GoalID()); err == nil {
				t.Errorf("%s may: %.60s", role, text)
			}
		}
	}
	if now, err := s.Standing(t.Context()); err != nil || now.State != FenceOpen {
		t.Errorf("the Goal stands %v, %v", now, err)
	}
}

// LoopX writes rows in a form that cannot be sealed: its commits go through, and an audit names the
// first of them. Adopted, all that came since has a seal.
func TestASealNeverStopsAWrite(t *testing.T) {
	b := newTestDB(t)
	s := b.store(t, freshGoal())
	on := commitHistory(t, s, 2)
	b.Exec(t, "ALTER TABLE loopx_control_plane.loopx_migrate_seals ADD CONSTRAINT broken CHECK (cursor < 3)")
	on = commit(t, s, on, "unsealed")
	b.Exec(t, "ALTER TABLE loopx_control_plane.loopx_migrate_seals DROP CONSTRAINT broken")
	commit(t, s, on, "behind-it")
	_, err := s.Audit(t.Context(), nil, nil)
	if e := requireReason(t, "audit", err, authority.ClassFailed, ReasonUnsealed); e.Cursor != 3 {
		t.Errorf("it names cursor %s", e.Cursor)
	}
	if err := s.AdoptRows(t.Context()); err != nil {
		t.Fatal(err)
	}
	lineage := requireAudit(t, s)
	if lineage.End.Cursor != 4 || len(lineage.Findings) != 1 || !strings.HasPrefix(lineage.Findings[0].Detail, "2 rows") {
		t.Errorf("after the adoption: %s, %v", lineage.End.Cursor, lineage.Findings)
	}
}

// A database that was restored from a dump is no place to lead a Goal in, whoever asks for it.
func TestACopyOfTheDatabaseIsNotLed(t *testing.T) {
	b := newTestDB(t)
	s, lead, _ := b.newOwnedGoal(t)
	mine, owner := b.storeAs(t, b.operator, s.GoalID(), lead), b.storeAs(t, pgtest.Admin, s.GoalID(), authority.Lead{Root: "root-b", Name: "host-b:/r"})
	b.Exec(t, "UPDATE loopx_control_plane.loopx_migrate_home SET place = 'where it was dumped'")
	for what, try := range map[string]func() error{
		"lead":  func() error { return mine.Leads(t.Context()) },
		"claim": func() error { return mine.Claim(t.Context(), false) },
		"take":  func() error { return owner.Claim(t.Context(), true) },
		"adopt": func() error { return mine.AdoptRows(t.Context()) },
	} {
		requireReason(t, what, try(), authority.ClassConflict, ReasonCopy)
	}
}

// Before anything is frozen a role that lacks the rights is told how it gets them.
func TestARoleWithoutRightsDoesNotLead(t *testing.T) {
	b := newTestDB(t)
	s, lead, _ := b.newOwnedGoal(t)
	err := b.storeAs(t, b.runtime, s.GoalID(), lead).Leads(t.Context())
	if e := requireReason(t, "the runtime role", err, authority.ClassConflict, ReasonNotInstalled); !strings.Contains(e.Error(), "--operator-role") {
		t.Errorf("it is told: %v", e)
	}
	if err := b.storeAs(t, b.operator, s.GoalID(), lead).Leads(t.Context()); err != nil {
		t.Errorf("the operator: %v", err)
	}
}
