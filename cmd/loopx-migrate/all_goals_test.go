package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// manyGoals is a home directory with legacy Goals g00, g01, ... in up to six projects.
type manyGoals struct{ clitest.Host }

func newEmptyHome(t *testing.T) manyGoals {
	return manyGoals{clitest.New(t).With("LOOPX_MIGRATE_LOOPX=none")}
}

func newManyGoals(t *testing.T, count int) manyGoals {
	t.Helper()
	l := newEmptyHome(t)
	var entries []any
	for i := range count {
		id := fmt.Sprintf("g%02d", i)
		l.write(i, "legacy", "Ship it")
		entries = append(entries, map[string]any{"id": id, "status": "active", "repo": filepath.Dir(l.stateFile(i)), "state_file": id + ".md"})
	}
	root := filepath.Join(l.Home, ".loopx")
	writeFile(t, filepath.Join(root, "registry.global.json"), fixture.Canonical(map[string]any{"schema_version": "0.1", "common_runtime_root": root, "goals": entries}))
	return l
}

func (l manyGoals) stateFile(i int) string {
	return filepath.Join(l.Home, fmt.Sprint("project", i%6), fmt.Sprintf("g%02d.md", i))
}

func (l manyGoals) write(i int, mode string, todos ...string) {
	text := fmt.Sprintf("---\ngoal_id: g%02d\nhandoff_mode: %s\n---\n\n## User Todo\n\n## Agent Todo\n\n", i, mode)
	for n, todo := range todos {
		text += fmt.Sprintf("- [ ] %s\n  <!-- loopx:todo todo_id=todo_%012d status=open task_class=advancement_task -->\n", todo, n+1)
	}
	writeFile(l.T, l.stateFile(i), []byte(text))
}

const (
	migrateAll = "cutover --all --to sqlite --max-stall 5m --writers-stopped --handoff-mode soft_claim"
	revertAll  = "rollback --all --accept legacy_read_only_in_loopx_2_1 --reason test"
)

// overlong is a Todo that a move only notes.
var overlong = strings.Repeat("long ", 120) + "text"

// unknownKey is a Todo that raises a hold which can be accepted.
const unknownKey = "Paint it\n  <!-- loopx:todo status=open colour=red -->"

func TestAllContinuesAfterAKill_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := newManyGoals(t, 15)
	l.write(3, "legacy", unknownKey)
	l.write(4, "hard_lease", "Keep the mode")
	before := fixture.TreeHash(t, l.Home)
	l.RunCLI(migrateAll).Want(t, 3).
		WantMatch(t, `g03 .* as soft_claim, if confirmed`, `g03: .* a key that LoopX ignores.*metadata_key_unknown`,
			`g04 .* migrate\n`, `g05 .* migrate, as soft_claim`, `14 ready, 1 unconfirmed`)
	l.RunCLI("cutover --all --to sqlite --yes").Want(t, 3).WantMatch(t, `15 unconfirmed`)
	fixture.Unchanged(t, l.Home, before)

	// Two smaller machines tell how many effects the first move has, and how many each later one.
	one := "--registry=" + filepath.Join(newManyGoals(t, 1).Home, ".loopx", "registry.global.json")
	two := "--registry=" + filepath.Join(newManyGoals(t, 2).Home, ".loopx", "registry.global.json")
	for _, command := range []string{migrateAll, revertAll} {
		args := strings.Fields(command + " --yes")
		first := effects(t, withArgs(args, one, "--loopx=none")...)
		later := effectLines(t, withArgs(args, two, "--loopx=none")...)[first:]
		freeze := slices.IndexFunc(later, regexp.MustCompile(`rename .*provider-`).MatchString)
		if got := startWithFaults(l.With(fmt.Sprint("LM_FAULT=kill:", first+5*len(later)+freeze+3)), args...).Wait(); got.Exit != -1 {
			t.Fatalf("it was not killed: %+v", got)
		}
		l.RunCLI("status --all").Want(t, 6).WantMatch(t, `g07: .* \(step_unfinished\)`)
		if command == migrateAll {
			l.RunCLI(command+" --yes").Want(t, 3).
				WantMatch(t, `g07 .* finish the interrupted move`, `8 done, 1 unconfirmed, 6 skipped`)
			l.RunCLI("status --all").OK(t).WantMatch(t, `(?s)(SQLite +yes.*){14}`, `g03 +Markdown files +yes`)
			l.RunCLI("rollback --all --since 2999-01-01 --yes").OK(t).
				WantMatch(t, `g00 +SQLite +\d{4}-\d\d-\d\d \d\d:\d\d +skip: migrated earlier`, `15 skipped`)
		}
	}
	l.RunCLI(revertAll+" --since 1d --yes").OK(t).WantMatch(t, `8 done, 7 skipped`)
	l.RunCLI("inspect --all").Want(t, 3).
		WantMatch(t, `(?s)(Markdown files +no holds.*){14}`, `g03: .* \(metadata_key_unknown\)`)
	if text, err := os.ReadFile(l.stateFile(4)); err != nil || !bytes.Contains(text, []byte("hard_lease")) || !bytes.Contains(text, []byte("Keep the mode")) {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestAllStopsAtAFailureAndSharesTheJournalIdentity(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := newManyGoals(t, 3)
	l.RunCLI(strings.Replace(migrateAll, "5m", "1ns", 1)+" --yes").Want(t, 3).
		WantMatch(t, `Cannot migrate g00: .*stall_too_long`, `1 failed, 2 ready`)
	l.RunCLI(migrateAll+" --yes --output json").OK(t).WantMatch(t, `"done": 3`)
	l.RunCLI("cutover --all --to file --yes").OK(t).WantMatch(t, `3 done`)
}

func TestConfirmationFlagsAreCheckedFirst(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	before := fixture.TreeHash(t, l.Home)
	for command, code := range map[string]string{
		"cutover --to sqlite --confirm":                       "terminal_required",
		"cutover --to sqlite --confirm --yes":                 "flags_exclude",
		"cutover --to sqlite --yes --execute":                 "flags_exclude",
		"cutover --to sqlite --all --goal-id g00":             "flags_exclude",
		"cutover --all --yes":                                 "target_required",
		"cutover --all --to postgres":                         "store_url_invalid",
		"cutover --to sqlite --yes --accept text_over_500":    "acceptance_unowned",
		"rollback --since yesterday":                          "flag_value",
		"rollback --all --since yesterday":                    "flag_value",
		"rollback --all --accept target_rewound:3 --reason x": "hold_accepted_by_record",
		"explain help":                                        "argument_invalid",
		"status --yes":                                        "unknown_flag",
	} {
		l.RunCLI(command).Want(t, 2).WantMatch(t, code)
	}
	l.RunCLI("cutover --to sqlite --yes").Want(t, 3, "handoff_mode_unsaid", "writers_not_stopped")
	l.With("LOOPX_MIGRATE_YES=true").RunCLI(migrateAll)
	fixture.Unchanged(t, l.Home, before)
}

func TestEverySpellingOfAStoreIsTaken(t *testing.T) {
	t.Parallel()
	program := describeProgram(newEnv("loopx-migrate", nil, nil).app())
	for typed, want := range map[string]string{"sqlite": "sqlite", "SQLite:": "sqlite", "file:": "file", "postgres": "postgresql", "postgresql:": "postgresql"} {
		for _, command := range []string{"soak start --store ", "canary --store "} {
			if line, err := cmdline.Read(program, strings.Fields(command+typed), nil); err != nil || !line.HasValue("store", want) {
				t.Errorf("%s%s: %q, %v", command, typed, line.Words, err)
			}
		}
		readable(t, program, "cutover --to "+typed)
		readable(t, program, "verify "+typed)
	}
}

func TestAllShowsEachNoteWithDetails(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 2)
	l.write(0, "soft_claim", "Mix", "Bake")
	writeFile(t, l.stateFile(0), bytes.ReplaceAll(contentOf(t, l.stateFile(0)), []byte("[ ]"), []byte("[x]")))

	l.RunCLI(migrateAll).Want(t, 0, "--details shows each")
	l.RunCLI(migrateAll+" --details --yes").Want(t, 0, "2 done").
		WantMatch(t, `Box +todo_0+1 `, `Box +todo_0+2 `).WantAbsent(t, "--details shows each")
	l.RunCLI(revertAll+" --details --yes").Want(t, 0, "2 done")
	l.RunCLI("status --all --details").Want(t, 2, "flags_exclude")
}
