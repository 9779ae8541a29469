//go:build faultinject

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// A runtime root is put back from before its Goal went live in a server. The adoption that follows is killed
// before each effect, and the printed lines lead out: the server has the Goal, with every commit.
func TestAdoptionOfARestoredRootBroken(t *testing.T) {
	s, dir := newServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.flags(dir, "t1")
	previewAndExecute(t, 0, withArgs(g, s.moveArgs("freeze", "t1")...)...)
	previewAndExecute(t, 0, withArgs(g, "import")...)
	previewAndExecute(t, 0, withArgs(g, "compare")...)
	backup := filepath.Join(t.TempDir(), "backup")
	if err := os.CopyFS(backup, os.DirFS(filepath.Join(dir, "runtime"))); err != nil {
		t.Fatal(err)
	}
	previewAndExecute(t, 0, withArgs(g, "promote", "--accept", "rehearsal_missing:postgresql", "--owner", "ops", "--reason", "it is a test")...)
	s.commitTo(t, "live")
	restored := func() (o *serverCase, g, line []string) {
		again := filepath.Join(t.TempDir(), "runtime")
		if err := os.CopyFS(again, os.DirFS(backup)); err != nil {
			t.Fatal(err)
		}
		fixture.SamePlace(t, again)
		o = s.dump(t)
		g = o.flags(dir, "t1")
		g[0] = "--runtime-root=" + again // the registry names the original
		return o, g, runJSON(t, 0, runJSON(t, 3, withArgs(g, "adopt")...).Next.Argv[2:]...).Next.Argv[2:]
	}
	_, _, line := restored()
	trace := filepath.Join(t.TempDir(), "trace")
	if got := startWithFaults(clitest.Local(t).With("LM_FAULT_TRACE="+trace), line...).Wait(); got.Exit != 0 {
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
		startWithFaults(clitest.Local(t).With(fmt.Sprintf("LM_FAULT=kill:%d", i+1)), line...).Wait()
		if seen, exit := o.runAnyExit(t, withArgs(g, "status")); exit != 0 { // else agents work in the server already
			o.followAdvice(t, g, seen.Facts.Position, nil)
		}
		o.commitTo(t, "after")
		if had := o.count(t); had != "4 rows, last 4" {
			t.Errorf("killed before %q: the server has %s", name, had)
		}
		place, err := authority.NewPlace(strings.TrimPrefix(g[0], "--runtime-root="), o.goal)
		if err != nil {
			t.Fatal(err)
		}
		if s := fence.ReadSelector(place).Selection; s == nil || s.TenantID != "t1" {
			t.Errorf("killed before %q: the agents of this host are not led to the server", name)
		}
	}
}
