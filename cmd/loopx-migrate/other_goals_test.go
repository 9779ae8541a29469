package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// unlistedProject creates Goal i as loopx project register does, without an entry in the machine's registry. It
// returns a folder in the project, and the project's registry.
func (l manyGoals) unlistedProject(i int) (inside, registry string) {
	id := fmt.Sprintf("g%02d", i)
	l.write(i, "legacy", "Ship it")
	writeFile(l.T, filepath.Join(l.Home, ".loopx", "goals", id, "rollout-event-log.jsonl"), nil)
	return l.subfolder(i, id), filepath.Join(filepath.Dir(l.stateFile(i)), ".loopx", "registry.json")
}

func TestAllMovesTheEnclosingProjectAndNamesTheRest_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := newManyGoals(t, 1)
	inside, _ := l.unlistedProject(1)
	l.unlistedProject(2)
	l.unlistedProject(0) // it is listed as well
	for _, named := range []string{"--registry=" + filepath.Join(l.Home, ".loopx", "registry.global.json"), "--runtime-root=" + filepath.Join(l.Home, ".loopx")} {
		out := l.combinedIn(inside).RunCLI(named+" status --all").Want(t, 0, "g00").Text
		if strings.Contains(out, "Not included") {
			t.Errorf("%s does not limit the search:\n%s", named, out)
		}
	}
	const other = `Not included\n +g02: the machine's registry does not list it\n +loopx-migrate (.*)\n`
	out := l.combinedIn(inside).RunCLI(migrateAll+" --yes").OK(t).
		WantMatch(t, "Migrated g00", "Migrated g01", "2 Goals: 2 done", other).Text
	for _, command := range []string{"status --all", "inspect --all", "prune --all", revertAll} {
		l.combinedIn(inside).RunCLI(command).OK(t).WantMatch(t, other)
	}
	l.combinedIn(inside).RunCLI("export --all --yes --to backup:"+t.TempDir()).OK(t).WantMatch(t, "Wrote 3 backups")
	l.combinedIn(l.Home).RunCLI(regexp.MustCompile(other).FindStringSubmatch(out)[1]).Want(t, 3).
		WantMatch(t, "Migrate g02", "needs your answer")
}

func TestAllLeavesTheRegistryOfAnotherMachineOrUser(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	_, registry := l.unlistedProject(1)
	text, err := os.ReadFile(registry)
	if err != nil {
		t.Fatal(err)
	}
	clone := filepath.Join(l.Home, "clone")
	writeFile(t, filepath.Join(clone, ".loopx", "registry.json"), text)
	l.combinedIn(clone).RunCLI(migrateAll).OK(t).
		WantMatch(t, "1 Goal: 1 ready", "g01: this project's registry has the paths of another machine")

	if os.Geteuid() == 0 { // only root can give a file away
		if err := os.Chown(registry, 4242, 4242); err != nil {
			t.Fatal(err)
		}
		l.combinedIn(filepath.Dir(registry)).RunCLI(migrateAll).OK(t).
			WantMatch(t, "1 Goal: 1 ready", "it belongs to another user")
	}
}

func TestADeletedProjectDoesNotHideTheCutover(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := newManyGoals(t, 3)
	if err := os.RemoveAll(filepath.Dir(l.stateFile(0))); err != nil {
		t.Fatal(err)
	}
	if screen, exit, _ := l.withLoopX2(""); exit != 6 || !strings.Contains(screen, "loopx-migrate cutover --all --to sqlite") {
		t.Errorf("want exit 6 and cutover --all, got %d:\n%s", exit, screen)
	}
	l.RunCLI(migrateAll+" --yes").Want(t, 3).
		WantMatch(t, "2 done, 1 blocked", `\n +loopx retire-global-goal --goal-id=g00 --execute\n`)
}
