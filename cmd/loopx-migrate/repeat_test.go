package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/sharing/gateway"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// repeat previews a command, and runs the printed command twice.
func repeat(t *testing.T, args ...string) {
	t.Helper()
	line := runJSON(t, 0, args...).Next.Argv[2:]
	if first, second := runJSON(t, 0, line...), runJSON(t, 0, line...); first.Status != "done" || second.Status != "replayed" {
		t.Errorf("%v: %s, then %s", args, first.Status, second.Status)
	}
}

func TestEveryOperationIsReplayedOrAnException_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	// These need a scene of their own: heads.txtar, prune.txtar, and the tests of packages cutover and transfer.
	covered := []string{"upgrade-head", "rebind", "prune", "resume", "adopt"}
	b := fixture.NewBakery(t, fixture.BakeryState)
	file, other := filepath.Join(t.TempDir(), "bakery.tar.gz"), "--registry="+filepath.Join(t.TempDir(), ".loopx", "registry.json")
	for _, line := range []string{
		"cutover --to=file --writers-stopped", "freeze --to=sqlite", "abort", "freeze --to=sqlite", "import", "compare", "promote", "rollback",
		"grant os:#4242", "revoke os:#4242", "export --hand-over --to=backup:" + file,
	} {
		repeat(t, append(strings.Fields(line), "--registry="+b.Registry)...)
		covered = append(covered, strings.Fields(line)[0])
	}
	repeat(t, "restore", file, other, "--runtime-root="+t.TempDir())
	repeat(t, "leave", "--registry="+joinedBakery(t).Registry)
	covered = append(covered, "restore", "leave")

	manual, err := os.ReadFile(filepath.Join(fixture.Root(t), "docs", "command-line.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, exceptions, _ := strings.Cut(string(manual), "### Repeating a command")
	exceptions, _, _ = strings.Cut(exceptions, "store no success")
	takesID := func(c cmdline.Command) bool {
		return slices.ContainsFunc(c.Flags, func(f cmdline.Flag) bool { return f.Name == "operation-id" })
	}
	for _, c := range describeProgram(newEnv("loopx-migrate", nil, nil).app()).Commands {
		if (takesID(c) || slices.ContainsFunc(c.Commands, takesID)) && !slices.Contains(covered, c.Name) && !strings.Contains(exceptions, "`"+c.Name+"`") {
			t.Errorf("%s takes an operation id, and is neither repeated here nor among the manual's exceptions", c.Name)
		}
	}
}

// joinedBakery has joined a service, and lost its token.
func joinedBakery(t *testing.T) fixture.Bakery {
	b := fixture.NewBakery(t, fixture.BakeryState)
	place, err := authority.NewPlace(filepath.Join(b.Dir, "runtime"), "bakery")
	link := gateway.Link{Alias: "postgresql:0123456789abcdef0123456789abcdef"}
	link.GoalID = "bakery"
	if err = errors.Join(err, os.MkdirAll(filepath.Dir(place.Selector()), 0o700), fence.Select(place, link.Selection())); err != nil {
		t.Fatal(err)
	}
	return b
}

func TestRepeatedLeaveFindsItsGoal(t *testing.T) {
	t.Parallel()
	b := joinedBakery(t)
	line := runJSON(t, 0, "leave", "--registry="+b.Registry).Next.Argv[2:]
	runJSON(t, 0, line...)
	for _, more := range [][]string{nil, {"--goal-id=bakery"}} {
		if got := runJSON(t, 0, withArgs(line, more...)...); got.Status != "replayed" || got.Facts.Result["access"] != "not ended" || got.Next != nil {
			t.Errorf("with %v: %+v", more, got)
		}
	}
	if got := runJSON(t, 5, withArgs(line[:len(line)-5], "--operation-id", line[len(line)-4], "--plan-digest=sha256:"+strings.Repeat("0", 64), "--execute")...); got.ReasonCode != "operation_identity_mismatch" {
		t.Errorf("with another plan: %+v", got)
	}

	// The registry's only Goal is now another one.
	writeFile(t, b.Registry, []byte(`{"common_runtime_root": "`+filepath.ToSlash(filepath.Join(b.Dir, "runtime"))+`", "goals": [{"id": "blog"}]}`))
	if got := runJSON(t, 0, line...); got.Status != "replayed" {
		t.Errorf("beside another Goal: %+v", got)
	}
	if got := runJSON(t, 3, withArgs(line, "--goal-id=blog")...); got.ReasonCode != "wrong_phase" {
		t.Errorf("for another Goal: %+v", got)
	}
}
