package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// Lines that are printed to be run next have the roles, the server and the tenant in them that they need, also
// where these were not typed.
func TestPrintedLinesNameWhatAServerNeeds_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s, dir := newServerCase(t, "62-restored-database-incarnation", "pg-res")
	s.migrateToServer(t, s.flags(dir, "t1"), "t1")
	bare := goalFlags(dir, s.goal)
	pasted := func(line []string) {
		t.Helper()
		if got, exit := s.runAnyExit(t, line); exit != 0 {
			t.Errorf("%v was printed, and exits with %d %s", line, exit, got.ReasonCode)
		}
	}
	for _, line := range [][]string{{"verify", s.urlForRole(s.operator)}, {"compare", "--left", s.urlForRole(s.operator), "--right", s.urlForRole(s.operator)}} {
		refused := runJSON(t, 3, withArgs(bare, line...)...)
		if refused.ReasonCode != "tenant_required" || refused.Next == nil {
			t.Fatalf("%v without a tenant: %s %s", line, refused.ReasonCode, refused.Sentence)
		}
		pasted(refused.Next.Argv[2:])
	}
	if got := runJSON(t, 2, withArgs(bare, "adopt", "--to", s.urlForRole(s.operator))...); got.ReasonCode != "tenant_required" {
		t.Errorf("adopt --to without a tenant: %s", got.ReasonCode)
	}
	registry := []string{bare[0]}
	pasted(runJSON(t, 0, withArgs(registry, "goals")...).Next.Argv[2:])

	identity, err := pgstore.InstalledIdentity(t.Context(), pgstore.Server{DSN: s.DSN(pgtest.Admin)})
	if err != nil {
		t.Fatal(err)
	}
	e := newEnv("loopx-migrate", io.Discard, io.Discard)
	e.run(t.Context(), withArgs(bare, "status"))
	t.Chdir(t.TempDir())
	pasted(withArgs(bare, e.commandFormatter().Spell(cutover.Request{Command: "export", Store: identity})...))

	admin := []string{"--postgres=" + s.urlForRole(pgtest.Admin)}
	roles := []string{"--runtime-role", s.operator + "_rt", "--operator-role", s.operator + "_op"}
	missing := runJSON(t, 3, withArgs(admin, append([]string{"pg", "doctor"}, roles...)...)...)
	if missing.Next == nil || !slices.Equal(missing.Next.Argv[len(missing.Next.Argv)-6:], append([]string{"pg", "install"}, roles...)) {
		t.Fatalf("doctor leads to %v", missing.Next)
	}
	previewAndExecute(t, 0, missing.Next.Argv[2:]...)
	pasted(withArgs(admin, append([]string{"pg", "doctor"}, roles...)...))

	elsewhere, drop := s.Copy(t)
	defer drop()
	savePassword(t, elsewhere, s.operator)
	dump := serverCase{Database: elsewhere, goal: s.goal, operator: s.operator}
	copied := runJSON(t, 3, withArgs(dump.flags(dir, "t1"), "rollback")...)
	if copied.ReasonCode != "database_copy" || len(copied.Ways) == 0 || !strings.Contains(copied.Ways[0].Need, "pg rotate-identity") {
		t.Errorf("in a dump that was restored: %s, %+v", copied.ReasonCode, copied.Ways)
	}
	// A server after pg_upgrade looks the same. Said once that it is no copy, it is led as before.
	previewAndExecute(t, 0, "--postgres="+dump.urlForRole(pgtest.Admin), "pg", "install", "--same-database")
	dump.commitTo(t, "after-pg-upgrade")
	previewAndExecute(t, 0, withArgs(dump.flags(dir, "t1"), "rollback")...)
	if seen, exit := s.runAnyExit(t, withArgs(dump.flags(dir, "t1"), "status")); exit != 0 || seen.Facts.Position != "live and settled on A" {
		t.Errorf("after its rollback status exits with %d at %q", exit, seen.Facts.Position)
	}
}

// LoopX upgrades the database under a promoted Goal. Its agents go on, and so does everything else: proof, the way
// back, and the way there again.
func TestLoopXUpgradesTheServerOfAPromotedGoal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s, dir := newServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.flags(dir, "t1")
	s.migrateToServer(t, g, "t1")
	s.Exec(t, fixture.UpgradePostgreSQL, "GRANT SELECT, INSERT ON loopx_control_plane.authority_checkpoints TO "+s.operator)
	for end := 3; end <= 5; end += 2 {
		s.commitTo(t, fmt.Sprint("upgraded-", end))
		for _, line := range [][]string{{"status"}, {"verify", s.urlForRole(s.operator)}, {"manifest", "verify"}} {
			runJSON(t, 0, withArgs(g, line...)...)
		}
		if got, want := s.count(t), fmt.Sprintf("%d rows, last %d", end, end); got != want {
			t.Errorf("the server holds %s, want %s", got, want)
		}
		previewAndExecute(t, 0, withArgs(g, "rollback")...)
		s.migrateToServer(t, g, "t1")
		s.commitTo(t, fmt.Sprint("there-again-", end))
	}
}
