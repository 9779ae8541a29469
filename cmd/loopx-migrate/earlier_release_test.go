//go:build scale

package main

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
	s, dir := newServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.flags(dir, "t1")
	copies := map[string]string{}
	keep := func(phase string) {
		copies[phase] = filepath.Join(t.TempDir(), "runtime")
		if err := os.CopyFS(copies[phase], os.DirFS(filepath.Join(dir, "runtime"))); err != nil {
			t.Fatal(err)
		}
		asEarlier(t, copies[phase], s.goal)
	}
	previewAndExecute(t, 0, withArgs(g, s.moveArgs("freeze", "t1")...)...)
	previewAndExecute(t, 0, withArgs(g, "import")...)
	previewAndExecute(t, 0, withArgs(g, "compare")...)
	keep("verified")
	previewAndExecute(t, 0, withArgs(g, "promote", "--accept", "rehearsal_missing:postgresql", "--owner", "ops", "--reason", "it is a test")...)
	keep("promoted")
	s.commitTo(t, "live")
	had := s.count(t)
	for phase, root := range copies {
		for _, command := range []string{"abort", "rollback", "resume"} {
			line := append([]string{"--output=json", "--runtime-root=" + root}, withArgs(g[1:], command)...)
			for range 2 {
				var said jsonResult
				clitest.Local(t).Run(append([]string{program}, line...)...).Decode(t, &said)
				t.Logf("%s, %s: exit %d %s %s", phase, strings.Join(line[len(line)-1:], ""), said.Exit, said.ReasonCode, said.Sentence)
				if said.Exit != 0 || said.Next == nil {
					break
				}
				line = said.Next.Argv[1:]
			}
			if has := s.count(t); has != had {
				t.Fatalf("%s in the copy from %s: the server has %s, and had %s", command, phase, has, had)
			}
		}
	}
	s.commitTo(t, "still-live")
	previewAndExecute(t, 0, withArgs(g, "rollback")...)
}
