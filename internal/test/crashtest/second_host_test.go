package crashtest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// A second host joins a Goal that another one brought to a server, and agents of both work on it. Whoever would
// take it out of there is told of the second one first, and the second one afterwards who has it.
// It is not parallel, because TestEveryPositionIsMet_Slow counts the positions that it meets.
func TestASecondHostJoins_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s, dir := e2e.NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.Flags(dir, "t1")
	second := slices.Clone(g)
	second[0] = "--runtime-root=" + t.TempDir()
	join := e2e.WithArgs(second, "adopt", "--to", s.URLForRole(s.Operator))
	if early := e2e.RunJSON(t, 3, join...); early.ReasonCode != "nothing_to_adopt" {
		t.Errorf("before anybody brought the Goal there: %s %s", early.ReasonCode, early.Sentence)
	}
	if own := e2e.RunJSON(t, 3, e2e.WithArgs(g, "adopt", "--to", s.URLForRole(s.Operator))...); own.ReasonCode != "goal_is_here" {
		t.Errorf("on a host that has the Goal in a journal: %s %s", own.ReasonCode, own.Sentence)
	}
	third := slices.Clone(g) // has the Goal in a journal
	third[0] = "--runtime-root=" + filepath.Join(t.TempDir(), "runtime")
	if err := os.CopyFS(strings.TrimPrefix(third[0], "--runtime-root="), os.DirFS(filepath.Join(dir, "runtime"))); err != nil {
		t.Fatal(err)
	}
	s.MigrateToServer(t, g, "t1")
	mistyped := func(host []string) []string { return slices.Replace(slices.Clone(host), 2, 3, "--tenant=t11") }
	if got := e2e.RunJSON(t, 3, e2e.WithArgs(mistyped(second), "adopt", "--to", s.URLForRole(s.Operator))...); !strings.HasSuffix(got.Sentence, "there is one under t1") {
		t.Errorf("a mistyped tenant: %s", got.Sentence)
	}
	if got := e2e.Run(t, e2e.WithArgs(mistyped(third), s.MoveArgs("freeze", "t11")...)...); !strings.Contains(got.Stdout, "has one of this name under t1") {
		t.Errorf("a mistyped tenant is not noticed: %s%s", got.Stdout, got.Stderr)
	}
	e2e.PreviewAndExecute(t, 0, e2e.RunJSON(t, 3, join...).Next.Argv[2:]...)
	place, err := authority.NewPlace(strings.TrimPrefix(second[0], "--runtime-root="), s.Goal)
	if err == nil {
		err = os.Remove(place.WriterFence()) // as if it had died before that stood
	}
	if err != nil {
		t.Fatal(err)
	}
	e2e.PreviewAndExecute(t, 0, e2e.RunJSON(t, 3, join...).Next.Argv[2:]...)
	s.CommitTo(t, "of-the-first")
	s.CommitTo(t, "of-the-second")
	for begins, host := range map[string][]string{"live and settled on B": g, "live in a server, led from another root": second} {
		if seen, exit := s.RunAnyExit(t, e2e.WithArgs(host, "status")); exit != 0 || seen.Facts.Position != begins {
			t.Errorf("status exits with %d at %q, want %q", exit, seen.Facts.Position, begins)
		}
	}
	joined := s.Text(t, "SELECT name FROM loopx_control_plane.loopx_migrate_hosts")
	leads := s.Text(t, "SELECT lead_name FROM loopx_control_plane.loopx_migrate_fences")
	if strings.Contains(joined+leads, "/") {
		t.Errorf("the server knows paths: %s, %s", joined, leads)
	}
	moves := [][]string{e2e.WithArgs(g, "rollback"), e2e.WithArgs(g, "cutover", "--to", "sqlite:")}
	for _, leaves := range moves {
		if preview := e2e.Run(t, leaves...); !strings.Contains(preview.Stdout, joined) {
			t.Errorf("%v does not name %s:\n%s%s", leaves, joined, preview.Stdout, preview.Stderr)
		}
	}
	machine, _, _ := strings.Cut(joined, ":") // both runtime roots are on it
	e2e.Run(t, "pg", "rotate-identity", "--postgres", s.URLForRole(pgtest.Admin)).Want(t, 0, machine+" (2 Goals)")
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "rollback")...)
	leaveServer(t, s, g, second, leads)
}

// leaves: the Goal went back to the journal of the host that owns it. Every command of the second host says so,
// and adopt takes its selector away, until the Goal is in the server again.
func leaveServer(t *testing.T, c *e2e.ServerCase, first, second []string, leads string) {
	t.Helper()
	gone, exit := c.RunAnyExit(t, e2e.WithArgs(second, "status"))
	if exit != 6 || gone.Facts.Position != "taken out of the server from another root" || len(gone.Ways) != 2 || !strings.Contains(gone.Ways[0].Need, leads) {
		t.Fatalf("after the rollback status of the second host exits with %d at %q, and leads to %+v", exit, gone.Facts.Position, gone.Ways)
	}
	const where = "went to the file store of the host that owns it"
	for _, line := range [][]string{{"status"}, {"inspect"}, {"rollback"}, {"freeze", "--to", "sqlite:"}, {"resume"}, {"abort"}, {"adopt"}} {
		said := e2e.Run(t, e2e.WithArgs(second, line...)...)
		if words := strings.Join(strings.Fields(said.Stdout+said.Stderr), " "); said.Exit == 0 || !strings.Contains(words, where) {
			t.Errorf("%v does not say where the Goal is: exit %d\n%s%s", line, said.Exit, said.Stdout, said.Stderr)
		}
	}
	held := e2e.RunJSON(t, 3, gone.Ways[1].Argv[2:]...)
	e2e.PreviewAndExecute(t, 0, held.Next.Argv[2:]...)
	left, exit := c.RunAnyExit(t, e2e.WithArgs(slices.Delete(slices.Clone(second), 2, 3), "status"))
	if exit != 6 || left.Facts.Position != "this host left a Goal that was taken out of its server" || len(left.Ways) != 2 {
		t.Fatalf("having left, status exits with %d at %q, and leads to %+v", exit, left.Facts.Position, left.Ways)
	}
	if named := c.Text(t, "SELECT count(*) FROM loopx_control_plane.loopx_migrate_hosts"); named != "0" {
		t.Errorf("the server still names %s host(s)", named)
	}
	c.MigrateToServer(t, first, "t1")
	e2e.PreviewAndExecute(t, 0, left.Ways[1].Argv[2:]...)
	if again, exit := c.RunAnyExit(t, e2e.WithArgs(second, "status")); exit != 0 {
		t.Errorf("having joined again, status exits with %d at %q", exit, again.Facts.Position)
	}
	c.CommitTo(t, "after-it-came-back")
}
