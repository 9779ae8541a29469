//go:build faultinject

package crashtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// A runtime root is put back from before its Goal went live in a server. The adoption that follows is killed
// before each effect, and the printed lines lead out: the server has the Goal, with every commit.
func TestAdoptionOfARestoredRootBroken(t *testing.T) {
	s, dir := e2e.NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.Flags(dir, "t1")
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, s.MoveArgs("freeze", "t1")...)...)
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "import")...)
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "compare")...)
	backup := filepath.Join(t.TempDir(), "backup")
	if err := os.CopyFS(backup, os.DirFS(filepath.Join(dir, "runtime"))); err != nil {
		t.Fatal(err)
	}
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "promote", "--accept", "rehearsal_missing:postgresql", "--owner", "ops", "--reason", "it is a test")...)
	s.CommitTo(t, "live")
	restored := func() (o *e2e.ServerCase, g, line []string) {
		again := filepath.Join(t.TempDir(), "runtime")
		if err := os.CopyFS(again, os.DirFS(backup)); err != nil {
			t.Fatal(err)
		}
		fixture.SamePlace(t, again)
		o = s.Dump(t)
		g = o.Flags(dir, "t1")
		g[0] = "--runtime-root=" + again // the registry names the original
		return o, g, e2e.RunJSON(t, 0, e2e.RunJSON(t, 3, e2e.WithArgs(g, "adopt")...).Next.Argv[2:]...).Next.Argv[2:]
	}
	_, _, line := restored()
	trace := filepath.Join(t.TempDir(), "trace")
	if got := e2e.StartWithFaults(clitest.Local(t).With("LM_FAULT_TRACE="+trace), line...).Wait(); got.Exit != 0 {
		t.Fatalf("%v: exit %d %s%s", line, got.Exit, got.Stdout, got.Stderr)
	}
	effects, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range strings.Split(strings.TrimSpace(string(effects)), "\n") {
		if !changesStoredState(name) || testing.Short() && i%3 != 0 {
			continue
		}
		o, g, line := restored()
		e2e.StartWithFaults(clitest.Local(t).With(fmt.Sprintf("LM_FAULT=kill:%d", i+1)), line...).Wait()
		if seen, exit := o.RunAnyExit(t, e2e.WithArgs(g, "status")); exit != 0 { // else agents work in the server already
			followAdviceOnServer(t, o, g, seen.Facts.Position, nil)
		}
		o.CommitTo(t, "after")
		if had := o.Count(t); had != "4 rows, last 4" {
			t.Errorf("killed before %q: the server has %s", name, had)
		}
		place, err := authority.NewPlace(strings.TrimPrefix(g[0], "--runtime-root="), o.Goal)
		if err != nil {
			t.Fatal(err)
		}
		if s := fence.ReadSelector(place).Selection; s == nil || s.TenantID != "t1" {
			t.Errorf("killed before %q: the agents of this host are not led to the server", name)
		}
	}
}
