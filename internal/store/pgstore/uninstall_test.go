package pgstore

import (
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// newOwnedDB is a database whose tables belong to a role without any privilege of its own.
func newOwnedDB(t *testing.T) (b *testDB, owner string) {
	t.Helper()
	b = newTestDBWithRoles(t, pgtest.New(t))
	owner = b.Role(t, "owner")
	b.Exec(t, "GRANT CREATE ON DATABASE "+b.Name+" TO "+owner)
	b.installAs(t, owner)
	return b, owner
}

func (b *testDB) installAs(t *testing.T, owner string) {
	t.Helper()
	_, err := Install(t.Context(), Server{DSN: b.DSN(owner)}, InstallOptions{Identity: testIdentity, Runtime: []string{b.runtime}, Operators: []string{b.operator}})
	if err != nil {
		t.Fatal(err)
	}
}

// The owner and a superuser see the Goals of every tenant, in each state; a role that row-level security
// binds sees a refusal and not a part.
func TestGoalsOfAllTenants_Slow(t *testing.T) {
	b, owner := newOwnedDB(t)
	led, _, _ := b.newOwnedGoal(t)
	other := openStore(t, Options{Server: Server{DSN: b.DSN(b.operator)}, Tenant: "tenant-b", GoalID: "b-goal", Mode: ReadWrite})
	commitHistory(t, other, 2)
	fenced, aside := b.store(t, freshGoal()), b.store(t, freshGoal())
	commitHistory(t, fenced, 3)
	commitHistory(t, aside, 4)
	for _, s := range []*Store{fenced, aside} {
		if err := s.Claim(t.Context(), false); err != nil {
			t.Fatal(err)
		}
		if err := s.EngageFence(t.Context(), "fence-1", lastApplied(requireAudit(t, s))); err != nil {
			t.Fatal(err)
		}
	}
	setAside(t, aside, "fence-1")
	candidate := b.candidate(b.operator, freshGoal())
	fill(t, createCandidate(t, candidate), 5)
	want := map[string]GoalRow{
		led.GoalID(): {State: FenceOpen, Cursor: 3, LeadName: "host-a:/r"}, "b-goal": {Tenant: "tenant-b", State: FenceOpen, Cursor: 2},
		fenced.GoalID(): {State: FenceEngaged, Cursor: 3}, aside.GoalID(): {State: StateAside, Cursor: 4}, candidate.GoalID: {State: FenceCandidate, Cursor: 5},
	}
	before := contents(t, led)
	for _, role := range []string{owner, pgtest.Admin} {
		found, err := Goals(t.Context(), Server{DSN: b.DSN(role)})
		if err != nil || len(found) != len(want) {
			t.Fatalf("%s sees %v, %v", role, found, err)
		}
		for _, got := range found {
			w := want[got.Goal]
			if got.State != w.State || got.Cursor != w.Cursor || got.LeadName != w.LeadName || (got.Tenant == "tenant-b") != (w.Tenant != "") {
				t.Errorf("%s sees %+v, want %+v", role, got, w)
			}
			if got.CommittedAt == nil || got.Bytes < 100 {
				t.Errorf("%s sees a commit at %v and %d bytes", role, got.CommittedAt, got.Bytes)
			}
		}
	}
	for _, role := range []string{b.runtime, b.operator, b.Role(t, "stranger")} {
		_, err := Goals(t.Context(), Server{DSN: b.DSN(role)})
		requireReason(t, role, err, authority.ClassFailed, ReasonNotOwner)
	}
	if contents(t, led) != before {
		t.Error("something was changed")
	}
	_, err := Goals(t.Context(), Server{DSN: pgtest.New(t).DSN(pgtest.Admin)})
	requireReason(t, "a bare database", err, authority.ClassFailed, ReasonNotInstalled)
}

// What install made goes again, and LoopX's tables are as they were: agents write on, and install begins anew.
func TestUninstall_Slow(t *testing.T) {
	b, owner := newOwnedDB(t)
	plain := pgtest.New(t)
	plain.Exec(t, loopxSQL)
	s, server := b.store(t, freshGoal()), Server{DSN: b.DSN(owner)}
	on := commitHistory(t, s, 3)
	const rows = `SELECT string_agg(t::text, ' ') FROM (SELECT h::text FROM loopx_control_plane.authority_heads AS h UNION ALL SELECT c::text FROM loopx_control_plane.authority_commits AS c
		UNION ALL SELECT e::text FROM loopx_control_plane.authority_events AS e UNION ALL SELECT r::text FROM loopx_control_plane.authority_receipts AS r) AS t`
	before := b.Text(t, rows)
	for range 2 {
		if err := Uninstall(t.Context(), server); err != nil {
			t.Fatal(err)
		}
	}
	if b.Text(t, rows) != before || schemaOf(t, b.Database) != schemaOf(t, plain) {
		t.Error("LoopX's tables are not as they were")
	}
	on = commit(t, s, on, "without-us")
	if err := b.newLoopXWriter(t, s.GoalID(), "").commit(5, "by-loopx"); err != nil {
		t.Fatal(err)
	}
	b.installAs(t, owner)
	_, err := s.Audit(t.Context(), nil, nil)
	requireReason(t, "rows from before", err, authority.ClassFailed, ReasonUnsealed)
	adopt(t, b.Database, owner, "tenant-a", s.GoalID())
	if end := requireAudit(t, s).End.Cursor; end != on.Cursor+1 {
		t.Errorf("it ends at %s", end)
	}
	b.Exec(t, UninstallPlan().Text()) // the preview does what it says
	if schemaOf(t, b.Database) != schemaOf(t, plain) {
		t.Error("the printed plan leaves something")
	}
}

// Fences, candidates and the quarantine keep it from being uninstalled, and so does a table in use.
func TestUninstallRefusals_Slow(t *testing.T) {
	b, owner := newOwnedDB(t)
	server := Server{DSN: b.DSN(owner), LockWait: 200 * time.Millisecond}
	o := b.candidate(b.operator, freshGoal())
	fill(t, createCandidate(t, o), 3)
	s, schema := b.store(t, o.GoalID), schemaOf(t, b.Database)
	refused := func(what, says string) {
		t.Helper()
		for _, try := range []func() error{func() error { return CheckUninstall(t.Context(), server) }, func() error { return Uninstall(t.Context(), server) }} {
			e := requireReason(t, what, try(), authority.ClassFailed, ReasonInUse)
			if !strings.Contains(e.Detail, says) {
				t.Errorf("%s: %s", what, e.Detail)
			}
		}
	}
	refused("a candidate", "remove the fences of copies that await promotion (1)")
	id := setAside(t, s, o.CandidateID)
	refused("a candidate that was set aside", "remove the histories that rollbacks and aborts have quarantined (1)")
	if _, err := s.BringBack(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	if err := s.FenceCandidateOf(t.Context(), o.CandidateID, 3); err != nil {
		t.Fatal(err)
	}
	refused("a fence", "have left or are frozen (1)")
	setAside(t, s, o.CandidateID)
	refused("a fenced goal that was set aside", "frozen (1) and the histories that rollbacks and aborts have quarantined (1)")
	for _, role := range []string{b.runtime, b.operator} {
		requireReason(t, role, Uninstall(t.Context(), Server{DSN: b.DSN(role)}), authority.ClassFailed, ReasonNotOwner)
	}
	if schemaOf(t, b.Database) != schema {
		t.Error("a refusal changed something")
	}
	fresh, owner := newOwnedDB(t)
	reader := fresh.Connect(t, pgtest.Admin)
	if _, err := reader.Exec(t.Context(), "BEGIN; LOCK TABLE loopx_control_plane.authority_heads IN ACCESS SHARE MODE"); err != nil {
		t.Fatal(err)
	}
	locked := Uninstall(t.Context(), Server{DSN: fresh.DSN(owner), LockWait: 200 * time.Millisecond})
	requireReason(t, "a table in use", locked, authority.ClassFailed, authority.ReasonLockTimeout)
}
