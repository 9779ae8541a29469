//go:build scale

package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// leadless is the last commit whose program knew of no lead: it took a live Goal away from any copy of a root.
const leadless = "5111d1d"

// asEarlier writes the record of a root as a program would have it that knew of no lead.
func asEarlier(t *testing.T, root, goal string) {
	t.Helper()
	place, err := authority.NewPlace(root, goal)
	if err != nil {
		t.Fatal(err)
	}
	folder := manifest.Open(place)
	host, err := folder.LoadHost()
	if err != nil {
		t.Fatal(err)
	}
	host.Place = nil
	snap, err := folder.Load()
	if err != nil {
		t.Fatal(err)
	}
	snap.Manifest.Lead = nil
	_, err = folder.Save(snap, snap.Manifest)
	if err = errors.Join(err, folder.SaveHost(host)); err != nil {
		t.Fatal(err)
	}
}

// The program from before the lead runs in a copy of a root, as an operator of then would run it: preview, then the
// printed line. The Goal in the server stays as it is. This builds a second program: make pg-matrix asks for it.
func TestAnEarlierProgramInACopy(t *testing.T) {
	source := t.TempDir()
	program := filepath.Join(source, "earlier")
	clitest.Local(t).In(fixture.Root(t)).Sh("git archive " + leadless + " | tar -x -C " + source + " && go build -C " + source + " -o " + program + " ./cmd/loopx-migrate")
	s, dir := NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.Flags(dir, "t1")
	copies := map[string]string{}
	keep := func(phase string) {
		copies[phase] = filepath.Join(t.TempDir(), "runtime")
		if err := os.CopyFS(copies[phase], os.DirFS(filepath.Join(dir, "runtime"))); err != nil {
			t.Fatal(err)
		}
		asEarlier(t, copies[phase], s.Goal)
	}
	PreviewAndExecute(t, 0, WithArgs(g, s.MoveArgs("freeze", "t1")...)...)
	PreviewAndExecute(t, 0, WithArgs(g, "import")...)
	PreviewAndExecute(t, 0, WithArgs(g, "compare")...)
	keep("verified")
	PreviewAndExecute(t, 0, WithArgs(g, "promote", "--accept", "rehearsal_missing:postgresql", "--owner", "ops", "--reason", "it is a test")...)
	keep("promoted")
	s.CommitTo(t, "live")
	had := s.Count(t)
	for phase, root := range copies {
		for _, command := range []string{"abort", "rollback", "resume"} {
			line := append([]string{"--output=json", "--runtime-root=" + root}, WithArgs(g[1:], command)...)
			for range 2 {
				var said JSONResult
				clitest.Local(t).Run(append([]string{program}, line...)...).Decode(t, &said)
				t.Logf("%s, %s: exit %d %s %s", phase, strings.Join(line[len(line)-1:], ""), said.Exit, said.ReasonCode, said.Sentence)
				if said.Exit != 0 || said.Next == nil {
					break
				}
				line = said.Next.Argv[1:]
			}
			if has := s.Count(t); has != had {
				t.Fatalf("%s in the copy from %s: the server has %s, and had %s", command, phase, has, had)
			}
		}
	}
	s.CommitTo(t, "still-live")
	PreviewAndExecute(t, 0, WithArgs(g, "rollback")...)
}
