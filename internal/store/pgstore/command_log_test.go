package pgstore

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func operation(id string) authority.Operation {
	return authority.Operation{Principal: "os:ada", ID: id, Command: "rollback", Fingerprint: authority.DigestOf([]byte(id)), Migration: "mig-1"}
}

func answered(o authority.Operation, exit int, reason string) authority.Entry {
	return authority.Entry{Operation: o, Exit: &exit, Reason: reason, Phase: "promoted", At: time.UnixMilli(1_700_000_000_123).UTC(),
		Facts: map[string]string{"cursor": "3"}}
}

// kept is what the server has of an operation: nothing, no answer yet, or its reason.
func kept(t *testing.T, s *Store, id string) string {
	t.Helper()
	e, err := s.Entry(t.Context(), "os:ada", id)
	if err != nil {
		t.Fatal(err)
	}
	switch {
	case e == nil:
		return "nothing"
	case e.Exit == nil:
		return "begun"
	}
	return e.Reason
}

// Whoever changes who may write leaves the command in the same transaction; it gets its answer once, and
// nobody but the root that leads the Goal adds to the trail.
func TestTheTrailOfAGoal(t *testing.T) {
	b := newTestDB(t)
	s, lead, on := b.newOwnedGoal(t)
	lead.Doing = operation("op-1")
	mine := b.storeAs(t, b.operator, s.GoalID(), lead)
	if err := mine.EngageFence(t.Context(), "fence-1", on); err != nil {
		t.Fatal(err)
	}
	if got := kept(t, mine, "op-1"); got != "begun" {
		t.Errorf("after the change: %s", got)
	}
	lead.Doing = operation("op-refused")
	refused := b.storeAs(t, b.operator, s.GoalID(), lead)
	if err := refused.EngageFence(t.Context(), "fence-2", on); err == nil {
		t.Error("a second fence was engaged")
	}
	other := b.storeAs(t, b.operator, s.GoalID(), authority.Lead{Root: "root-b", Name: "host-b:/r"})
	for who, entries := range map[*Store][]authority.Entry{
		other: {answered(operation("op-other"), 0, "done")},
		mine:  {answered(operation("op-1"), 0, "done"), answered(operation("op-2"), 0, "done"), answered(operation("op-refused"), 3, "fence_held")},
	} {
		if err := who.Keep(t.Context(), entries); err != nil {
			t.Fatal(err)
		}
	}
	if err := mine.Keep(t.Context(), []authority.Entry{answered(operation("op-1"), 3, "stall_exceeded")}); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]string{"op-1": "done", "op-2": "done", "op-refused": "nothing", "op-other": "nothing"} {
		if got := kept(t, mine, id); got != want {
			t.Errorf("%s: %s, want %s", id, got, want)
		}
	}
	e, err := other.Entry(t.Context(), "os:ada", "op-1")
	if err != nil || e.Fingerprint != operation("op-1").Fingerprint || e.User != b.operator || e.Root != lead.Root || e.Host != "host-a" ||
		e.Facts["cursor"] != "3" || !e.At.Equal(time.UnixMilli(1_700_000_000_123)) {
		t.Errorf("from another root: %+v, %v", e, err)
	}
	if got := kept(t, b.storeAs(t, b.runtime, s.GoalID(), lead), "op-1"); got != "nothing" {
		t.Errorf("the runtime role reads %s", got)
	}
}

// One query answers for all hosts, to whoever may see the tenant.
func TestTheLogOfATenant(t *testing.T) {
	b := newTestDB(t)
	for _, id := range []string{"op-1", "op-2"} {
		s := b.storeAs(t, b.operator, freshGoal(), authority.Lead{Root: "root-" + id, Name: "host:/srv/loopx"})
		if err := s.Keep(t.Context(), []authority.Entry{answered(operation(id), 0, "done")}); err != nil {
			t.Fatal(err)
		}
	}
	found, err := Log(t.Context(), Server{DSN: b.DSN(b.operator)}, "tenant-a", "")
	if err != nil || len(found) != 2 || found[0].ID != "op-1" || found[1].ID != "op-2" || found[1].Host != "host" {
		t.Fatalf("the tenant's log: %+v, %v", found, err)
	}
	one, err := Log(t.Context(), Server{DSN: b.DSN(b.operator)}, "tenant-a", found[1].Goal)
	if err != nil || len(one) != 1 || one[0].ID != "op-2" {
		t.Errorf("the Goal's log: %+v, %v", one, err)
	}
	b.Exec(t, "INSERT INTO loopx_control_plane.loopx_migrate_bindings VALUES ('"+b.operator+"', 'tenant-b')")
	if hidden, err := Log(t.Context(), Server{DSN: b.DSN(b.operator)}, "tenant-a", ""); err != nil || len(hidden) != 0 {
		t.Errorf("bound to another tenant: %+v, %v", hidden, err)
	}
	_, err = Log(t.Context(), Server{DSN: b.DSN(b.runtime)}, "tenant-a", "")
	requireReason(t, "the runtime role", err, authority.ClassFailed, ReasonNotInstalled)
}

// The retry of an operation whose commit was lost is refused as LoopX sends it. Whatever else agents
// commit, and whatever is imported, goes through.
func TestALostOperationIsNotCommittedAgain(t *testing.T) {
	b := newTestDB(t)
	s, _, on := b.newOwnedGoal(t)
	var committed []string // by b.led
	for row := range historyRows(3) {
		committed = append(committed, row.OperationID)
	}
	if n, err := s.Reserve(t.Context(), append(committed, "lost-1", "lost-2")); err != nil || n != 2 {
		t.Fatalf("reserved %d, %v", n, err)
	}
	if n, err := s.Reserve(t.Context(), []string{"lost-2"}); err != nil || n != 0 {
		t.Errorf("reserved again: %d, %v", n, err)
	}
	w := b.newLoopXWriter(t, s.GoalID(), "")
	var said *pgconn.PgError
	if err := w.commit(4, "lost-1"); !errors.As(err, &said) || said.Code != "23505" || said.Message != "loopx_migrate_lost:lost-1" {
		t.Errorf("LoopX's retry: %v", err)
	}
	_, err := s.Commit(t.Context(), newCommitRequest(on, "lost-2"))
	requireReason(t, "our retry", err, authority.ClassFailed, authority.ReasonTransactionFailed)
	if err := w.commit(4, "new"); err != nil {
		t.Errorf("LoopX's next commit: %v", err)
	}
	fresh := b.candidate(b.operator, freshGoal())
	elsewhere := b.store(t, fresh.GoalID)
	if _, err := elsewhere.Reserve(t.Context(), committed); err != nil {
		t.Fatal(err)
	}
	fill(t, createCandidate(t, fresh), 3)
	if got := requireAudit(t, elsewhere).End.Cursor; got != 3 {
		t.Errorf("an import of lost commits ends at %s", got)
	}
	if _, err := b.storeAs(t, b.runtime, s.GoalID(), authority.Lead{}).Reserve(t.Context(), []string{"x"}); err == nil {
		t.Error("the runtime role reserved an operation")
	}
	if found, err := Doctor(t.Context(), Server{DSN: b.DSN(pgtest.Admin)}, DoctorOptions{Runtime: b.runtime, Operator: b.operator}); err != nil || !found.OK() {
		t.Errorf("the doctor: %+v, %v", found, err)
	}
}

// A database from before the trail: the Goal is moved as before, with nothing to be found of it. The next install
// keeps who leads and what stands, and the trail begins.
func TestInstallBeginsTheTrail(t *testing.T) {
	b := newTestDBWithRoles(t, pgtest.New(t))
	before := strings.Replace(migrateSQL, "    PERFORM loopx_control_plane.loopx_migrate_begun(stands.tenant_id, stands.goal_id, root, called);\n", "", 1)
	rights, _, _ := strings.Cut(operatorGrants(b.operator), "GRANT SELECT")
	b.Exec(t, loopxSQL, metadataSQL(schemaVersion, testIdentity), bindSQL, before, runtimeGrants(b.operator), rights,
		"GRANT SELECT ON loopx_control_plane.loopx_migrate_quarantine TO "+b.operator, // as every release did
		"GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA loopx_control_plane TO "+b.operator)
	s, lead, on := b.newOwnedGoal(t)
	lead.Doing = operation("op-1")
	mine := b.storeAs(t, b.operator, s.GoalID(), lead)
	if err := mine.EngageFence(t.Context(), "fence-1", on); err != nil {
		t.Fatal(err)
	}
	if got := kept(t, mine, "op-1"); got != "nothing" {
		t.Errorf("without a trail: %s", got)
	}
	_, err := mine.Reserve(t.Context(), []string{"lost"})
	requireReason(t, "reserve", err, authority.ClassFailed, ReasonNotInstalled)
	b.installAs(t, pgtest.Admin)
	if err := mine.Keep(t.Context(), []authority.Entry{answered(operation("op-1"), 0, "done")}); err != nil || kept(t, mine, "op-1") != "done" {
		t.Errorf("after install: %s, %v", kept(t, mine, "op-1"), err)
	}
	if now, err := mine.Standing(t.Context()); err != nil || now.State != FenceEngaged || now.ID != "fence-1" {
		t.Errorf("after install it stands %+v, %v", now, err)
	}
	if found, err := Doctor(t.Context(), Server{DSN: b.DSN(pgtest.Admin)}, DoctorOptions{Runtime: b.runtime, Operator: b.operator}); err != nil || !found.OK() {
		t.Errorf("the doctor: %+v, %v", found, err)
	}
}
