package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// combinedIn is In with both streams in the order of a terminal, for patterns about a screen's first or last line.
func combinedIn(l e2e.ManyGoals, folder string) clitest.Host {
	host := l.In(folder)
	host.CombineOutput = true
	return host
}

func TestBareCommandListsGoals(t *testing.T) {
	t.Parallel()
	empty := e2e.NewEmptyHome(t)
	combinedIn(empty, empty.Home).RunCLI("").OK(t).
		WantMatch(t, "No LoopX Goal was found", `disposable Goals:\n  loopx-migrate demo\n$`)
	combinedIn(empty, empty.Home).RunCLI("--output json").Want(t, 2, "command_required")

	l := e2e.NewManyGoals(t, 3)
	inside := l.Subfolder(1, "g01")
	before := fixture.TreeHash(t, l.Home)
	combinedIn(l, l.Home).RunCLI("").OK(t).WantMatch(t, `g00 +Markdown files +yes`, "3 Goals")
	out := combinedIn(l, inside).RunCLI("").OK(t).WantMatch(t, "Goals of ~/project1/.loopx/registry.json", "1 Goal").Text
	if strings.Contains(out, "g00") {
		t.Errorf("a project lists another one's Goal:\n%s", out)
	}
	fixture.Unchanged(t, l.Home, before)
}

func TestProjectIsFoundFromASubfolder(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 3)
	inside := l.Subfolder(1, "g01")
	combinedIn(l, inside).RunCLI("status").OK(t).WantMatch(t, "^LIVE", "agents can work on g01")
	combinedIn(l, inside).RunCLI("status --goal-id g02").OK(t).WantMatch(t, "agents can work on g02")
	combinedIn(l, inside).RunCLI("status --all").OK(t).WantMatch(t, "3 Goals")
	combinedIn(l, l.Home).RunCLI("status").Want(t, 2).WantMatch(t, "there are 3 Goals")

	if os.Geteuid() == 0 { // only root can give a file away
		if err := os.Chown(filepath.Join(inside, "..", "..", ".loopx", "registry.json"), 4242, 4242); err != nil {
			t.Fatal(err)
		}
		combinedIn(l, inside).RunCLI("status").Want(t, 2).WantMatch(t, "there are 3 Goals")
	}

	// Where LoopX's rules name one Goal, they stand.
	one := e2e.NewManyGoals(t, 1)
	one.Write(1, "legacy", "Unregistered on this machine")
	inside = one.Subfolder(1, "g01")
	combinedIn(one, inside).RunCLI("status").OK(t).
		WantMatch(t, "^Using the Goal g00 of ~/.loopx/registry.global.json", "agents can work on g00")
	combinedIn(one, inside).RunCLI("status --goal-id g01").OK(t).WantMatch(t, "agents can work on g01")

	if err := os.Remove(filepath.Join(one.Home, ".loopx", "registry.global.json")); err != nil {
		t.Fatal(err)
	}
	combinedIn(one, inside).RunCLI("goals").Want(t, 0, "g01")
}

func TestAdviceNeverAttests(t *testing.T) {
	t.Parallel()
	const answered = "cutover --to sqlite --writers-stopped --handoff-mode soft_claim"
	l := e2e.NewManyGoals(t, 1)
	for command, want := range map[string]string{
		"cutover --to sqlite":                                        "cutover --to sqlite --confirm",
		"cutover --to sqlite --yes":                                  "cutover --to sqlite --confirm",
		"freeze --to sqlite --handoff-mode hard_lease":               "freeze --to sqlite --handoff-mode hard_lease --confirm",
		"cutover --to sqlite --writers-stopped --details":            answered + " --confirm",
		"cutover --to sqlite --writers-stopped --max-stall 5m --yes": answered + " --max-stall 5m --yes",
	} {
		combinedIn(l, l.Home).RunCLI(command).Want(t, 3).WantMatch(t, "\n  loopx-migrate "+want+"\n$")
	}
	out := combinedIn(l, l.Home).RunCLI("status").OK(t).WantMatch(t, "agents can work").Text
	if strings.Contains(out, "--writers-stopped") {
		t.Errorf("status attests for the user:\n%s", out)
	}
	// A program is told every flag, beside what a person must do first.
	combinedIn(l, l.Home).RunCLI("cutover --to sqlite --output json").Want(t, 3).
		WantMatch(t, output.Schema, `"--writers-stopped"`, `"need": "stop every writer`)
}
