package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// expectOutputIn is expectOutput in a working directory, with both streams in the order of a terminal. It returns the output.
func (l manyGoals) expectOutputIn(folder string, exit int, command string, patterns ...string) string {
	l.T.Helper()
	return l.In(folder).Shell("loopx-migrate "+screen.Shell(strings.Fields(command))).Want(l.T, exit).WantMatch(l.T, patterns...).Text
}

// subfolder gives Goal i a project registry, and returns a folder deep in that project.
func (l manyGoals) subfolder(i int, id string) string {
	project := filepath.Dir(l.stateFile(i))
	writeFile(l.T, filepath.Join(project, ".loopx", "registry.json"), fixture.Canonical(map[string]any{"schema_version": "0.1",
		"common_runtime_root": filepath.Join(l.Home, ".loopx"),
		"goals":               []any{map[string]any{"id": id, "status": "active", "repo": project, "state_file": id + ".md"}}}))
	writeFile(l.T, filepath.Join(project, "src", "cart", "main.go"), nil)
	return filepath.Join(project, "src", "cart")
}

func TestBareCommandListsGoals(t *testing.T) {
	t.Parallel()
	empty := newEmptyHome(t)
	empty.expectOutputIn(empty.Home, 0, "", "No LoopX Goal was found", `next:\n  loopx-migrate demo\n$`)
	empty.expectOutputIn(empty.Home, 2, "--output json", "command_required")

	l := newManyGoals(t, 3)
	inside := l.subfolder(1, "g01")
	before := fixture.TreeHash(t, l.Home)
	l.expectOutputIn(l.Home, 0, "", `g00 +Markdown files +yes`, "3 Goals")
	if out := l.expectOutputIn(inside, 0, "", "Goals of ~/project1/.loopx/registry.json", "1 Goal"); strings.Contains(out, "g00") {
		t.Errorf("a project lists another one's Goal:\n%s", out)
	}
	fixture.Unchanged(t, l.Home, before)
}

func TestProjectIsFoundFromASubfolder(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 3)
	inside := l.subfolder(1, "g01")
	l.expectOutputIn(inside, 0, "status", "^LIVE", "agents can work on g01")
	l.expectOutputIn(inside, 0, "status --goal-id g02", "agents can work on g02")
	l.expectOutputIn(inside, 0, "status --all", "3 Goals")
	l.expectOutputIn(l.Home, 2, "status", "there are 3 Goals")

	if os.Geteuid() == 0 { // only root can give a file away
		if err := os.Chown(filepath.Join(inside, "..", "..", ".loopx", "registry.json"), 4242, 4242); err != nil {
			t.Fatal(err)
		}
		l.expectOutputIn(inside, 2, "status", "there are 3 Goals")
	}

	// Where LoopX's rules name one Goal, they stand.
	one := newManyGoals(t, 1)
	one.write(1, "legacy", "Unregistered on this machine")
	inside = one.subfolder(1, "g01")
	one.expectOutputIn(inside, 0, "status", "^Using the Goal g00 of ~/.loopx/registry.global.json", "agents can work on g00")
	one.expectOutputIn(inside, 0, "status --goal-id g01", "agents can work on g01")

	if err := os.Remove(filepath.Join(one.Home, ".loopx", "registry.global.json")); err != nil {
		t.Fatal(err)
	}
	one.expectOutputIn(inside, 0, "goals", "g01")
}

func TestAdviceNeverAttests(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	for command, want := range map[string]string{
		"cutover --to sqlite":                                        "cutover --to sqlite --confirm",
		"cutover --to sqlite --yes":                                  "cutover --to sqlite --confirm",
		"freeze --to sqlite --handoff-mode hard_lease":               "freeze --to sqlite --handoff-mode hard_lease --confirm",
		"cutover --to sqlite --writers-stopped --details":            "cutover --to sqlite --writers-stopped --handoff-mode soft_claim",
		"cutover --to sqlite --writers-stopped --max-stall 5m --yes": "cutover --to sqlite --writers-stopped --handoff-mode soft_claim --max-stall 5m --yes",
	} {
		l.expectOutputIn(l.Home, 3, command, "\n  loopx-migrate "+want+"\n$")
	}
	if out := l.expectOutputIn(l.Home, 0, "status", "agents can work"); strings.Contains(out, "--writers-stopped") {
		t.Errorf("status attests for the user:\n%s", out)
	}
	// A program is told every flag, beside what a person must do first.
	l.expectOutputIn(l.Home, 3, "cutover --to sqlite --output json", answer.Schema, `"--writers-stopped"`, `"need": "stop every writer`)
}
