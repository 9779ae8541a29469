package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// The identity of a database is rotated once: the same line again says that it was.
func TestRotatedOnce(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: db.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
	if err != nil {
		t.Fatal(err)
	}
	line := e2e.RunJSON(t, 0, "--postgres="+db.Cluster.Cluster.URL(db.Name, pgtest.Admin), "pg", "rotate-identity").Next.Argv[2:]
	if got := e2e.RunJSON(t, 0, line...); got.Status != output.Done {
		t.Errorf("%s", got.Status)
	}
	identity := db.Text(t, "select store_identity from loopx_control_plane.authority_store_metadata")
	if got := e2e.RunJSON(t, 0, line...); got.Status != "replayed" {
		t.Errorf("again: %s", got.Status)
	}
	if now := db.Text(t, "select store_identity from loopx_control_plane.authority_store_metadata"); now != identity {
		t.Errorf("rotated twice: %s, %s", identity, now)
	}
}

// Roles are bound by the line that the preview printed, also to a tenant with a comma in its name.
func TestBoundByTheCommandLine(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	role := db.Role(t, "ops")
	server := "--postgres=" + db.Cluster.Cluster.URL(db.Name, pgtest.Admin)
	bound := func(want string, args ...string) {
		t.Helper()
		line := e2e.RunJSON(t, 0, append([]string{server, "pg", "install"}, args...)...).Next.Argv[2:]
		if got := e2e.RunJSON(t, 0, line...); got.Status != output.Done {
			t.Errorf("%s", got.Status)
		}
		if got := db.Text(t, "select coalesce(string_agg(tenant_id, ' ' order by tenant_id), '') from loopx_control_plane.loopx_migrate_bindings"); got != want {
			t.Errorf("bound to %q, want %q", got, want)
		}
	}
	bound("a,b c=d", "--operator-role", role, "--bind", role+"=a,b", "--bind", role+"=c=d")
	bound("c=d", "--unbind", role+"=a,b")
	if got := e2e.RunJSON(t, 3, server, "pg", "install", "--bind", role); got.ReasonCode != "tenant_required" {
		t.Errorf("without a tenant: %s", got.ReasonCode)
	}
}

// An administrator sees what is in a database, is kept from taking the fences off while one stands, and
// takes everything off when none does.
func TestPgGoalsAndUninstall_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	s, dir := e2e.NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	admin := []string{"--postgres=" + s.URLForRole(pgtest.Admin)}
	s.Goal = "other"
	s.CommitTo(t, "first")
	s.Goal = "pg-res"
	g := s.Flags(dir, "t1")
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, s.MoveArgs("freeze", "t1")...)...)
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "import")...)

	seen := e2e.Run(t, e2e.WithArgs(admin, "--output=json", "pg", "goals")...)
	var said struct {
		Facts struct{ Goals []render.ServerGoal }
	}
	if err := json.Unmarshal([]byte(seen.Stdout), &said); err != nil || len(said.Facts.Goals) != 2 {
		t.Fatalf("%v\n%s%s", err, seen.Stdout, seen.Stderr)
	}
	other, moved := said.Facts.Goals[0], said.Facts.Goals[1]
	if other.Tenant != "t1" || other.Goal != "other" || other.State != "open" || other.Cursor != "1" || other.LastCommit == nil || other.Bytes == 0 {
		t.Errorf("%+v", other)
	}
	if moved.Goal != "pg-res" || moved.State != "candidate" || moved.Cursor != "2" || moved.LeadHost == "" || strings.Contains(seen.Stdout, dir) {
		t.Errorf("%+v\n%s", moved, seen.Stdout)
	}
	if table := e2e.Run(t, e2e.WithArgs(admin, "pg", "goals")...); table.Exit != 0 || !strings.Contains(table.Stdout, "candidate") {
		t.Errorf("exit %d\n%s%s", table.Exit, table.Stdout, table.Stderr)
	}
	for _, command := range []string{"goals", "uninstall"} {
		if got := e2e.RunJSON(t, 3, "--postgres="+s.URLForRole(s.Operator), "pg", command); got.ReasonCode != "owner_required" {
			t.Errorf("%s as the operator: %s", command, got.ReasonCode)
		}
	}

	knowsWhoDidIt(t, s, dir)

	held := e2e.RunJSON(t, 3, e2e.WithArgs(admin, "pg", "uninstall")...)
	if held.ReasonCode != "loopx_migrate_in_use" || held.Next == nil || held.Next.Argv[len(held.Next.Argv)-1] != "goals" {
		t.Errorf("under a candidate: %s, next %v", held.ReasonCode, held.Next)
	}
	s.Exec(t, "SELECT set_config('loopx_migrate.turning', 'yes', FALSE); UPDATE loopx_control_plane.loopx_migrate_fences SET state = 'open', fence_id = ''")
	line := e2e.RunJSON(t, 0, e2e.WithArgs(admin, "pg", "uninstall")...).Next.Argv[2:]
	for range 2 {
		e2e.RunJSON(t, 0, line...)
	}
	if got := e2e.RunJSON(t, 3, e2e.WithArgs(admin, "pg", "goals")...); got.ReasonCode != "loopx_migrate_not_installed" {
		t.Errorf("afterwards: %s", got.ReasonCode)
	}
	s.Goal = "other"
	s.CommitTo(t, "second")
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(admin, "pg", "install")...)
	s.CommitTo(t, "third")
}

// knowsWhoDidIt reads the trail of two commands as the operator's role, and needs no runtime root for it.
func knowsWhoDidIt(t *testing.T, c *e2e.ServerCase, dir string) {
	t.Helper()
	server := "--postgres=" + c.URLForRole(c.Operator)
	if got := e2e.RunJSON(t, 2, server, "pg", "trail"); got.ReasonCode != "tenant_required" {
		t.Errorf("without a tenant: %s", got.ReasonCode)
	}
	seen := e2e.Run(t, "--output=json", server, "--tenant=t1", "pg", "trail")
	var said struct {
		Facts struct{ Trail []render.AuditEntry }
	}
	if err := json.Unmarshal([]byte(seen.Stdout), &said); err != nil || len(said.Facts.Trail) != 2 || strings.Contains(seen.Stdout, dir) {
		t.Fatalf("%v\n%s%s", err, seen.Stdout, seen.Stderr)
	}
	host, err := os.Hostname()
	for i, command := range []string{"freeze", "import"} {
		d := said.Facts.Trail[i]
		if err != nil || d.Command != command || d.Outcome != "done" || d.Goal != c.Goal || d.Host != host || d.User != c.Operator ||
			d.Principal == "" || d.OperationID == "" || time.Since(d.At) > time.Hour {
			t.Errorf("%+v", d)
		}
	}
	if table := e2e.Run(t, server, "--tenant=t1", "--goal-id=other", "pg", "trail"); table.Exit != 0 ||
		!strings.Contains(table.Stdout, "0 commands") {
		t.Errorf("exit %d\n%s%s", table.Exit, table.Stdout, table.Stderr)
	}
}

func TestDoctorOffersPgInstallOnlyForWhatItRepairs(t *testing.T) {
	t.Parallel()
	m := e2e.NewServerUser(t)
	m.Sh("loopx-migrate pg install --yes")
	m.DB.Exec(t, "ALTER TABLE loopx_control_plane.authority_heads NO FORCE ROW LEVEL SECURITY")
	m.Expect("loopx-migrate pg doctor", 3, "row_security_forced", "loopx-migrate pg install")
	m.Sh("loopx-migrate pg install --yes")

	// The fix of this check quotes the column's name.
	m.DB.Exec(t, `ALTER TABLE loopx_control_plane.authority_heads ADD COLUMN "pg install" text NOT NULL`)
	refusal := m.Expect("loopx-migrate pg doctor", 3, "table_definitions")

	assert.NotContains(t, refusal, "loopx-migrate pg install")
}
