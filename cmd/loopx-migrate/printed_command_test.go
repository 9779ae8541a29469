package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestSwitchWithAValueIsAdvisedLikeThePlainOne(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	for typed, plain := range map[string]string{
		"--writers-stopped --yes=false":                     "--writers-stopped",
		"--writers-stopped --confirm=false --all=false":     "--writers-stopped",
		"--writers-stopped=false --handoff-mode auto --yes": "--handoff-mode auto --yes",
		"--writers-stopped=true --yes=true":                 "--writers-stopped --yes",
		"--all --details=false --writers-stopped=false":     "--all",
	} {
		want := nextCommands(l.RunCLI("cutover --to sqlite "+plain).Want(t, 3).Stderr)
		got := nextCommands(l.RunCLI("cutover --to sqlite "+typed).Want(t, 3).Stderr)
		assert.NotEmpty(t, want)
		assert.Equal(t, want, got, typed)
	}
}

func TestValueThatLooksLikeAFlagIsExecuted(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MoveToSQLite).OK(t)

	l.RunCLI("rollback --accept legacy_read_only_in_loopx_2_1 --yes --owner=--", "--reason=--loopx is 1.4 here").
		Want(t, 0, "Rolled g00 back")

	l.RunCLI("manifest show").Want(t, 0, "--loopx is 1.4 here")
}

// Lines that are printed to be run next have the roles, the server and the tenant in them that they need, also
// where these were not typed.
func TestPrintedLinesNameWhatAServerNeeds_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s, dir := e2e.NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	s.MigrateToServer(t, s.Flags(dir, "t1"), "t1")
	bare := e2e.GoalFlags(dir, s.Goal)
	pasted := func(line []string) {
		t.Helper()
		if got, exit := s.RunAnyExit(t, line); exit != 0 {
			t.Errorf("%v was printed, and exits with %d %s", line, exit, got.ReasonCode)
		}
	}
	for _, line := range [][]string{{"verify", s.URLForRole(s.Operator)}, {"compare", "--left", s.URLForRole(s.Operator), "--right", s.URLForRole(s.Operator)}} {
		refused := e2e.RunJSON(t, 3, e2e.WithArgs(bare, line...)...)
		if refused.ReasonCode != "tenant_required" || refused.Next == nil {
			t.Fatalf("%v without a tenant: %s %s", line, refused.ReasonCode, refused.Sentence)
		}
		pasted(refused.Next.Argv[2:])
	}
	if got := e2e.RunJSON(t, 2, e2e.WithArgs(bare, "adopt", "--to", s.URLForRole(s.Operator))...); got.ReasonCode != "tenant_required" {
		t.Errorf("adopt --to without a tenant: %s", got.ReasonCode)
	}
	registry := []string{bare[0]}
	pasted(e2e.RunJSON(t, 0, e2e.WithArgs(registry, "goals")...).Next.Argv[2:])

	identity, err := pgstore.InstalledIdentity(t.Context(), pgstore.Server{DSN: s.DSN(pgtest.Admin)})
	if err != nil {
		t.Fatal(err)
	}
	e := newEnv("loopx-migrate", io.Discard, io.Discard)
	e.run(t.Context(), e2e.WithArgs(bare, "status"))
	t.Chdir(t.TempDir())
	pasted(e2e.WithArgs(bare, e.commandFormatter().Spell(request.Request{Command: "export", Store: identity})...))

	admin := []string{"--postgres=" + s.URLForRole(pgtest.Admin)}
	roles := []string{"--runtime-role", s.Operator + "_rt", "--operator-role", s.Operator + "_op"}
	missing := e2e.RunJSON(t, 3, e2e.WithArgs(admin, append([]string{"pg", "doctor"}, roles...)...)...)
	if missing.Next == nil || !slices.Equal(missing.Next.Argv[len(missing.Next.Argv)-6:], append([]string{"pg", "install"}, roles...)) {
		t.Fatalf("doctor leads to %v", missing.Next)
	}
	e2e.PreviewAndExecute(t, 0, missing.Next.Argv[2:]...)
	pasted(e2e.WithArgs(admin, append([]string{"pg", "doctor"}, roles...)...))

	elsewhere, drop := s.Copy(t)
	defer drop()
	e2e.SavePassword(t, elsewhere, s.Operator)
	dump := e2e.ServerCase{Database: elsewhere, Goal: s.Goal, Operator: s.Operator}
	beside := e2e.RunJSON(t, 3, e2e.WithArgs(dump.Flags(dir, "t1"), "rollback")...)
	assert.Contains(t, beside.Ways[0].Need, "remove --postgres", "the original still answers")
	elsewhere.Exec(t, "ALTER DATABASE "+s.Name+" ALLOW_CONNECTIONS false")
	copied := e2e.RunJSON(t, 3, e2e.WithArgs(dump.Flags(dir, "t1"), "rollback")...)
	if copied.ReasonCode != "database_copy" || len(copied.Ways) == 0 || !strings.Contains(copied.Ways[0].Need, "pg rotate-identity") {
		t.Errorf("in a dump that was restored: %s, %+v", copied.ReasonCode, copied.Ways)
	}
	// A server after pg_upgrade looks the same. Said once that it is no copy, it is led as before.
	e2e.PreviewAndExecute(t, 0, "--postgres="+dump.URLForRole(pgtest.Admin), "pg", "install", "--same-database")
	dump.CommitTo(t, "after-pg-upgrade")
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(dump.Flags(dir, "t1"), "rollback")...)
	if seen, exit := s.RunAnyExit(t, e2e.WithArgs(dump.Flags(dir, "t1"), "status")); exit != 0 || seen.Facts.Position != "live and settled on A" {
		t.Errorf("after its rollback status exits with %d at %q", exit, seen.Facts.Position)
	}
}
