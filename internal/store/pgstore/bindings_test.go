package pgstore

import (
	"context"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// bind binds roles of the test database, as install does.
func (b *testDB) bind(t testing.TB, owner string, bind, unbind []Binding) {
	t.Helper()
	_, err := Install(context.Background(), Server{DSN: b.DSN(owner)}, InstallOptions{Identity: testIdentity, Bind: bind, Unbind: unbind,
		Runtime: []string{b.runtime}, Operators: []string{b.operator}})
	if err != nil {
		t.Fatal(err)
	}
}

func (b *testDB) within(t testing.TB, role, tenant, goal string) *Store {
	t.Helper()
	return openStore(t, Options{Server: Server{DSN: b.DSN(role)}, Tenant: tenant, GoalID: goal, Mode: ReadWrite})
}

// A bound role lives in its own tenant as before, and has no other, whoever owns the tables.
func TestBoundRole_Slow(t *testing.T) {
	for _, owner := range []string{"", "owner"} {
		t.Run("owner "+owner, func(t *testing.T) {
			b := newTestDBWithRoles(t, pgtest.New(t))
			free := b.Role(t, "free")
			by := pgtest.Admin
			if owner != "" {
				by = b.Role(t, owner)
				b.Exec(t, "GRANT CREATE ON DATABASE "+b.Name+" TO "+by)
			}
			if _, err := Install(t.Context(), Server{DSN: b.DSN(by)}, InstallOptions{Identity: testIdentity, Operators: []string{free}}); err != nil {
				t.Fatal(err)
			}
			b.bind(t, by, []Binding{{b.runtime, "t'1\\"}, {b.runtime, "tenant-a"}, {b.operator, "tenant-a"}}, nil)
			b.bind(t, by, nil, nil) // keeps what is bound
			b.livesIn(t, "tenant-a")
			goal := freshGoal()
			theirs := b.within(t, free, "tenant-b", goal)
			on := commitHistory(t, theirs, 3)
			if err := theirs.Use(t.Context(), true); err != nil {
				t.Fatal(err)
			}
			for role, names := range map[string]string{free: "tenant-b", b.operator: ""} {
				if got, err := b.within(t, role, "tenant-a", goal).Tenants(t.Context()); err != nil || got != names {
					t.Errorf("%s is told that the Goal is also under %q, %v", role, got, err)
				}
			}
			gone := b.within(t, free, "tenant-b", freshGoal())
			if err := gone.EngageFence(t.Context(), "fence-2", commitHistory(t, gone, 1)); err != nil {
				t.Fatal(err)
			}
			setAside(t, gone, "fence-2")
			if _, err := theirs.Reserve(t.Context(), []string{"lost"}); err != nil {
				t.Fatal(err)
			}
			if err := theirs.Keep(t.Context(), []authority.Entry{answered(operation("op-1"), 0, "done")}); err != nil {
				t.Fatal(err)
			}
			b.isShutOut(t, theirs, on)
			b.bind(t, by, nil, []Binding{{b.operator, "tenant-a"}})
			if head, err := b.within(t, b.operator, "tenant-b", goal).Load(t.Context()); err != nil || head.Cursor != 3 {
				t.Errorf("unbound again: %v, %v", head.Cursor, err)
			}
		})
	}
}

// livesIn does everything there is to do with a Goal, an import included.
func (b *testDB) livesIn(t *testing.T, tenant string) {
	t.Helper()
	o := b.candidate(b.operator, freshGoal())
	o.Tenant = tenant
	fill(t, createCandidate(t, o), 10)
	s := b.within(t, b.operator, tenant, o.GoalID)
	if err := s.ReleaseCandidate(t.Context(), o.CandidateID, lastApplied(requireAudit(t, s))); err != nil {
		t.Fatal(err)
	}
	commit(t, b.within(t, b.runtime, tenant, o.GoalID), lastApplied(requireAudit(t, s)), "by-loopx")
	if err := s.EngageFence(t.Context(), "fence-1", lastApplied(requireAudit(t, s))); err != nil {
		t.Fatal(err)
	}
	if _, err := s.BringBack(t.Context(), setAside(t, s, "fence-1")); err != nil {
		t.Fatal(err)
	}
	if end := requireAudit(t, s); end.End.Cursor != 11 || len(end.Findings) != 0 {
		t.Errorf("it ends at %v with %v", end.End, end.Findings)
	}
}

// isShutOut tries to read and change a Goal of a tenant that the roles are not bound to.
func (b *testDB) isShutOut(t *testing.T, theirs *Store, on authority.Applied) {
	t.Helper()
	tenant, goal := theirs.options.Tenant, theirs.GoalID()
	before := contents(t, theirs)
	for _, role := range []string{b.runtime, b.operator} {
		s := b.within(t, role, tenant, goal)
		_, err := s.Load(t.Context())
		requireReason(t, "load", err, authority.ClassMissing, authority.ReasonNone)
		for _, expected := range []authority.Applied{{}, on} {
			if _, err := s.Commit(t.Context(), newCommitRequest(expected, "intruder")); err == nil {
				t.Errorf("%s commits in another tenant", role)
			}
		}
	}
	s := b.within(t, b.operator, tenant, goal)
	if err := s.EngageFence(t.Context(), "fence-1", on); err == nil {
		t.Error("it fences in another tenant")
	}
	_, err := s.SetAside(t.Context(), "fence-1")
	requireReason(t, "set aside", err, authority.ClassFailed, ReasonBound)
	requireReason(t, "adopt", s.AdoptRows(t.Context()), authority.ClassFailed, ReasonBound)
	requireReason(t, "claim", s.Claim(t.Context(), false), authority.ClassFailed, ReasonBound)
	requireReason(t, "keep", s.Keep(t.Context(), nil), authority.ClassFailed, ReasonBound)
	_, err = s.Reserve(t.Context(), []string{"intruder"})
	requireReason(t, "reserve", err, authority.ClassFailed, ReasonBound)
	o := b.candidate(b.operator, freshGoal())
	o.Tenant = tenant
	_, err = CreateCandidate(t.Context(), o)
	requireReason(t, "import", err, authority.ClassFailed, ReasonBound)
	b.seesNothing(t, tenant)
	if contents(t, theirs) != before {
		t.Error("something changed")
	}
}

// seesNothing reads every table of a tenant as the bound operator, also in a statement that changes the tenant as it runs.
func (b *testDB) seesNothing(t *testing.T, tenant string) {
	t.Helper()
	conn := b.Connect(t, b.operator)
	for _, table := range strings.Fields(b.Text(t, `SELECT string_agg(c.relname, ' ') FROM pg_class AS c JOIN pg_attribute AS a ON a.attrelid = c.oid
			WHERE c.relnamespace = 'loopx_control_plane'::regnamespace AND c.relkind = 'r' AND a.attname = 'tenant_id' AND c.relname <> 'loopx_migrate_bindings'`)) {
		if b.Text(t, "SELECT count(*)::text FROM loopx_control_plane."+table+" WHERE tenant_id = $1", tenant) == "0" {
			t.Errorf("%s holds nothing that could be seen", table)
		}
		for _, begin := range []string{tenant, "tenant-a"} {
			var seen int
			if _, err := conn.Exec(t.Context(), "SELECT set_config('loopx.tenant_id', $1, FALSE)", begin); err != nil {
				t.Fatal(err)
			}
			err := conn.QueryRow(t.Context(), "SELECT count(*) FROM loopx_control_plane."+table+` AS t
				WHERE set_config('loopx.tenant_id', $1, FALSE) = $1 AND t.tenant_id = $1`, tenant).Scan(&seen)
			if err != nil || seen != 0 {
				t.Errorf("%s: %d rows, %v", table, seen, err)
			}
		}
	}
}

// The table that came with LoopX's upgrade is covered by the next install.
func TestBoundRoleAfterUpgrade(t *testing.T) {
	b := newTestDB(t)
	for _, tenant := range []string{"tenant-a", "tenant-b"} {
		commitHistory(t, b.within(t, b.runtime, tenant, "g"), 1)
	}
	b.Exec(t, fixture.UpgradePostgreSQL, `INSERT INTO loopx_control_plane.authority_checkpoints (tenant_id, goal_id, cursor, projection, projection_digest)
		VALUES ('tenant-b', 'g', 1, '{}', repeat('0', 64)), ('tenant-a', 'g', 1, '{}', repeat('0', 64))`)
	b.bind(t, pgtest.Admin, []Binding{{b.operator, "tenant-a"}}, nil)
	conn := b.Connect(t, b.operator)
	for tenant, want := range map[string]int{"tenant-a": 1, "tenant-b": 0} {
		var seen int
		if _, err := conn.Exec(t.Context(), "SELECT set_config('loopx.tenant_id', $1, FALSE)", tenant); err != nil {
			t.Fatal(err)
		}
		if err := conn.QueryRow(t.Context(), "SELECT count(*) FROM loopx_control_plane.authority_checkpoints").Scan(&seen); err != nil || seen != want {
			t.Errorf("%s: %d checkpoints, %v", tenant, seen, err)
		}
	}
}

// The binding is asked for once per statement, and rows are found by the index as without it.
func TestBindingCostsLittle(t *testing.T) {
	b := newTestDB(t)
	conn := b.Connect(t, b.runtime)
	rows, err := conn.Query(t.Context(), `EXPLAIN (COSTS OFF) SELECT * FROM loopx_control_plane.authority_commits
		WHERE tenant_id = 'tenant-a' AND goal_id = 'g' AND cursor > 5`)
	if err != nil {
		t.Fatal(err)
	}
	var plan, line string
	for rows.Next() {
		if err := rows.Scan(&line); err != nil {
			t.Fatal(err)
		}
		plan += line + "\n"
	}
	// A function that is asked for each row stands in a filter by its name.
	if !strings.Contains(plan, "InitPlan") || !strings.Contains(plan, "tenant_id = ANY (") || strings.Contains(plan, "loopx_migrate_bound") ||
		!strings.Contains(plan, "Index Cond: ((tenant_id = 'tenant-a'::text) AND (goal_id = 'g'::text)") {
		t.Errorf("the plan is\n%s", plan)
	}
}

// The doctor names what a role is bound to, misses our policy on a table that LoopX made since, and
// knows a policy that only has our name.
func TestDoctorOnBindings_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	b := newTestDB(t)
	ask := func(role, check string) Check {
		t.Helper()
		found, err := Doctor(t.Context(), Server{DSN: b.DSN(role)}, DoctorOptions{Runtime: b.runtime, Operator: b.operator})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range found {
			if c.Name == check {
				return c
			}
		}
		return Check{}
	}
	says := func(role, check string, ok bool, part string) {
		t.Helper()
		if c := ask(role, check); c.OK != ok || !strings.Contains(c.Detail, part) {
			t.Errorf("%+v, want %t with %q", c, ok, part)
		}
	}
	says(b.operator, "runtime_tenants", true, "not bound")
	b.bind(t, pgtest.Admin, []Binding{{b.runtime, "t1"}, {b.runtime, "t2"}}, nil)
	says(b.operator, "runtime_tenants", true, "bound to t1, t2")
	says(b.runtime, "operator_tenants", true, "not shown")
	b.Exec(t, "ALTER ROLE "+b.runtime+" BYPASSRLS")
	says(b.operator, "runtime_tenants", false, "bound to t1, t2")
	b.Exec(t, "ALTER ROLE "+b.runtime+" NOBYPASSRLS", fixture.UpgradePostgreSQL)
	says(b.operator, "row_security_bound", false, "authority_checkpoints")
	b.install(t, testIdentity)
	says(b.operator, "row_security_bound", true, "")
	b.Exec(t, "ALTER POLICY loopx_migrate_bound ON loopx_control_plane.authority_checkpoints USING (true)")
	says(b.operator, "row_security_policies", false, "loopx_migrate_bound")
	_, err := Install(t.Context(), Server{DSN: b.DSN(pgtest.Admin)}, InstallOptions{Identity: testIdentity, Bind: []Binding{{"no_such_role", "t1"}}})
	requireReason(t, "a role that is not there", err, authority.ClassFailed, authority.ReasonTransactionFailed)
}
