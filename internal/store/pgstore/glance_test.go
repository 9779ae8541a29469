package pgstore

import (
	"fmt"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestGlance(t *testing.T) {
	b := newTestDB(t)
	o := b.candidate(b.operator, freshGoal())
	s := b.store(t, o.GoalID)
	requireGlance := func(what string, want authority.Glance) {
		t.Helper()
		want.Identity = testIdentity
		if end := want.End.Cursor; end != 0 {
			want.End.Revision = authority.Revision(fmt.Sprintf("%s:%d", testIdentity, end))
			want.Mark = b.Text(t, "SELECT encode(seal, 'hex') FROM loopx_control_plane.loopx_migrate_seals WHERE cursor = $1", int64(end))
		}
		if g, err := s.Glance(t.Context()); err != nil || g != want {
			t.Errorf("%s: %+v, %v, want %+v", what, g, err, want)
		}
	}
	requireGlance("nothing there", authority.Glance{Open: true})
	fill(t, createCandidate(t, o), 20)
	requireGlance("a candidate", authority.Glance{End: authority.Applied{Cursor: 20},
		Candidate: o.CandidateID})
	if err := s.ReleaseCandidate(t.Context(), o.CandidateID, lastApplied(requireAudit(t, s))); err != nil {
		t.Fatal(err)
	}
	if err := b.newLoopXWriter(t, o.GoalID, "").commit(21, "by-loopx"); err != nil {
		t.Fatal(err)
	}
	requireGlance("live", authority.Glance{End: authority.Applied{Cursor: 21}, Open: true})
	if err := s.EngageFence(t.Context(), "fence-1", lastApplied(requireAudit(t, s))); err != nil {
		t.Fatal(err)
	}
	requireGlance("fenced", authority.Glance{End: authority.Applied{Cursor: 21}, Fence: "fence-1"})
	other := openStore(t, Options{Server: Server{DSN: b.DSN(b.runtime)}, Tenant: "tenant-b",
		GoalID: o.GoalID})
	if g, err := other.Glance(t.Context()); err != nil ||
		g != (authority.Glance{Identity: testIdentity, Open: true}) {
		t.Errorf("as another tenant: %+v, %v", g, err)
	}
}

// TestGlanceWithoutOurTables looks at a database that LoopX installed alone.
func TestGlanceWithoutOurTables(t *testing.T) {
	b := newFixtureDB(t)
	want, err := openStore(t, Options{Server: Server{DSN: b.DSN(b.operator)}, Tenant: fixtureTenant,
		GoalID: fixtureGoal}).Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	b.Exec(t, "DROP TABLE loopx_control_plane.loopx_migrate_fences CASCADE")
	s := openStore(t, Options{Server: Server{DSN: b.DSN(b.operator)}, Tenant: fixtureTenant,
		GoalID: fixtureGoal})
	g, err := s.Glance(t.Context())
	if err != nil || !g.Open || g.End != (authority.Applied{Cursor: want.Cursor, Revision: want.Revision}) {
		t.Errorf("%+v, %v, want the end %s", g, err, want.Revision)
	}
}

// A role that may not read is told which right it lacks.
func TestGlanceWithoutARight(t *testing.T) {
	b := newTestDB(t)
	b.Exec(t, "REVOKE SELECT ON loopx_control_plane.authority_heads FROM PUBLIC, "+b.runtime)
	s := openStore(t, Options{Server: Server{DSN: b.DSN(b.runtime)}, Tenant: "tenant-a", GoalID: freshGoal()})
	g, err := s.Glance(t.Context())
	if err == nil || g.Lacks != "permission denied for table authority_heads" {
		t.Errorf("%+v, %v", g, err)
	}
}
