package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/view"
)

// An administrator sees what is in a database, is kept from taking the fences off while one stands, and
// takes everything off when none does.
func TestPgGoalsAndUninstall_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	s, dir := newServerCase(t, "62-restored-database-incarnation", "pg-res")
	admin := []string{"--postgres=" + s.urlForRole(pgtest.Admin)}
	s.goal = "other"
	s.commitTo(t, "first")
	s.goal = "pg-res"
	g := s.flags(dir, "t1")
	previewAndExecute(t, 0, withArgs(g, s.moveArgs("freeze", "t1")...)...)
	previewAndExecute(t, 0, withArgs(g, "import")...)

	seen := run(t, withArgs(admin, "--output=json", "pg", "goals")...)
	var said struct {
		Facts struct{ Goals []view.ServerGoal }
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
	if table := run(t, withArgs(admin, "pg", "goals")...); table.Exit != 0 || !strings.Contains(table.Stdout, "candidate") {
		t.Errorf("exit %d\n%s%s", table.Exit, table.Stdout, table.Stderr)
	}
	for _, command := range []string{"goals", "uninstall"} {
		if got := runJSON(t, 3, "--postgres="+s.urlForRole(s.operator), "pg", command); got.ReasonCode != "owner_required" {
			t.Errorf("%s as the operator: %s", command, got.ReasonCode)
		}
	}

	s.knowsWhoDidIt(t, dir)

	held := runJSON(t, 3, withArgs(admin, "pg", "uninstall")...)
	if held.ReasonCode != "loopx_migrate_in_use" || held.Next == nil || held.Next.Argv[len(held.Next.Argv)-1] != "goals" {
		t.Errorf("under a candidate: %s, next %v", held.ReasonCode, held.Next)
	}
	s.Exec(t, "SELECT set_config('loopx_migrate.turning', 'yes', FALSE); UPDATE loopx_control_plane.loopx_migrate_fences SET state = 'open', fence_id = ''")
	line := runJSON(t, 0, withArgs(admin, "pg", "uninstall")...).Next.Argv[2:]
	for range 2 {
		runJSON(t, 0, line...)
	}
	if got := runJSON(t, 3, withArgs(admin, "pg", "goals")...); got.ReasonCode != "loopx_migrate_not_installed" {
		t.Errorf("afterwards: %s", got.ReasonCode)
	}
	s.goal = "other"
	s.commitTo(t, "second")
	previewAndExecute(t, 0, withArgs(admin, "pg", "install")...)
	s.commitTo(t, "third")
}

// knowsWhoDidIt reads the trail of two commands as the operator's role, and needs no runtime root for it.
func (c *serverCase) knowsWhoDidIt(t *testing.T, dir string) {
	t.Helper()
	server := "--postgres=" + c.urlForRole(c.operator)
	if got := runJSON(t, 2, server, "pg", "trail"); got.ReasonCode != "tenant_required" {
		t.Errorf("without a tenant: %s", got.ReasonCode)
	}
	seen := run(t, "--output=json", server, "--tenant=t1", "pg", "trail")
	var said struct{ Facts struct{ Trail []view.Deed } }
	if err := json.Unmarshal([]byte(seen.Stdout), &said); err != nil || len(said.Facts.Trail) != 2 || strings.Contains(seen.Stdout, dir) {
		t.Fatalf("%v\n%s%s", err, seen.Stdout, seen.Stderr)
	}
	host, err := os.Hostname()
	for i, command := range []string{"freeze", "import"} {
		d := said.Facts.Trail[i]
		if err != nil || d.Command != command || d.Outcome != "done" || d.Goal != c.goal || d.Host != host || d.User != c.operator ||
			d.Principal == "" || d.OperationID == "" || time.Since(d.At) > time.Hour {
			t.Errorf("%+v", d)
		}
	}
	if table := run(t, server, "--tenant=t1", "--goal-id=other", "pg", "trail"); table.Exit != 0 || !strings.Contains(table.Stdout, "0 command(s)") {
		t.Errorf("exit %d\n%s%s", table.Exit, table.Stdout, table.Stderr)
	}
}
